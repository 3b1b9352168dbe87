package records

import (
	"bytes"
	"encoding/csv"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBadRequests(t *testing.T) {
	r := start(t)
	r.create("t", 1)
	for query, want := range map[string]string{
		"from=x": "from=x", "from=time": "at=", "from=offset&at=-1": "at=-1", "from=group": "name of a group", "limit=0": "1 to 500",
		"before=0": "before=0", "after=0--1": "after=", "in=x": "in=x", "key_hex=f": "hexadecimal", "settled=x": "true or false",
		"partition=x": "partition=x", "q=" + strings.Repeat("x", maxSearch+1): "at most",
	} {
		r.get("t/records?"+query, 400, want)
		r.get("t/export?"+query, 400, want)
	}
	r.get("t/export?format=xml", 400, "jsonl or csv")
	r.get("t/records/0/x", 400, "offset=x")
	r.get("a%20b/records", 400)
	for _, path := range []string{
		"missing/records", "missing/export", "t/records?partition=1", "t/export?partition=1", "t/records?from=group&at=g", "t/records/0/0/value",
	} {
		r.get(path, 404)
	}
	r.get("t/records", 200, `"records":[]`)
	r.get("t/export", 200)
}

func TestLargeAndBinaryDataIsShownInPart(t *testing.T) {
	r := start(t)
	r.create("t", 1, "max.message.bytes", "20000000")
	large := bytes.Repeat([]byte("€"), 10<<20/3)
	r.produce(&kgo.Record{
		Topic: "t", Key: bytes.Repeat([]byte{0, 'a', '\\'}, 1000), Value: large, Headers: make([]kgo.RecordHeader, 200),
	})
	p := r.page("t/records")
	key, value := p.Records[0].Key, p.Records[0].Value
	if value.Text != strings.Repeat("€", 341) || !value.Truncated || value.Size != len(large) || p.Records[0].HeaderCount != 200 {
		t.Errorf("got %+v", value)
	}
	if key.Format != "binary" || !strings.HasPrefix(key.Text, `\x00a\x5c`) || !strings.HasPrefix(key.Hex, "00615c") || !key.Truncated {
		t.Errorf("got %+v", key)
	}
	if n := len(r.get("t/records/0/0", 200, `"truncated":true`)); n > 100<<10 {
		t.Errorf("one record takes %d bytes", n)
	}
	if r.get("t/records/0/0/value", 200) != string(large) {
		t.Error("the download differs")
	}
}

func TestThePayloadOfAnEnvelopeIsShown(t *testing.T) {
	r := start(t)
	r.create("t", 1)
	value := `{"schema":{"doc":"` + strings.Repeat("x", 2000) + `"},"payload":{"id":9007199254740993}}`
	r.produce(&kgo.Record{Topic: "t", Key: []byte(`{"schema":1,"id":2}`), Value: []byte(value)})
	if got := r.page("t/records").Records[0]; got.Key.Payload != nil || got.Value.Payload.Text != `{"id":9007199254740993}` {
		t.Errorf("got %+v and %+v", got.Key, got.Value)
	}
}

func TestImportReadsWhatExportWrote(t *testing.T) {
	r := start(t)
	r.create("from", 2)
	r.create("copy", 2)
	r.create("small", 1, "max.message.bytes", "1000", "cleanup.policy", "compact")
	r.produce(&kgo.Record{Topic: "from", Key: []byte{0xff}, Timestamp: time.UnixMilli(time.Now().UnixMilli() - 3600_000)},
		&kgo.Record{
			Topic: "from", Partition: 1, Key: []byte{}, Value: []byte(`{"id": 9007199254740993, "a": "<b>"}` + "\r\n"),
			Headers: []kgo.RecordHeader{{Key: "b"}, {Key: "a", Value: []byte{0xfe}}, {Key: "a", Value: []byte{}}},
		})
	lines := r.get("from/export", 200, "9007199254740993")
	r.call("POST", "copy/records", "\uFEFF"+strings.ReplaceAll(lines, "\n", "\r\n\r\n"), 200, `{"records":2,"partition":1,"offset":0}`)
	if got := r.get("copy/export", 200); got != strings.ReplaceAll(lines, `"topic":"from"`, `"topic":"copy"`) {
		t.Errorf("got  %swant %s", got, lines)
	}
	r.call("POST", "small/records", lines, 200, "no partition 1")
	for body, want := range map[string]string{
		"":                             "no records",
		"\xff\xfe{\x00}\x00":           "UTF-16",
		"{\"key\":\"a\"}\n\n{\"x\":1}": "line 3: ",
		`{"value_json":1}`:             "small-value",
		`{"value":"no key"}`:           "0 of 1 records were acknowledged",
		`{"value":"` + strings.Repeat("x", 1000) + `"}`: "max.message.bytes is 1000",
	} {
		r.call("POST", "small/records", body, 400, want)
	}
	r.call("POST", "small/records", strings.Repeat(" ", maxImportBytes+1), 413, "weir produce")
	r.call("POST", "small/records", strings.Repeat("{}\n", maxImportRecords+1), 413, "weir produce")
	r.call("POST", "missing/records", "{}", 404)
	if p := r.page("small/records"); len(p.Records) != 2 {
		t.Errorf("a rejected file was sent in part: %+v", p)
	}
}

func TestCSVHasNoFormula(t *testing.T) {
	r := start(t)
	r.create("t", 1)
	want := map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@A1": "'@A1", " \t=1": " \t'=1", "a;=1": "a;'=1", "a\n\"=1": "a\n\"'=1", "＝1": "'＝1",
		"a=b-c": "a=b-c", "9007199254740993": "9007199254740993", "\x00=1": "base64:AD0x",
	}
	var cells []string
	for text, cell := range want {
		r.produce(&kgo.Record{Topic: "t", Key: []byte(text), Value: []byte(text), Headers: []kgo.RecordHeader{{Key: text}}})
		cells = append(cells, cell)
	}
	rows, err := csv.NewReader(strings.NewReader(r.get("t/export?format=csv", 200, csvHeader))).ReadAll()
	r.check(err)
	for i, cell := range cells {
		if row := rows[i+1]; row[3] != cell || row[4] != cell || row[5] != cell+"=" {
			t.Errorf("got %q, want %q", row, cell)
		}
	}
}

