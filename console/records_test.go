//go:build integration

package console_test

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/console/internal/access"
	"github.com/weirstream/weir/console/internal/records"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/registry/registrytest"
)

// rig is a broker and a registry with the routes in front of them.
type rig struct {
	*testing.T
	cluster  kafka.Cluster
	client   *kgo.Client
	admin    *kadm.Client
	registry *registrytest.Registry
	mux      *http.ServeMux
	url      string // the topics are below it
}

func startRecords(t *testing.T) *rig {
	t.Helper()
	t.Parallel()
	r := &rig{T: t, registry: registrytest.New()}
	r.cluster = kafka.Cluster{Brokers: testcluster.StartWith(t, map[string]string{"log.cleaner.backoff.ms": "20"})}
	r.client = r.newClient()
	r.admin = kadm.NewClient(r.client)
	r.serve()
	return r
}

// serve starts the routes with an empty cache of schemas. A slow machine must not end a page.
func (r *rig) serve() { r.serveWith(records.Budget{Bytes: records.PageBytes, Time: time.Hour}) }

func (r *rig) serveWith(page records.Budget) {
	registry := httptest.NewServer(r.registry)
	r.Cleanup(registry.Close)
	codec, err := schemajson.New(map[string]string{"schema.registry.url": registry.URL}, os.ReadFile, nil)
	r.check(err)
	sessions, mux, done := access.New(r.cluster, env.RealClock()), http.NewServeMux(), make(chan struct{})
	go func() { sessions.Run(r.Context()); close(done) }()
	rest.Style{}.Mount(mux, records.RoutesWithBudget(sessions, codec, page)...)
	r.mux = mux
	server := httptest.NewServer(mux)
	r.Cleanup(func() { server.Close(); <-done })
	r.url = server.URL + "/api/topics/"
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := r.cluster.Client(context.Background(), append(opts, kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(20<<20), kgo.TransactionTimeout(10*time.Minute))...) // an open transaction must outlast a slow test
	r.check(err)
	r.Cleanup(client.Close)
	return client
}

// create takes configs as pairs of key and value.
func (r *rig) create(name string, partitions int32, configs ...string) {
	set := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		set[configs[i]] = &configs[i+1]
	}
	_, err := r.admin.CreateTopic(r.Context(), partitions, 1, set, name)
	r.check(err)
}

func (r *rig) produce(batch ...*kgo.Record) {
	r.Helper()
	r.check(r.client.ProduceSync(r.Context(), batch...).FirstErr())
}

// call returns the body of a response, which must have the status and contain the texts.
func (r *rig) call(method, path, body string, status int, has ...string) string {
	r.Helper()
	req, err := http.NewRequestWithContext(r.Context(), method, r.url+path, strings.NewReader(body))
	r.check(err)
	resp, err := http.DefaultClient.Do(req)
	r.check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r.check(err)
	for _, want := range append(has, "") {
		if resp.StatusCode != status || !strings.Contains(string(text), want) {
			r.Errorf("%s %.200s: want %d with %s, got %d %.600s", method, path, status, want, resp.StatusCode, text)
			break
		}
	}
	return string(text)
}

func (r *rig) get(path string, status int, has ...string) string {
	r.Helper()
	return r.call(http.MethodGet, path, "", status, has...)
}

func (r *rig) page(path string) (p records.Page) {
	r.Helper()
	r.check(json.Unmarshal([]byte(r.get(path, http.StatusOK)), &p))
	return p
}

// values checks the values of a page, each followed by its state if it has one.
func (r *rig) values(path, want string) records.Page {
	r.Helper()
	p := r.page(path)
	var got []string
	for _, record := range p.Records {
		got = append(got, strings.TrimSuffix(record.Value.Text+":"+record.State, ":"))
	}
	if strings.Join(got, " ") != want {
		r.Errorf("%s: got %q, want %s", path, got, want)
	}
	return p
}

func id(partition int32, offset int64) string { return fmt.Sprintf("%d/%05d", partition, offset) }

