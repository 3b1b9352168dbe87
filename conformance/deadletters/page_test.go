package deadletters

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/dlqheaders"
)

// browser drives the page in Chromium.
type browser struct {
	t   *testing.T
	ctx context.Context
}

func newBrowser(t *testing.T) *browser {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(lookPath(t, "chromium")), chromedp.NoSandbox, chromedp.WindowSize(1280, 1100))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil { // the browser lives as long as the context that it was started with
		t.Fatal(err)
	}
	return &browser{t, ctx}
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	limited, cancel := context.WithTimeout(b.ctx, 30*time.Second)
	defer cancel()
	if err := chromedp.Do(limited, steps...); err != nil {
		text, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		b.t.Fatalf("%v; page text:\n%s", err, text)
	}
}

// awaitText waits until an element contains text.
func (b *browser) awaitText(id, text string) {
	b.t.Helper()
	limited, cancel := context.WithTimeout(b.ctx, 30*time.Second)
	defer cancel()
	for {
		got, err := chromedp.Run(limited, chromedp.Evaluate[string](`document.getElementById("`+id+`").innerText`))
		if err == nil && strings.Contains(got, text) {
			return
		}
		if limited.Err() != nil {
			b.t.Fatalf("%s contains %q, want %q (%v)", id, got, text, err)
		}
		<-time.After(20 * time.Millisecond)
	}
}

func (b *browser) click(selector string) {
	b.t.Helper()
	b.do(chromedp.WaitEnabled(selector), chromedp.Click(selector, chromedp.NodeVisible))
}

// screenshot saves a screenshot if CONFORMANCE_SHOTS is set.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	if dir := os.Getenv("CONFORMANCE_SHOTS"); dir != "" {
		png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		if err != nil {
			b.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o600); err != nil {
			b.t.Fatal(err)
		}
	}
}

// TestWebPage opens the page, selects a kind of failure, edits and replays one dead letter, and then replays the rest.
func TestWebPage(t *testing.T) {
	b := newBrowser(t)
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
	b.do(chromedp.Navigate(fx.serve()))
	b.awaitText("summary", "2 kinds of failure, 30 records")
	b.awaitText("kinds", evil) // as text
	b.screenshot("1-kinds")

	b.click("#kinds tr") // the largest first
	b.awaitText("count", "20 dead letters")
	b.click("#letters tr")
	b.do(chromedp.WaitVisible("#l-value"))
	b.screenshot("2-letter")
	b.do(chromedp.SetValue("#l-value", `{"price": 4.50}`))
	b.click("#l-save")
	b.awaitText("l-facts", "open")
	if _, err := chromedp.Run(b.ctx, chromedp.Poll[bool](`document.getElementById("l-value").before === 'text{"price": 4.50}'`)); err != nil { // the page now shows the edited copy
		t.Fatal(err)
	}
	b.click("#l-replay")
	b.awaitText("s-plan", "1 record to billing.retry")
	b.click("#s-start")
	b.awaitText("s-plan", "Done: 1 of 1 record sent")
	b.click("#s-close")

	b.awaitText("count", "19 dead letters")
	b.click("#replay")
	b.awaitText("s-plan", "19 records to billing.retry")
	b.screenshot("3-plan")
	b.click("#s-start")
	b.awaitText("s-plan", "Done: 19 of 19 records sent")
	b.screenshot("4-done")
	b.click("#s-close")
	b.awaitText("summary", "1 kind of failure, 10 records")
	if title, err := chromedp.Run(b.ctx, chromedp.Title()); err != nil || title != "Dead letters · Weir" {
		t.Errorf("text from a dead letter ran as a script: the title is %q, %v", title, err)
	}

	values := map[string]int{}
	fx.read("billing.retry", func(r *kgo.Record) { values[string(r.Value)]++ })
	if len(values) != 2 || values[`{"price": 4.50}`] != 1 || values[`{"price": "4,50", "note": "`+evil+`"}`] != 19 {
		t.Errorf("the group got %v", values)
	}
}
