package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/httpapi/rest"

	"github.com/weirstream/weir/conformance/rig/browser"
)

// TestServicePages uses the pages of Connect, the registry and the delay service. Package deadletters tests its own page.
func TestServicePages(t *testing.T) {
	b, s := browser.New(t), startDev(t)
	for _, test := range []struct {
		name string
		run  func(*servicePage)
	}{
		{"create a connector", (*servicePage).createConnector},
		{"edit a connector", (*servicePage).editConnector},
		{"schemas", (*servicePage).compareSchemas},
		{"delays", (*servicePage).cancelDelayed},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := &servicePage{b.For(t), t, s}
			test.run(p)
			checkLog(t, p.Browser)
		})
	}
}

type servicePage struct {
	*browser.Browser
	t    *testing.T
	site *site
}

// call sends a request through the console.
func (p *servicePage) call(method, path string, body any) {
	p.t.Helper()
	if _, err := (rest.Client{URL: p.site.url, Timeout: time.Minute}).Call(p.t.Context(), method, path, body, nil); err != nil {
		p.t.Fatal(err)
	}
}

func (p *servicePage) view(name string) {
	p.t.Helper()
	p.Screenshot(name)
	p.CheckAccessibility(name)
}

// confirm clicks a button, and submits the dialog that shows the given command.
func (p *servicePage) confirm(button, command string) {
	p.t.Helper()
	p.ClickText("button", button)
	p.AwaitText("dialog .command", command)
	p.Click(`dialog [type="submit"]`)
	p.Await(`!document.querySelector("dialog")`)
}

func (p *servicePage) createConnector() {
	p.Open(p.site.url + "/#/connectors")
	p.ClickText("a", "New connector")
	p.AwaitText(".plugins", "postgres-cdc")
	p.AwaitText(".plugins", "Generates sample orders")
	p.view("connector-classes")
	p.ClickText("a", "Datagen")
	p.Fill(`[name="name"]`, "my orders/1")
	p.ClickText("button", "Create")
	p.AwaitText(`.field:has([name="topic"][aria-invalid])`, "Missing required configuration")
	p.view("connector-new")
	p.Fill(`[name="topic"]`, "orders")
	p.ClickText("button", "Create")
	p.AwaitText("h1 + .badge", "running")
	p.ClickText(".tabs a", "Offsets")
	p.AwaitText("td", `"made"`)

	p.confirm("Pause…", "weir connect pause 'my orders/1'")
	p.AwaitText("h1 + .badge", "paused")
	p.confirm("Stop…", "weir connect stop")
	p.ClickText("button", "Edit offsets…")
	p.Fill("dialog textarea", `{"offsets": [{"partition": {"kind": "orders"}, "offset": {"made": 9007199254740993}}]}`)
	p.Click(`dialog [type="submit"]`)
	p.AwaitText("td", `{"made":9007199254740993}`)
	p.view("connector-offsets")
	p.confirm("Reset offsets…", "--reset")
	p.AwaitText(".empty", "No offsets yet")
	p.confirm("Resume…", "weir connect resume")
	p.AwaitText("h1 + .badge", "running")
	p.confirm("Restart…", "weir connect restart")
	p.confirm("Delete…", "weir connect delete")
	p.AwaitText(".empty", "No connectors yet")
}

