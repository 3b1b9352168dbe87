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

// visitor uses the page in a browser.
type visitor struct {
	t   *testing.T
	ctx context.Context
}

func newVisitor(t *testing.T) *visitor {
	t.Helper()
	ctx, end := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(end)
	ctx, end = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program(t, "chromium")), chromedp.NoSandbox, chromedp.WindowSize(1280, 1100))...)
	t.Cleanup(end)
	ctx, end = chromedp.NewContext(ctx)
	t.Cleanup(end)
	if err := chromedp.Do(ctx); err != nil { // the browser lives as long as the context that it was started with
		t.Fatal(err)
	}
	return &visitor{t, ctx}
}

func (v *visitor) do(steps ...chromedp.Action[chromedp.Void]) {
	v.t.Helper()
	limited, cancel := context.WithTimeout(v.ctx, 30*time.Second)
	defer cancel()
	if err := chromedp.Do(limited, steps...); err != nil {
		text, _ := chromedp.Run(v.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		v.t.Fatalf("%v; the page says:\n%s", err, text)
	}
}

// sees waits until an element has a text.
func (v *visitor) sees(id, text string) {
	v.t.Helper()
	limited, cancel := context.WithTimeout(v.ctx, 30*time.Second)
	defer cancel()
	for {
		got, err := chromedp.Run(limited, chromedp.Evaluate[string](`document.getElementById("`+id+`").innerText`))
		if err == nil && strings.Contains(got, text) {
			return
		}
		if limited.Err() != nil {
			v.t.Fatalf("%s says %q, want %q (%v)", id, got, text, err)
		}
		<-time.After(20 * time.Millisecond)
	}
}

func (v *visitor) click(selector string) {
	v.t.Helper()
	v.do(chromedp.WaitEnabled(selector), chromedp.Click(selector, chromedp.NodeVisible))
}

// shot takes a picture, if somebody wants one.
func (v *visitor) shot(name string) {
	v.t.Helper()
	if dir := os.Getenv("CONFORMANCE_SHOTS"); dir != "" {
		png, err := chromedp.Run(v.ctx, chromedp.CaptureScreenshot())
		if err != nil {
			v.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o600); err != nil {
			v.t.Fatal(err)
		}
	}
}

// TestThePage: somebody opens the page, finds a kind of failure, mends one letter and sends it, and then all others.
func TestThePage(t *testing.T) {
	v := newVisitor(t)
	p := newPlace(t)
	p.topics(2, "dlq.billing", "billing.retry")
	const evil = `<img src=x onerror="document.title='hacked'"><script>document.title='hacked'</script>`
	for i := range 30 {
		e := dlqheaders.Error{Class: "ParseError", Message: "no price in " + evil}
		if i%3 == 0 {
			e = dlqheaders.Error{Class: "TimeoutError", Message: "no answer"}
		}
		p.put(letter(`{"price": "4,50", "note": "`+evil+`"}`, e))
	}
	v.do(chromedp.Navigate(p.serve()))
	v.sees("summary", "2 kinds of failure, 30 records")
	v.sees("kinds", evil) // as text
	v.shot("1-kinds")

	v.click("#kinds tr") // the largest first
	v.sees("count", "20 dead letters")
	v.click("#letters tr")
	v.do(chromedp.WaitVisible("#l-value"))
	v.shot("2-letter")
	v.do(chromedp.SetValue("#l-value", `{"price": 4.50}`))
	v.click("#l-save")
	v.sees("l-facts", "open")
	if _, err := chromedp.Run(v.ctx, chromedp.Poll[bool](`document.getElementById("l-value").before === 'text{"price": 4.50}'`)); err != nil { // it is another letter now
		t.Fatal(err)
	}
	v.click("#l-replay")
	v.sees("s-plan", "1 record to billing.retry")
	v.click("#s-start")
	v.sees("s-plan", "Done: 1 of 1 record sent")
	v.click("#s-close")

	v.sees("count", "19 dead letters")
	v.click("#replay")
	v.sees("s-plan", "19 records to billing.retry")
	v.shot("3-plan")
	v.click("#s-start")
	v.sees("s-plan", "Done: 19 of 19 records sent")
	v.shot("4-done")
	v.click("#s-close")
	v.sees("summary", "1 kind of failure, 10 records")
	if title, err := chromedp.Run(v.ctx, chromedp.Title()); err != nil || title != "Dead letters · Weir" {
		t.Errorf("a text of a letter became code: the title is %q, %v", title, err)
	}

	values := map[string]int{}
	p.read("billing.retry", func(r *kgo.Record) { values[string(r.Value)]++ })
	if len(values) != 2 || values[`{"price": 4.50}`] != 1 || values[`{"price": "4,50", "note": "`+evil+`"}`] != 19 {
		t.Errorf("the group got %v", values)
	}
}
