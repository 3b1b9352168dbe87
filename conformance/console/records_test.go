package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig/browser"
)

// TestTopicPages takes a topic from its creation to its deletion.
func TestTopicPages(t *testing.T) {
	const markup, large = `<img src=x onerror=alert(1)>`, "9007199254740993"
	s, b := startDev(t), browser.New(t)
	b.SetView(1280, 800, "light")
	fill := func(label, value string) {
		t.Helper()
		control := `[...document.querySelectorAll("label")].findLast((l) => l.textContent == ` + strconv.Quote(label) + `)?.control`
		b.Await(control)
		b.Fill("#"+browser.Eval[string](b, "CSS.escape("+control+".id)"), value)
	}
	look := func(name string) {
		t.Helper()
		b.CheckAccessibility(name)
		b.Screenshot("topics-" + name)
		checkLog(t, b)
	}
	rows := func(n int, first string) {
		t.Helper()
		b.Await(fmt.Sprintf(`document.querySelectorAll(".records tbody tr").length == %d && !document.querySelector("[aria-busy=true]")`, n))
		b.AwaitText(".records tbody tr:first-child", first)
	}
	submit := func(text string) { b.ClickText("dialog button[type=submit]:enabled", text) }
	const closed = `!document.querySelector("dialog")`

	b.Open(s.url + "/#/topics")
	b.ClickText("button", "Create topic")
	fill("Name", "orders")
	fill("Partitions", "2")
	fill("Configs", "max.message.bytes=20000000")
	b.AwaitText("dialog .command", "weir topic create orders -p 2 -c max.message.bytes=20000000")
	submit("Create")
	b.AwaitText(".empty", "This topic has no records")
	look("empty")

	b.ClickText("button", "Produce")
	fill("Key", markup)
	fill("Value", `{"id": `+large+`, "note": "`+markup+`"}`)
	fill("Headers", "trace="+markup)
	b.AwaitText("dialog .command", "trace")
	submit("Produce")
	b.AwaitText("dialog .result", "at offset 0")
	look("produce")
	b.Click("dialog .result a")
	b.AwaitText("dialog .record-part", `"id": `+large)
	b.AwaitText("dialog td", markup)
	b.Await(`!document.querySelector("main img")`)
	look("record")
	b.Click("dialog .close")
	b.Await(closed)

	var lines strings.Builder
	for i := range 120 {
		fmt.Fprintf(&lines, `{"key":"customer-%d","value":"{\"order\":%d,\"total\":%d.50}","partition":0}`+"\n", i%7, i, i*3)
	}
	file := filepath.Join(t.TempDir(), "orders.jsonl")
	if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	b.ClickText("button", "Import")
	b.Do(chromedp.SetUploadFiles("dialog input[type=file]", []string{file}))
	submit("Import")
	b.AwaitText("dialog", "120 records")
	b.ClickText("dialog button", "Done")
	rows(50, `"order":119`)
	b.ClickText("button", "Older")
	rows(50, `"order":69`)
	b.Open(browser.Eval[string](b, "location.href"))
	rows(50, `"order":69`)
	b.ClickText("button", "Newer")
	rows(50, `"order":119`)
	fill("From", "oldest")
	rows(50, large)
	fill("From", "")

	b.ClickText("button", "Live")
	b.AwaitText(".record-status", "New records")
	client := s.cluster.Client(t, kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(19<<20))
	write := func(records ...*kgo.Record) {
		t.Helper()
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write(kgo.KeyStringRecord("large", strings.Repeat("ten megabytes ", 750_000)),
		kgo.KeyStringRecord("\x00\xff", "\x00\x20\x00\x00\x00\x00\x00\x01"))
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	b.AwaitText(".records tr.aborted", "10 MiB")
	b.AwaitText(".records tr.aborted", large)
	b.SetView(1280, 800, "dark")
	look("live")
	write(kgo.KeyStringRecord("customer-1", "not committed"))
	b.Open(s.url + "/#/topics/orders")
	b.AwaitText(".records tr.open", "not committed")
	b.SetView(800, 800, "light")
	look("narrow")

	b.Fill("input[type=search]", `"ORDER":11`)
	rows(11, `"order":119`)
	b.ClickText("button", "Export")
	b.Await(`document.querySelector("dialog a[download]")`)
	look("export")
	exported := browser.Eval[string](b, `fetch(document.querySelector("dialog a[download]").href).then((r) => r.text())`)
	if n := strings.Count(exported, "\n"); n != 11 {
		t.Errorf("the export has %d lines", n)
	}
	b.Click("dialog .close")
	b.SetView(1280, 800, "light")
	b.ClickText(".record-key a", "customer-0")
	b.Click(".follow-tools input[type=checkbox]")
	rows(5, `"order":119`)
	look("follow")

	b.ClickText(".tabs a", "Configs")
	b.AwaitText("tbody", "cleanup.policy")
	b.Fill("input[type=search]", "retention.ms")
	b.AwaitText("tbody tr:last-child", "retention.ms")
	b.ClickText("tbody tr:last-child button", "Edit")
	fill("Value", large)
	b.AwaitText("dialog .command", large)
	submit("Save")
	b.AwaitText("tbody tr:first-child", large)
	b.Fill("input[type=search]", "")
	b.AwaitText("tbody", "cleanup.policy")
	look("configs")
	b.ClickText(".tabs a", "Partitions")
	b.ClickText("button", "Add partitions")
	submit("Add")
	b.AwaitText("tbody", "Partition 2")
	look("partitions")

	b.ClickText("button", "Delete")
	fill("Type the topic's name to confirm", "orders")
	submit("Delete")
	b.AwaitText("h1", "Topics")
	b.Await(closed)
	for _, line := range b.Errors() { // the topic's page may have refreshed itself during the deletion
		if !strings.Contains(line, "404") || !strings.Contains(line, "/api/topics/orders") {
			t.Errorf("the browser logged %s", line)
		}
	}
	look("list")
}