func TestSchemas(t *testing.T) {
	r := start(t)
	r.create("t", 8)
	for subject, schema := range map[string]string{
		"t-key": `\"string\"`, "t-value": `{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}`,
	} {
		body := strings.NewReader(`{"schema":"` + schema + `"}`)
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/subjects/"+subject+"/versions", body)
		req.Header.Set("Content-Type", "application/json")
		r.registry.ServeHTTP(httptest.NewRecorder(), req)
	}
	const value = `{"id":9007199254740993}`
	r.call("POST", "t/records", `{"key_json":"ann","value_json":`+value+`}`, 200)
	r.call("POST", "t/records", `{"value_json":{"id":"x"}}`, 400, "fits schema")
	for _, query := range []string{"", "q=740993", "key=ann", "key=" + url.QueryEscape(` "ann"`)} {
		r.values("t/records?"+query, value)
	}
	r.call("POST", "t/records", r.get("t/export", 200, `"value_json":`+value, `"value_base64"`), 200)
	r.get("t/export?format=csv", 200, "9007199254740993")
	r.produce(&kgo.Record{Topic: "t", Value: []byte{0, 0, 0, 0, 99, 1}})
	r.get("t/records", 200, `"hex":"000000006301"`, `"error":"`)

	r.registry.SetDown(true)
	r.url = r.serve()
	r.get("t/records", 200, `"format":"binary"`, "searched as bytes")
	r.get("t/export", 200, `"value_base64"`)
	r.get("t/export?q=740993", 503, "cannot search")
}

func TestAnExportThatFailsDoesNotLookComplete(t *testing.T) {
	r := start(t)
	r.create("t", 2)
	r.produce(&kgo.Record{Topic: "t", Value: bytes.Repeat([]byte("x"), 100<<10)},
		&kgo.Record{Topic: "t", Partition: 1, Value: []byte{0, 0, 0, 0, 1, 1}})
	r.registry.SetDown(true)
	resp, err := http.Get(r.url + "t/export?q=x")
	r.check(err)
	defer resp.Body.Close()
	_, err = new(bytes.Buffer).ReadFrom(resp.Body)
	if err == nil || resp.Header.Get("Content-Disposition") != "attachment; filename=t.jsonl" {
		t.Errorf("got %v, %v", resp.Header, err)
	}
}
