package search

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/plugin/plugintest"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

const class = "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector"

// TestOpenSearch runs all cases on one server, which is slow to start.
func TestOpenSearch(t *testing.T) {
	s := startServer(t)
	for name, test := range map[string]func(*fixture){
		"plugin-keys": func(f *fixture) { testPlugin(f, "key.ignore=false") }, "plugin-offsets": func(f *fixture) { testPlugin(f, "key.ignore=true") },
		"rewind": testRewind, "moved-keys": testMovedKeys, "replays": testReplays, "header": testVersionHeader, "upsert": testUpsert,
		"malformed": testMalformed, "outages": testOutages, "types": testTypes, "data-stream": testDataStream,
		"sweep": testSweep, "later-fields": testLaterFields, "worker": testWorker, "kills": testKills, "restore": testRestore,
		"scan": testScan, "upgrade": testUpgrade, "routed-upgrade": testRoutedUpgrade, "restore-modes": testRestoreModes, "failover": testFailover,
	} {
		t.Run(name, func(t *testing.T) { test(&fixture{server: s, t: t, name: fmt.Sprint(name, time.Now().UnixMilli())}) })
	}
}

// fixture drives the sink without a worker.
type fixture struct {
	server
	t        *testing.T
	name     string // of the topic and the index
	settings []string
}

func connector() plugin.Connector {
	all := connectors.All(env.Real(), nil)
	return all[slices.IndexFunc(all, func(c plugin.Connector) bool { return c.Class == class })]
}

// record returns a record with the value {"v":v}, or a tombstone for "".
func (f *fixture) record(partition int32, offset int64, key, v string) *plugin.Record {
	r := &plugin.Record{
		Topic: f.name, Partition: partition, Offset: offset, Time: time.UnixMilli(1000), Key: plugin.Value{Data: key},
		Origin: plugin.Origin{Place: plugin.Place{Topic: f.name, Partition: partition}, Offset: offset, Log: "c/1"},
	}
	if v != "" {
		r.Value.Data = "{\n\"v\": " + v + "}"
	}
	return r
}

func recreated(r *plugin.Record) *plugin.Record { r.Origin.Log = "c/2"; return r }

func at(ms int64, r *plugin.Record) *plugin.Record { r.Time = time.UnixMilli(ms); return r }

func replayed(r *plugin.Record) *plugin.Record {
	r.Origin = plugin.Origin{Place: plugin.Place{Topic: "retry"}, Log: "c/retry", Replay: true, SourceTopic: r.Topic}
	return r
}

