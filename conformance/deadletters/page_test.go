package deadletters

import (
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"

	"github.com/weirstream/weir/conformance/rig/browser"
)

// TestWebPage opens the page, selects a kind of failure, edits and replays one dead letter, replays the others of its kind, and
// resolves the rest after stopping their replay.
func TestWebPage(t *testing.T) {
	b := browser.New(t)
	fx := newFixture(t)
	fx.createTopics(2, "dlq.billing", "billing.retry", "orders", "parked")
	var read kadm.Offsets
	read.AddOffset("orders", 0, 0, -1)
	if err := fx.adm.CommitAllOffsets(t.Context(), "shipping", read); err != nil {
		t.Fatal(err)
	}
	const evil = `<img src=x onerror="document.title='hacked'"><script>document.title='hacked'</script>`
	for i := range 30 {
		e := dlqheaders.Error{Class: "ParseError", Message: "no price in " + evil}
		if i%3 == 0 {
			e = dlqheaders.Error{Class: "TimeoutError", Message: "no response"}
		}
		fx.produce(newDeadLetter(`{"price": "4,50", "note": "`+evil+`"}`, e))
	}
	const kinds = `[aria-label="kinds of failure"]`
	view := func(name string) {
		b.Screenshot(name)
		b.CheckAccessibility(name)
	}
	url := fx.serve()
	b.Open(url)
	b.AwaitText(".page-head", "2 kinds of failure, 30 records")
	b.AwaitText(kinds, evil) // as text
	if pages := browser.Eval[string](b, `document.querySelector("nav").innerText`); pages != "Dead letters" {
		t.Errorf("the navigation has %q", pages)
	}
	view("1-kinds")

	b.Click(kinds + " a") // the largest first
	b.AwaitText("h2", "20 dead letters")
	b.Click(`[aria-label="dead letters"] a`)
	original := browser.Eval[string](b, "location.hash")
	b.Fill(`[aria-label="Value"]`, `{"price": 4.50}`)
	b.ClickText("dialog button", "Add a header")
	b.Fill(`[aria-label="Header 1 name"]`, "currency")
	b.Fill(`[aria-label="Header 1 value"]`, "EUR")
	b.AwaitText("dialog .command", `--value '{"price": 4.50}' --header currency=EUR --url `+url)
	view("2-letter")
	b.ClickText("dialog button", "Save as an edited copy")
	b.ClickText("dialog button", "Replay…") // enabled once the page shows the edited copy
	b.AwaitText("dialog", "1 record to billing.retry")
	b.ClickText("dialog button", "Send")
	b.AwaitText("dialog", "Done: 1 of 1 record sent")
	b.ClickText("dialog button", "Close")

	b.AwaitText("h2", "19 dead letters")
	b.ClickText("button", "Replay…")
	b.AwaitText("dialog", "19 records to billing.retry")
	view("3-plan")
	b.ClickText("dialog button", "Send")
	b.AwaitText("dialog", "Done: 19 of 19 records sent")
	view("4-done")
	b.ClickText("dialog button", "Close")
	b.AwaitText(".page-head", "1 kind of failure, 10 records")

	b.ClickText("button", "Show all kinds")
	b.AwaitText("h2", "10 dead letters")
	b.ClickText("button", "Replay…")
	b.Fill("dialog select", "origin")
	b.AwaitText("dialog", "shipping may see them again")
	b.Await(`document.querySelector("dialog [type=submit]").disabled`)
	b.Click("dialog [type=checkbox]")
	b.AwaitText("dialog .command", "--to-origin --yes")
	b.AwaitText("dialog button", "Send") // enabled
	b.Fill("dialog select", "topic")
	b.Fill("dialog [type=text]", "parked")
	b.Fill("dialog [type=number]", "0.1")
	b.AwaitText("dialog", "10 records to parked")
	b.ClickText("dialog button", "Send")
	b.ClickText("dialog button", "Stop")
	b.AwaitText("dialog", "Stopped: ")
	b.ClickText("dialog button", "Close")

	b.ClickText("button", "Mark as resolved…")
	b.AwaitText("dialog", "dead letters will be marked")
	b.ClickText("dialog button", "Mark as resolved")
	b.AwaitText(".empty", "No dead letters")
	b.Open(url + "/" + original)
	b.AwaitText("dialog .badge", "edited")
	for _, line := range b.Errors() {
		t.Errorf("the browser logged %s", line)
	}
	if title := browser.Run(b, chromedp.Title()); title != "Dead letters · Weir" {
		t.Errorf("text from a dead letter ran as a script: the title is %q", title)
	}

	values := map[string]int{}
	fx.read("billing.retry", func(r *kgo.Record) {
		values[string(r.Value)]++
		edited := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "currency" && string(h.Value) == "EUR" })
		if edited != (string(r.Value) == `{"price": 4.50}`) {
			t.Errorf("%s has the headers %q", r.Value, r.Headers)
		}
	})
	if len(values) != 2 || values[`{"price": 4.50}`] != 1 || values[`{"price": "4,50", "note": "`+evil+`"}`] != 19 {
		t.Errorf("the group got %v", values)
	}
}
