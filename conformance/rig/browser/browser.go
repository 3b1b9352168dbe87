// Package browser drives Debian's Chromium for the tests of web pages. Every step waits for its condition, and looks its
// element up again at each attempt, because live pages replace their elements.
package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// stepTimeout is generous, because it only ends a step that has failed.
const stepTimeout = time.Minute

// Browser is one tab.
type Browser struct {
	t   *testing.T
	ctx context.Context
	log *errorLog
}

type errorLog struct {
	sync.Mutex
	lines []string
}

// New starts a browser that runs until the test ends. It skips the test if Chromium is not installed.
func New(t *testing.T) *Browser {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		testkit.SkipMissing(t, "chromium is not installed: %v", err)
	}
	ctx, cancel := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.WindowSize(1280, 1100),
		chromedp.WSURLReadTimeout(stepTimeout))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil { // the browser lives as long as the context that it was started with
		t.Fatal(err)
	}
	b := &Browser{t, ctx, &errorLog{}}
	messages := chromedp.Console(ctx)
	go func() {
		for m := range messages {
			if m.Type == chromedp.ConsoleError || m.IsException() {
				b.log.Lock()
				b.log.lines = append(b.log.lines, fmt.Sprintf("%s (%s:%d)", m, m.URL, m.Line+1))
				b.log.Unlock()
			}
		}
	}()
	return b
}

// For returns the same tab for use in a subtest.
func (b *Browser) For(t *testing.T) *Browser { return &Browser{t, b.ctx, b.log} }

// Errors returns the errors that the browser has logged since the last call: exceptions, failed requests and violations of the
// content security policy.
func (b *Browser) Errors() []string {
	b.log.Lock()
	defer b.log.Unlock()
	lines := slices.Clone(b.log.lines)
	b.log.lines = nil
	return lines
}

// Run runs an action and returns its result.
func Run[T any](b *Browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, stepTimeout)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.fail(err.Error())
	}
	return result
}

// Eval returns the value of a JavaScript expression, or of the promise that it yields.
func Eval[T any](b *Browser, expression string) T {
	b.t.Helper()
	return Run(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Do runs steps in order.
func (b *Browser) Do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	Run(b, chromedp.Steps(steps...))
}

func (b *Browser) fail(reason string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, stepTimeout)
	defer cancel()
	text, _ := chromedp.Run(ctx, chromedp.Evaluate[string](`location.href + "\n" + document.body.innerText`))
	b.t.Fatalf("%s\nthe browser's errors: %q\nthe page: %.6000s", reason, b.Errors(), text)
}

// Open loads a page afresh, even if only the fragment of the URL changes.
func (b *Browser) Open(url string) {
	b.t.Helper()
	b.Do(chromedp.Navigate("about:blank"), chromedp.Navigate(url))
}

// Await waits until a JavaScript expression is truthy.
func (b *Browser) Await(expression string) {
	b.t.Helper()
	b.await(expression, expression)
}

func (b *Browser) await(what, expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, stepTimeout)
	defer cancel()
	for ; ; time.Sleep(50 * time.Millisecond) {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		if ok {
			return
		}
		if ctx.Err() != nil {
			b.fail(fmt.Sprintf("timed out waiting for %s: %v", what, err))
		}
	}
}

// awaitElement waits for the first visible, enabled element that matches a selector and contains text. It then runs
// statements in which e is that element.
func (b *Browser) awaitElement(selector, text, statements string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%s with the text %q", selector, text), fmt.Sprintf(`(() => {
		const e = [...document.querySelectorAll(%s)].find(e =>
			e.checkVisibility() && !e.disabled && (e.innerText ?? e.textContent).includes(%s));
		if (!e) return false;
		%s;
		return true;
	})()`, quote(selector), quote(text), statements))
}

// AwaitText waits until a visible element that matches a CSS selector contains text.
func (b *Browser) AwaitText(selector, text string) {
	b.t.Helper()
	b.awaitElement(selector, text, "")
}

// Click clicks the first element that matches a CSS selector.
func (b *Browser) Click(selector string) {
	b.t.Helper()
	b.ClickText(selector, "")
}

// ClickText clicks the first element that matches a CSS selector and contains text.
func (b *Browser) ClickText(selector, text string) {
	b.t.Helper()
	b.awaitElement(selector, text, `e.dispatchEvent(new MouseEvent("click", {bubbles: true, cancelable: true}))`)
}

// Fill replaces the value of an input, a text area or a select.
func (b *Browser) Fill(selector, value string) {
	b.t.Helper()
	b.awaitElement(selector, "", `e.focus(); e.value = `+quote(value)+`;
		for (const type of ["input", "change"]) e.dispatchEvent(new Event(type, {bubbles: true}))`)
}

// SetView sets the size of the viewport in pixels, and the preferred color scheme: light or dark.
func (b *Browser) SetView(width, height int64, scheme string) {
	b.t.Helper()
	b.Do(chromedp.EmulateViewport(width, height), chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}})
		return err
	}))
}

// Screenshot saves the whole page as NAME.png in the directory $CONFORMANCE_SHOTS, if that is set.
func (b *Browser) Screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("CONFORMANCE_SHOTS")
	if dir == "" {
		return
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), Run(b, chromedp.FullScreenshot(100)), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

// quote returns text as a JavaScript string.
func quote(text string) string {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return string(quoted)
}