func (f *fixture) open() plugin.Sink {
	c := connector()
	log := slog.New(slog.NewTextHandler(f.t.Output(), nil))
	s, err := c.Sink(f.t.Context(), plugin.Task{Config: plugin.NewConfig(c.Keys, f.config(f.settings...)), Log: log, Conditions: &conditiontest.Set{Log: log}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { s.Close() })
	return s
}

// write writes records in a new task, and checks the indexes of the failed ones and the documents, as in "[0] a:1 b:2".
func (f *fixture) write(want string, records ...*plugin.Record) {
	f.t.Helper()
	err := f.open().Write(f.t.Context(), records)
	bad := plugin.BadRecords(err)
	if err != nil && bad == nil {
		f.t.Fatal(err)
	}
	if got := fmt.Sprint(slices.Sorted(maps.Keys(bad)), " ", f.contents()); got != want {
		f.t.Fatalf("got %.500s, want %s: %v", got, want, err)
	}
}

func (f *fixture) contents() string {
	var all []string
	for id, document := range f.documents(f.t, f.name) {
		all = append(all, id+":"+strings.TrimSuffix(strings.TrimPrefix(document, `{"v":`), "}"))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (f *fixture) wantOutage(s plugin.Sink, text string) {
	f.t.Helper()
	err := s.Write(f.t.Context(), []*plugin.Record{f.record(0, 0, "a", "1")})
	if err == nil || plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), text) {
		f.t.Errorf("got %v, want an error of the system with %q", err, text)
	}
}

func testPlugin(f *fixture, setting string) {
	plugintest.Sink(f.t, plugintest.SinkCase{
		Connector: connector(), Config: f.config(setting), Idempotent: true,
		Record: func(offset int64) *plugin.Record {
			return f.record(0, offset, fmt.Sprint(offset), fmt.Sprint(100+offset))
		},
		Bad:  func() *plugin.Record { return f.record(0, 0, "bad", `1,"_id":1`) },
		Want: func(offset int64) string { return fmt.Sprintf(`{"v":%d}`, 100+offset) },
		Rows: func(t *testing.T) []string { return slices.Sorted(maps.Values(f.documents(t, f.name))) },
	})
}

func testRewind(f *fixture) {
	f.settings = []string{"connection.compression=true"}
	f.do(f.t, "PUT /"+f.name+"/_doc/a?version=5000&version_type=external", `{"v":0}`) // as Confluent's connector leaves it
	f.write("[] a:2", f.record(0, 10, "a", "1"), f.record(0, 11, "b", "1"), f.record(0, 12, "a", "2"), f.record(0, 13, "b", ""), f.record(0, 14, "c", ""))
	f.write("[] a:2", f.record(0, 10, "a", "1"), f.record(0, 11, "b", "1"))
	f.write("[] a:3", f.record(0, 12, "a", "3")) // with other transforms
	f.write("[] a:4 b:4", recreated(f.record(0, 0, "a", "4")), recreated(f.record(0, 1, "b", "4")))
	f.write("[0] a:4 b:4", f.record(0, 15, "a", "5")) // from a zombie task
}

func testMovedKeys(f *fixture) {
	a, b := f.record(0, 900, "a", "1"), f.record(1, 900, "b", "1")
	toNew, toOld := at(2000, f.record(2, 0, "a", "2")), at(2000, f.record(0, 901, "b", "2"))
	f.write("[3] a:2 b:1", a, b, toNew, toOld)
	f.write("[0] a:2 b:1", a, b)
	otherTopic := at(3000, f.record(0, 0, "a", "3"))
	otherTopic.Origin.Topic += "-other"
	f.write("[1] a:3 b:1", otherTopic, toNew)
	f.settings = []string{"external.version.source=timestamp"} // the error's advice
	f.write("[] a:3 b:2", toOld, otherTopic, toNew, b, a)
	f.write("[] a:3 b:2", a, b)
	f.settings = nil
	f.write("[0] a:3 b:2", f.record(0, 902, "b", "3"))
}

func testReplays(f *fixture) {
	f.write("[] a:0", replayed(f.record(0, 0, "a", "0")))
	f.write("[] a:1", f.record(0, 1, "a", "1"))
	f.write("[] a:9", replayed(f.record(0, 9, "a", "9")), replayed(f.record(0, 7, "a", "7")), f.record(0, 1, "a", "1"))
	f.write("[] a:90", replayed(f.record(0, 9, "a", "90")))
	f.write("[] a:10", f.record(0, 10, "a", "10"), replayed(f.record(0, 9, "a", "9")))
	f.write("[1] a:12", recreated(f.record(0, 0, "a", "11")), replayed(f.record(0, 9, "a", "9")), recreated(f.record(0, 1, "a", "12")))
	f.write("[] a:13", replayed(at(time.Now().UnixMilli(), f.record(0, 2, "a", "13"))))
}

func testVersionHeader(f *fixture) {
	f.write("[] b:0", f.record(0, 0, "b", "0"))
	f.settings = []string{"external.version.header=version"}
	versioned := func(key, v string) *plugin.Record {
		r := f.record(0, 1, key, v)
		r.Headers = []plugin.Header{{Name: "version", Value: plugin.Value{Data: v}}}
		return r
	}
	f.write("[2 3] a:7 b:0", versioned("a", "7"), versioned("a", "6"), versioned("a", "-1"), versioned("b", "7"))
}

func testUpsert(f *fixture) {
	f.write("[] b:1", f.record(0, 900, "b", "1"))
	f.settings = []string{"write.method=upsert"}
	f.write(`[] a:2,"w":1`, f.record(0, 0, "a", `1,"w":1`), f.record(0, 1, "a", "2"), f.record(0, 2, "b", ""))
}

func testMalformed(f *fixture) {
	f.do(f.t, "PUT /_ingest/pipeline/"+f.name, `{"processors":[{"fail":{"if":"ctx.v == 13","message":"unlucky"}}]}`)
	f.do(f.t, "PUT /"+f.name, `{"mappings":{"dynamic":"strict","properties":{"v":{"type":"integer"},"k":{"type":"keyword"}}}}`)
	var records []*plugin.Record
	for i, v := range []string{
		`"text"`, "1e30", `{}`, `1,"unknown":1`, `1,"v":2`, `1,"":1`, strings.Repeat("[", 2000) + strings.Repeat("]", 2000),
		`1,"k":"` + strings.Repeat("x", 40_000) + `"`, `"` + strings.Repeat("x", 1<<20) + `"`, "1",
	} {
		records = append(records, f.record(0, int64(i), fmt.Sprint("\"\n", i), v))
	}
	for _, method := range []string{"insert", "upsert"} {
		f.settings = []string{"write.method=" + method}
		f.write("[0 1 2 3 4 5 6 7 8] \"\n9:1", records...)
	}
	f.settings = nil
	f.do(f.t, "PUT /"+f.name+"/_settings", `{"default_pipeline":"`+f.name+`"}`)
	f.write("[0] \"\n9:1", f.record(0, 10, "a", "13"))
}

func testOutages(f *fixture) {
	index, alias := "/"+f.name, f.name+"-alias"
	f.settings = []string{
		"external.resource.usage=ALIAS_INDEX", "topic.to.external.resource.mapping=" + f.name + ":" + alias,
		"behavior.on.malformed.documents=ignore", "max.retries=1",
	}
	s := f.open()
	f.wantOutage(s, "create it")
	f.do(f.t, "PUT "+index, `{"aliases":{"`+alias+`":{}}}`)
	for _, c := range []struct{ setting, on, off, text string }{
		{"index.blocks.write", "true", "false", "remove the block"},
		{"index.blocks.read_only", "true", "false", "remove the block"},
		{"index.default_pipeline", "missing", "_none", "does not exist"},
	} {
		f.do(f.t, "PUT "+index+"/_settings", fmt.Sprintf("{%q:%q}", c.setting, c.on))
		f.wantOutage(s, c.text)
		f.do(f.t, "PUT "+index+"/_settings", fmt.Sprintf("{%q:%q}", c.setting, c.off))
	}
	f.do(f.t, "POST "+index+"/_close", "")
	f.wantOutage(s, "open the index")
	f.do(f.t, "POST "+index+"/_open", "")
	f.do(f.t, "PUT /_cluster/settings", `{"transient":{"network.breaker.inflight_requests.limit":"1b"}}`)
	f.wantOutage(s, "429")
	f.do(f.t, "PUT /_cluster/settings", `{"transient":{"network.breaker.inflight_requests.limit":null}}`)
	f.do(f.t, "PUT "+index+"/_alias/"+alias, `{"is_write_index":false}`)
	f.wantOutage(s, "no write index")
	f.do(f.t, "DELETE "+index+"/_alias/"+alias, "")
	f.wantOutage(s, "create the index or alias")
	f.do(f.t, "PUT "+index+"/_alias/"+alias, "")
	f.write("[] a:1", f.record(0, 0, "a", "1"))
}

func testTypes(f *fixture) {
	price, _ := plugin.ParseDecimal("104.990")
	long := &plugin.Schema{Kind: plugin.Int64}
	tombstone, r := f.record(0, 0, "gone", ""), f.record(0, 1, "", "")
	r.Topic, r.Key.Data = strings.ToUpper(f.name), int32(7)
	tombstone.Topic = r.Topic
	r.Value = plugin.Value{
		Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{
			{Name: "v", Schema: long},
			{Name: "price", Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName}},
			{Name: "day", Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName}},
			{Name: "raw", Schema: &plugin.Schema{Kind: plugin.Bytes}},
			{Name: "m", Schema: &plugin.Schema{Kind: plugin.Map, Key: long, Elem: &plugin.Schema{Kind: plugin.String}}},
		}},
		Data: plugin.Struct{int64(9007199254740993), price, time.Date(1960, 1, 1, 0, 0, 0, 0, time.UTC), []byte{1}, []plugin.Entry{{Key: int64(1), Value: "x"}}},
	}
	f.write(`[] 7:9007199254740993,"price":104.990,"day":-315619200000,"raw":"AQ==","m":[{"key":1,"value":"x"}]`, tombstone, r)
	query := `{"query":{"query_string":{"query":"day:\"1960-01-01\" AND price:>104.98 AND m.value.keyword:x"}}}`
	if got := f.do(f.t, "POST /"+f.name+"/_count", query); !strings.Contains(got, `"count":1,`) {
		f.t.Errorf("the query gives %s", got)
	}
}