func TestBadRequestsForRecords(t *testing.T) {
	r := startRecords(t)
	r.create("t", 1)
	for query, want := range map[string]string{
		"from=x": "from=x", "from=time": "at=", "from=offset&at=-1": "at=-1", "from=group": "name of a group", "limit=0": "1 to 500",
		"before=0": "before=0", "after=0--1": "after=", "in=x": "in=x", "key_hex=f": "hexadecimal", "settled=x": "true or false",
		"partition=x": "partition=x", "q=" + strings.Repeat("x", records.MaxSearch+1): "at most",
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
	r := startRecords(t)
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
	r := startRecords(t)
	r.create("t", 1)
	value := `{"schema":{"doc":"` + strings.Repeat("x", 2000) + `"},"payload":{"id":9007199254740993}}`
	r.produce(&kgo.Record{Topic: "t", Key: []byte(`{"schema":1,"id":2}`), Value: []byte(value)})
	if got := r.page("t/records").Records[0]; got.Key.Payload != nil || got.Value.Payload.Text != `{"id":9007199254740993}` {
		t.Errorf("got %+v and %+v", got.Key, got.Value)
	}
}

func TestImportReadsWhatExportWrote(t *testing.T) {
	r := startRecords(t)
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
		"{\x00}\x00":                   "UTF-16",
		"{\"key\":\"a\"}\n\n{\"x\":1}": "line 3: ",
		`{"value_json":1}`:             "small-value",
		`{"value":"no key"}`:           "0 of 1 records were acknowledged",
		`{"value":"` + strings.Repeat("x", 1000) + `"}`: "max.message.bytes is 1000",
	} {
		r.call("POST", "small/records", body, 400, want)
	}
	r.call("POST", "small/records", strings.Repeat(" ", records.MaxImportBytes+1), 413, "weir produce")
	r.call("POST", "small/records", strings.Repeat("{}\n", records.MaxImportRecords+1), 413, "weir produce")
	r.call("POST", "missing/records", "{}", 404)
	if p := r.page("small/records"); len(p.Records) != 2 {
		t.Errorf("a rejected file was sent in part: %+v", p)
	}
}

func TestCSVHasNoFormula(t *testing.T) {
	r := startRecords(t)
	r.create("t", 1)
	want := map[string]string{
		"=1+1": "'=1+1", "+A1": "'+A1", "-1+2": "'-1+2", "@A1": "'@A1", " \t=1": " \t'=1", "a;=1": "a;'=1", "a\n\"=1": "a\n\"'=1", "＝1": "'＝1",
		"a=b-c": "a=b-c", "9007199254740993": "9007199254740993", "\x00=1": "base64:AD0x",
	}
	var cells []string
	for text, cell := range want {
		r.produce(&kgo.Record{Topic: "t", Key: []byte(text), Value: []byte(text), Headers: []kgo.RecordHeader{{Key: text}}})
		cells = append(cells, cell)
	}
	rows, err := csv.NewReader(strings.NewReader(r.get("t/export?format=csv", 200, "partition,offset,timestamp,key,value,headers\n"))).ReadAll()
	r.check(err)
	for i, cell := range cells {
		if row := rows[i+1]; row[3] != cell || row[4] != cell || row[5] != cell+"=" {
			t.Errorf("got %q, want %q", row, cell)
		}
	}
}

func TestRecordsWithSchemas(t *testing.T) {
	r := startRecords(t)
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
	r.serve()
	r.get("t/records", 200, `"format":"binary"`, "searched as bytes")
	r.get("t/export", 200, `"value_base64"`)
	r.get("t/export?q=740993", 503, "cannot search")
	r.get("t/export?format=csv", 503, "export JSON lines")
}

func TestAnExportThatFailsDoesNotLookComplete(t *testing.T) {
	r := startRecords(t)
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

func TestRecordsAreReadAndFilteredByField(t *testing.T) {
	r := startRecords(t)
	r.create("t", 1)
	const total = `{"field":"total","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}`
	const envelope = `{"schema":{"type":"struct","fields":[` + total + `]},"payload":{"total":"%s"}}`
	r.produce(
		&kgo.Record{Topic: "t", Key: []byte(`{"country":"DE"}`), Value: fmt.Appendf(nil, envelope, "M6o=")},
		&kgo.Record{Topic: "t", Key: []byte(`{"country":"DE"}`), Value: fmt.Appendf(nil, envelope, "AQ==")},
		&kgo.Record{Topic: "t", Value: []byte(`{"before":{"total":1},"after":{"total":2},"op":"u"}`)},
		&kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x09abc!")},
		&kgo.Record{Topic: "t"})
	where := func(source string) string { return "where=" + url.QueryEscape(source) }
	for _, query := range []string{"q=132.26", "q=M6o", where(`value.total > 100 && key.country == "DE"`)} {
		p := r.page("t/records?fields=value.total,key.zip&" + query)
		if len(p.Records) != 1 || p.Records[0].Value.Readable.Text != `{"total":132.26}` ||
			fmt.Sprint(p.Columns, p.Records[0].Fields, p.FieldNames) != "[value.total key.zip] [132.26 ] [value.total key.country]" {
			t.Errorf("%s: got %+v", query, p)
		}
	}
	r.get("t/records/0/2", 200, `"operation":"update"`, `"changed":[{"name":"total","before":"1","after":"2"}]`)
	r.get("t/records?partition=0&before=0-3&"+where("value.totl > 1"), 200, `"records":[]`, "has the field value.totl")
	r.get("t/records?"+where("value.total > 1000"), 200, "no schema with id 9")
	if lines := r.get("t/export?"+where("row.total < 100"), 200); strings.Count(lines, "\n") != 2 {
		t.Errorf("the export is %s", lines)
	}
	r.get("t/records?"+where("value.total >"), 400, "where: position 14")
	r.get("t/export?"+where("value.total >"), 400, "where: position 14")
	r.get("t/records?fields=total", 400, "fields=total: want at most 20 fields")
}