// editConnector repairs a connector that has a password and an unknown key. Neither may be sent or lost.
func (p *servicePage) editConnector() {
	dir := p.t.TempDir()
	p.call(http.MethodPut, "/connect/connectors/copy/config", map[string]string{
		"connector.class": "FileStreamSink", "topics": "orders", "file": filepath.Join(dir, "missing", "out"),
		"api.password": "hunter2", "team": "<b>billing</b>", "errors.log.enable": "true",
	})
	p.Open(p.site.url + "/#/connectors")
	p.AwaitText(".badge", "failed")
	p.view("connector-list")
	p.ClickText("a", "copy")
	p.AwaitText(".code", "no such file")
	p.view("connector-failed")
	p.ClickText("a", "Ask the doctor")
	p.AwaitText(".findings", "team is ignored")
	p.view("connector-doctor")

	p.ClickText(".tabs a", "Configuration")
	p.ClickText("button", "Edit as JSON")
	p.Await(`document.querySelector("dialog textarea")`)
	p.Fill("dialog textarea", browser.Eval[string](p.Browser, `document.querySelector("dialog textarea").value.replace("{", '{"blank": "",')`))
	p.ClickText("dialog button", "Use in the form")
	p.Await(`!document.querySelector("dialog")`)
	p.Fill(`[name="api.password"]`, "a typo")
	p.Fill(`[name="api.password"]`, "")
	p.Fill(`[name="errors.log.enable"]`, "")
	p.Fill(`[name="file"]`, filepath.Join(dir, "out"))
	p.view("connector-edit")
	browser.Eval[bool](p.Browser, `{
		const send = fetch;
		window.fetch = (url, options) => { if (options.method === "PATCH") window.patch = options.body; return send(url, options) };
	}; true`)
	p.ClickText("button", "Save")
	p.AwaitText("h1 + .badge", "running")
	want, _ := json.Marshal(map[string]any{"blank": "", "errors.log.enable": nil, "file": filepath.Join(dir, "out")})
	const sorted = "JSON.stringify(Object.fromEntries(Object.entries(JSON.parse(window.patch)).sort()))"
	if got := browser.Eval[string](p.Browser, sorted); got != string(want) {
		p.t.Errorf("the page sent %s, want %s", got, want)
	}
}

func (p *servicePage) compareSchemas() {
	const id, note = `{"name":"id","type":"long","default":9007199254740993}`, `{"name":"note","type":"string","default":"<b>none</b>"}`
	for _, fields := range []string{id + `,{"name":"count","type":"int"}`, id + `,{"name":"count","type":"long"},` + note} {
		schema := `{"type":"record","name":"Order","fields":[` + fields + `]}`
		p.call(http.MethodPost, "/registry/subjects/shop%2Forders/versions", map[string]string{"schema": schema})
	}
	p.Open(p.site.url + "/#/schemas")
	p.ClickText("a", "shop/orders")
	p.AwaitText(".listing", "9007199254740993")
	p.AwaitText(".page-head", "2 versions, with the compatibility level BACKWARD")
	p.view("schema-text")
	p.ClickText("button", "Show the changes")
	p.AwaitText("ins", "<b>none</b>")
	p.AwaitText(".command", "weir schema diff shop/orders 1 2")
	p.view("schema-differences")
	removed := browser.Eval[[]string](p.Browser, `[...document.querySelectorAll("del")].map(e => e.innerText.trim())`)
	if !slices.Equal(removed, []string{`"type": "int"`}) {
		p.t.Errorf("the removed lines are %q", removed)
	}
}

func (p *servicePage) cancelDelayed() {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(p.site.cluster.Properties["bootstrap.servers"], ",")...))
	if err != nil {
		p.t.Fatal(err)
	}
	defer cl.Close()
	for i := range 12 {
		r := &kgo.Record{Topic: "delay-1h", Value: []byte(`{"order": 9007199254740993, "note": "<b>unpaid</b>"}`), Headers: []kgo.RecordHeader{
			{Key: "delay.id", Value: fmt.Appendf(nil, "order/%d", i)},
			{Key: "delay.ms", Value: fmt.Append(nil, 600_000+i*i*20_000)},
			{Key: "delay.target.topic", Value: []byte([]string{"orders", "delayed"}[i%2])},
		}}
		if err := cl.ProduceSync(p.t.Context(), r).FirstErr(); err != nil {
			p.t.Fatal(err)
		}
	}
	p.Open(p.site.url + "/#/delays")
	p.AwaitText(".stats", "12 records")
	p.AwaitText("td", "<b>unpaid</b>")
	p.view("delays-pending")
	p.confirm("Cancel", "weir delay cancel order/0")
	p.AwaitText(".stats", "11 records")

	p.Click(`[aria-label="Reschedule order/1"]`)
	p.Fill(`dialog [type="datetime-local"]`, time.Now().Add(50*time.Hour).Format("2006-01-02T15:04:05"))
	p.view("delays-reschedule")
	p.Click(`dialog [type="submit"]`)
	p.AwaitText(`tr:has([aria-label="Cancel order/1"])`, "in 2 d")
	p.confirm("Pause delivery…", "weir delay pause")
	p.AwaitText(".badge", "Paused")
}
