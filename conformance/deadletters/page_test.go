package deadletters

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/conformance/rig/browser"
	"github.com/weirstream/weir/internal/dlqheaders"
)

// TestWebPage opens the page, selects a kind of failure, edits and replays one dead letter, and then replays the rest.
func TestWebPage(t *testing.T) {
	b := browser.New(t)
	fx := newFixture(t)
	fx.createTopics(2, "dlq.billing", "billing.retry")
	const evil = `<img src=x onerror="document.title='hacked'"><script>document.title='hacked'</script>`
	for i := range 30 {
		e := dlqheaders.Error{Class: "ParseError", Message: "no price in " + evil}
		if i%3 == 0 {
			e = dlqheaders.Error{Class: "TimeoutError", Message: "no response"}
		}
		fx.produce(newDeadLetter(`{"price": "4,50", "note": "`+evil+`"}`, e))
	}
	b.Open(fx.serve())
	b.AwaitText("#summary", "2 kinds of failure, 30 records")
	b.AwaitText("#kinds", evil) // as text
	b.Screenshot("1-kinds")

	b.Click("#kinds tr") // the largest first
	b.AwaitText("#count", "20 dead letters")
	b.Click("#letters tr")
	b.Do(chromedp.WaitVisible("#l-value"))
	b.Screenshot("2-letter")
	b.Do(chromedp.SetValue("#l-value", `{"price": 4.50}`))
	b.Click("#l-save")
	b.AwaitText("#l-facts", "open")
	b.Await(`document.getElementById("l-value").before === 'text{"price": 4.50}'`) // the page now shows the edited copy
	b.Click("#l-replay")
	b.AwaitText("#s-plan", "1 record to billing.retry")
	b.Click("#s-start")
	b.AwaitText("#s-plan", "Done: 1 of 1 record sent")
	b.Click("#s-close")

	b.AwaitText("#count", "19 dead letters")
	b.Click("#replay")
	b.AwaitText("#s-plan", "19 records to billing.retry")
	b.Screenshot("3-plan")
	b.Click("#s-start")
	b.AwaitText("#s-plan", "Done: 19 of 19 records sent")
	b.Screenshot("4-done")
	b.Click("#s-close")
	b.AwaitText("#summary", "1 kind of failure, 10 records")
	if title := browser.Run(b, chromedp.Title()); title != "Dead letters · Weir" {
		t.Errorf("text from a dead letter ran as a script: the title is %q", title)
	}

	values := map[string]int{}
	fx.read("billing.retry", func(r *kgo.Record) { values[string(r.Value)]++ })
	if len(values) != 2 || values[`{"price": 4.50}`] != 1 || values[`{"price": "4,50", "note": "`+evil+`"}`] != 19 {
		t.Errorf("the group got %v", values)
	}
}