// testLaterFields has values that the server's guess or its default format for dates would change.
func testLaterFields(f *fixture) {
	v := plugin.Field{Name: "v", Schema: &plugin.Schema{Kind: plugin.Int64}}
	later := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{
		v,
		{Name: "sum", Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName}},
		{Name: "day", Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName}},
		{Name: "opens", Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.TimeName}},
	}}
	sum, _ := plugin.ParseDecimal("1234567.89")
	first, second := f.record(0, 0, "a", ""), f.record(0, 1, "b", "")
	first.Value = plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{v}}, Data: plugin.Struct{int64(1)}}
	second.Value = plugin.Value{Schema: later, Data: plugin.Struct{int64(2), sum, time.Unix(-86400, 0).UTC(), time.Unix(5, 0).UTC()}}
	f.write(`[] a:1 b:2,"sum":1234567.89,"day":-86400000,"opens":5000`, first, second)
	query := `{"query":{"query_string":{"query":"day:\"1969-12-31\" AND opens:\"1970-01-01T00:00:05Z\" AND sum:1234567.89 AND NOT sum:1234567.91"}}}`
	if got := f.do(f.t, "POST /"+f.name+"/_count", query); !strings.Contains(got, `"count":1,`) {
		f.t.Errorf("the query gives %s", got)
	}
}

func testDataStream(f *fixture) {
	f.settings = []string{"data.stream.type=LOGS", "data.stream.dataset=app", "data.stream.timestamp.field=at", "behavior.on.null.values=ignore"}
	f.wantOutage(f.open(), "needs an index template")
	f.do(f.t, "PUT /_index_template/"+f.name, `{"index_patterns":["logs-app-`+f.name+`"],"data_stream":{}}`)
	for range 2 {
		records := []*plugin.Record{at(1700000000000, f.record(0, 0, "a", "1")), f.record(0, 1, "a", `2,"at":"2024-01-01"`)}
		if err := f.open().Write(f.t.Context(), records); err != nil {
			f.t.Fatal(err)
		}
	}
	want := []string{`{"@timestamp":"2024-01-01","at":"2024-01-01","v":2}`, `{"@timestamp":1700000000000,"v":1}`}
	if got := slices.Sorted(maps.Values(f.documents(f.t, "logs-app-"+f.name))); !slices.Equal(got, want) {
		f.t.Errorf("got %s, want %s", got, want)
	}
}
