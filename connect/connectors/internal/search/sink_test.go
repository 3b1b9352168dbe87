package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// These tests script the responses that are hard to get from a real server. conformance/sinks/search has the rest.

var _ sinkstate.Deduplicator = (*sink)(nil)

type values = map[string]string

const (
	exists   = "HEAD /t -> 200"
	numbered = `GET /weir_partitions/_doc/t-0 -> 200 {"_source":{"logs":[{"log":"c/1","number":1048576}]}}`
	written  = ` -> 200 {"errors":false,"items":[]}`
)

// scripted returns the configuration for a server that expects these steps, each "part of the request -> status body".
func scripted(t *testing.T, more values, steps ...string) plugin.Config {
	left := make(chan string, len(steps))
	for _, step := range steps {
		left <- step
	}
	close(left)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got := fmt.Sprintf("%s %s %s$ %s", r.Method, r.RequestURI, body, r.Header.Get("Authorization"))
		want, response, ok := strings.Cut(<-left, " -> ")
		if !ok || !strings.Contains(got, want) {
			t.Errorf("got the request %s, want %s", got, want)
			response = "418"
		}
		status, _ := strconv.Atoi(response[:3])
		w.WriteHeader(status)
		io.WriteString(w, strings.TrimSpace(response[3:]))
	}))
	t.Cleanup(func() {
		if s.Close(); len(left) > 0 {
			t.Errorf("no request for %s", <-left)
		}
	})
	all := values{"connection.url": s.Listener.Addr().String(), "max.retries": "1", "retry.backoff.ms": "0"}
	maps.Copy(all, more)
	return plugin.NewConfig(Sink().Keys, all)
}

// items returns a bulk response. Each item is "200", or "status type reason".
func items(list ...string) string {
	for i, item := range list {
		list[i] = `{"index":{"status":200}}`
		if parts := strings.SplitN(item, " ", 3); len(parts) == 3 {
			list[i] = fmt.Sprintf(`{"index":{"status":%s,"error":{"type":%q,"reason":%q}}}`, parts[0], parts[1], parts[2])
		}
	}
	return ` -> 200 {"errors":true,"items":[` + strings.Join(list, ",") + "]}"
}

// recordsOf returns one record for each letter, which is its key.
func recordsOf(keys string) (records []*plugin.Record) {
	for i, key := range keys {
		records = append(records, &plugin.Record{
			Topic: "T", Offset: int64(i), Key: plugin.Value{Data: string(key)}, Value: plugin.Value{Data: object{"n": int64(i)}},
			Origin: plugin.Origin{Place: plugin.Place{Topic: "t"}, Offset: int64(i), Log: "c/1"},
		})
	}
	return records
}

// write returns "ok", "system: ..." or "records [indexes]: ...".
func write(t *testing.T, c plugin.Config, records []*plugin.Record) string {
	outcome, _ := writeWithNote(t, c, records)
	return outcome
}

// writeWithNote also returns the note in the task's status.
func writeWithNote(t *testing.T, c plugin.Config, records []*plugin.Record) (outcome, note string) {
	s, err := open(t.Context(), plugin.Task{Config: c, Log: slog.New(slog.DiscardHandler), Conditions: &conditiontest.Set{Types: conditionTypes(), Text: &note}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err = s.Write(t.Context(), records); err == nil {
		return "ok", note
	}
	if bad := plugin.BadRecords(err); bad != nil {
		return fmt.Sprintf("records %v: %v", slices.Sorted(maps.Keys(bad)), err), note
	}
	return "system: " + err.Error(), note
}

func TestRefusedLookupHasItsReason(t *testing.T) {
	got := write(t, scripted(t, nil, "HEAD /t -> 403", "GET /t -> 403 address not allowed"), recordsOf("a"))
	if !strings.HasPrefix(got, "system: ") || !strings.Contains(got, "address not allowed") {
		t.Errorf("got %s", got)
	}
}

func TestResponses(t *testing.T) {
	const busy, malformed = "429 rejected_execution_exception full", "400 mapper_parsing_exception bad"
	const mappingTimeout = "timed out while waiting for a dynamic mapping update"
	const shardLimit = "Validation Failed: 1: this action would add [2] total shards, but this cluster currently has [1000]/[1000] maximum shards open;"
	upsert, skipping := values{"write.method": "UPSERT"}, values{"write.method": "upsert", "behavior.on.malformed.documents": "warn"}
	update := func(id string, n int) string {
		return fmt.Sprintf(`{"update":{"_index":"t","_id":%q}}`+"\n"+`{"doc_as_upsert":true,"doc":{"n":%d}}`+"\n", id, n)
	}
	conflict := func(version int64) string {
		return fmt.Sprintf("409 version_conflict_engine_exception [current version [1]]: current version [%d] is higher", version)
	}
	for _, c := range []struct {
		name, keys, want string
		config           values
		steps            []string
	}{
		{"a retry keeps the order", "aba", "ok", upsert, []string{exists, items(busy, "200", "200"), " " + update("a", 0) + update("a", 2) + "$" + written}},
		{"items stay busy", "ab", "system: index t: rejected", upsert, []string{exists, items(busy, malformed), items(busy)}},
		{"concurrent update", "a", "ok", upsert, []string{exists, items(conflict(1)), written}},
		{"request stays busy", "a", "system: ", upsert, []string{exists, " -> 429", " -> 429"}},
		{"no privilege", "a", "system: index t: security_exception: no; grant", upsert, []string{exists, items("403 security_exception no")}},
		{"only HEAD is refused", "a", "ok", upsert, []string{"HEAD /t -> 405", "GET /t -> 200 {}", written}},
		{"no write index", "a", "system: ", upsert, []string{exists, items("400 illegal_argument_exception no write index is defined")}},
		{"too many shards", "a", "system: ", skipping, []string{exists, items("400 illegal_argument_exception " + shardLimit)}},
		{"slow mapping update", "a", "ok", skipping, []string{exists, items("500 mapper_exception " + mappingTimeout), written}},
		{"too large", "ab", "records [0]", upsert, []string{exists, " -> 413", " -> 413", update("b", 1) + written}},
		{"outage while halving", "ab", "system: ", upsert, []string{exists, " -> 413", " -> 403"}},
		{"not a cluster", "a", "system: the response is not", upsert, []string{exists, " -> 200 {}"}},
		{"batch size", "abc", "records [2]", values{"batch.size": "2"}, []string{exists, numbered, `"version":1152921504606846977}` + written, items(malformed)}},
		{"batch bytes", "ab", "ok", values{"bulk.size.bytes": "1", "key.ignore": "true"}, []string{exists, `"t+0+0+f2a9dfa69a24"}` + written, written}},
		{
			"only a provably older record is skipped", "abc", "records [1]",
			values{"behavior.on.malformed.documents": "warn"},
			[]string{exists, numbered, items(conflict(1<<60+9), conflict(1<<61), malformed)},
		},
		{"unreadable conflict", "a", "system: the server reports", nil, []string{exists, numbered, items("409 conflict unknown")}},
		{"another task creates the index", "a", "ok", upsert, []string{" -> 404", `PUT /t -> 400 {"error":{"type":"resource_already_exists_exception"}}`, written}},
		{
			"another task numbers the log", "a", "ok", nil,
			[]string{exists, " -> 404", "counter -> 404", "external -> 409", ` -> 200 {"_version":1048999}`, "op_type=create -> 409", numbered, "1152921504606846976" + written},
		},
		{
			"the server chooses the shards", "a", "ok", nil,
			[]string{
				exists, " -> 404", ` -> 404 {"error":{"type":"index_not_found_exception"}}`, `shards -> 400 {"error":{"type":"illegal_argument_exception"}}`,
				`{"mappings":{"dynamic":false}}$ -> 200`, "external -> 200", ` -> 200 {"_version":1048999}`, "op_type=create -> 201", written,
			},
		},
		{"numbers cannot be read", "a", "system: index weir_partitions", nil, []string{exists, " -> 403"}},
		{"numbers cannot be created", "a", "system: index weir_partitions", nil, []string{exists, " -> 404", ` -> 404 {"error":{"type":"index_not_found_exception"}}`, " -> 403"}},
		{"counter cannot be written", "a", "system: index weir_partitions", nil, []string{exists, " -> 404", " -> 200", " -> 403"}},
		{"counter was reset", "a", "system: index weir_partitions", nil, []string{exists, " -> 404", " -> 200", ` -> 200 {"_version":2}`}},
		{"no version header", "a", "records [0]", values{"external.version.header": "v"}, nil},
		{"no timestamp", "a", "records [0]", values{"external.version.source": "timestamp"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := write(t, scripted(t, c.config, c.steps...), recordsOf(c.keys)); !strings.HasPrefix(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestInvalidRecordsAreNotSent(t *testing.T) {
	var records []*plugin.Record
	add := func() *plugin.Record {
		records = append(records, recordsOf("a")...)
		return records[len(records)-1]
	}
	for _, key := range []any{nil, "", "\xff", strings.Repeat("k", 513), object{}, 1.5} {
		add().Key.Data = key
	}
	for _, value := range []any{nil, "", "{}\n{}", []byte("{\"a\":\"\xff\"}"), []any{}, 1i} {
		add().Value.Data = value
	}
	for _, topic := range []string{"a,b", "..", "_", "weir_partitions"} {
		add().Topic = topic
	}
	add().Offset = 1 << offsetBits
	if got := write(t, scripted(t, nil), records); !strings.HasPrefix(got, "records") || strings.Count(got, "\n")+1 != len(records) {
		t.Error(got)
	}
	if got := write(t, scripted(t, values{"drop.invalid.message": "true"}), records); got != "ok" {
		t.Error(got)
	}
}

func TestValuesWithSchemas(t *testing.T) {
	date := &plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName}
	schema := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{
		{Name: "m", Schema: &plugin.Schema{Kind: plugin.Map, Key: &plugin.Schema{Kind: plugin.String}, Elem: &plugin.Schema{Kind: plugin.List, Elem: date}}},
	}}
	records := recordsOf("ab")
	records[0].Value = plugin.Value{Schema: schema, Data: plugin.Struct{object{"k": []any{time.Unix(86400, 0).UTC()}}}}
	records[1].Value = plugin.Value{Schema: schema, Data: plugin.Struct{object{"k": nil}}}
	const unmapped = `GET /t/_mapping -> 200 {"t":{"mappings":{}}}`
	for _, c := range []plugin.Config{
		scripted(t, nil, exists, unmapped, `{"m":{"type":"object"}} -> 200`, numbered, `{"m":{"k":[86400000]}}`+written),
		scripted(t, nil, exists, ` -> 200 {"t":{"mappings":{"dynamic":"false"}}}`, numbered, written),
		scripted(t, values{"compact.map.entries": "false"}, exists, unmapped, `"value":{"format":"epoch_millis||strict_date_optional_time","type":"date"} -> 200`, numbered, `[{"key":"k","value":[86400000]}]`+written),
		scripted(t, values{"topic.schema.ignore": "T"}, exists, numbered, `{"m":{"k":[1]}}`+written),
	} {
		if got := write(t, c, records); !strings.HasPrefix(got, "records [1]: record 1: field m") {
			t.Error(got)
		}
	}
	if got := write(t, scripted(t, nil, exists, " -> 403"), records); !strings.HasPrefix(got, "system: mapping of index t") {
		t.Error(got)
	}
}

func TestCheck(t *testing.T) {
	for want, c := range map[string]plugin.Config{
		"[]":                           scripted(t, values{"connection.username": "me", "connection.password": "pw"}, "Basic bWU6cHc= -> 403"),
		"credentials":                  scripted(t, nil, " -> 401"),
		"not that of a search cluster": scripted(t, nil, " -> 200 <html>"),
		"at least one":                 scripted(t, values{"connection.url": ","}),
		"want https://":                scripted(t, values{"connection.url": "http://" + scripted(t, nil).String("connection.url"), "elastic.security.protocol": "SSL"}),
		"elastic.https.ssl.truststore": scripted(t, values{"elastic.https.ssl.truststore.certificates": "junk"}),
		"set both":                     scripted(t, values{"data.stream.type": "logs"}),
		"lowercase index name":         scripted(t, values{"data.stream.type": "logs", "data.stream.dataset": "a b"}),
		"only appends":                 scripted(t, values{"external.resource.usage": "DATASTREAM", "write.method": "upsert"}),
		"has no versions":              scripted(t, values{"external.version.header": "v", "write.method": "upsert"}),
		"want topic:name":              scripted(t, values{"topic.index.map": "customers"}),
	} {
		if got := fmt.Sprint(check(t.Context(), c)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestPlaceholderOverwritesNothing(t *testing.T) {
	records := recordsOf("a")
	records[0].Value.Data = object{"n": true, "long": toast.DefaultPlaceholder}
	for _, c := range []plugin.Config{
		scripted(t, values{"write.method": "upsert"}, exists, `"doc":{"n":true}`+written),
		scripted(t, values{"key.ignore": "true"}, exists, toast.DefaultPlaceholder+written),
	} {
		if got := write(t, c, records); got != "ok" {
			t.Error(got)
		}
	}
	if got := write(t, scripted(t, nil), records); !strings.Contains(got, "record 0: field long has the placeholder") {
		t.Error(got)
	}
}

func TestReplayFromLogWithoutNumber(t *testing.T) {
	const first = `"first_offset":5,"first_time":2000`
	records := recordsOf("a")
	r := records[0]
	r.Offset, r.Time = 5, time.UnixMilli(2000)
	if got := write(t, scripted(t, nil, exists, " -> 404", " -> 200", ` -> 200 {"_version":1048576}`, first+" -> 200", written), records); got != "ok" {
		t.Error(got)
	}
	r.Origin.Replay, r.Origin.SourceTopic = true, "t"
	for _, c := range []struct {
		offset, millis int64
		want           string
	}{{4, 1000, "ok"}, {5, 2000, "ok"}, {900, 3000, "ok"}, {900, 1000, "records [0]"}} {
		steps := []string{exists, strings.Replace(numbered, `"number"`, first+`,"number"`, 1)}
		if c.want == "ok" {
			steps = append(steps, written)
		}
		r.Offset, r.Time = c.offset, time.UnixMilli(c.millis)
		if got := write(t, scripted(t, nil, steps...), records); !strings.HasPrefix(got, c.want) {
			t.Errorf("%v: %s", c, got)
		}
	}
}

// Two Kafka clusters can write topics of the same name to different indexes of one server.
func TestReplayIgnoresLogsOfOtherClusters(t *testing.T) {
	records := recordsOf("a")
	records[0].Origin = plugin.Origin{Log: "c/retry", Replay: true, SourceTopic: "t"}
	records[0].Time = time.UnixMilli(1000)
	both := strings.Replace(numbered, "}]", `},{"log":"other/1","number":1048577}]`, 1)
	if got := write(t, scripted(t, nil, exists, both, `"version":1152921504606846976}`+written), records); got != "ok" {
		t.Error(got)
	}
}

func TestSupersededRecordsAreLogged(t *testing.T) {
	const second = `GET /weir_partitions/_doc/t-1 -> 200 {"_source":{"logs":[{"log":"c/1","number":1048577}]}}`
	for name, c := range map[string]struct {
		millis   int64 // of the second record; the first has 2000
		response string
		want     string
	}{
		"a newer record in another partition": {3000, written, ""},
		"a later version":                     {3000, items("200", "409 conflict current version [1152922604118474761]"), "WARN.*later versions"},
	} {
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		s, err := open(t.Context(), plugin.Task{
			Config: scripted(t, nil, exists, numbered, second, c.response), Log: logger, Conditions: &conditiontest.Set{Types: conditionTypes(), Log: logger},
		})
		if err != nil {
			t.Fatal(err)
		}
		records := recordsOf("aa")
		records[0].Time, records[1].Time, records[1].Origin.Partition = time.UnixMilli(2000), time.UnixMilli(c.millis), 1
		err = errors.Join(s.Write(t.Context(), records), s.Close())
		if err != nil || !regexp.MustCompile(cmp.Or(c.want, "^$")).MatchString(log.String()) {
			t.Errorf("%s: got %v and the log %q", name, err, &log)
		}
	}
}

func TestTimeSeries(t *testing.T) {
	const (
		found    = "HEAD /metrics-x-t -> 200"
		standard = `"1":{"settings":{"index":{}}}`
		series   = `"2":{"settings":{"index":{"mode":"time_series"}}}`
		refused  = ` -> 200 {"errors":true,"items":[{"create":{"status":400,"error":{"type":"document_parsing_exception",` +
			`"caused_by":{"type":"illegal_argument_exception","reason":"_id must be unset or set to [x] but was [y] because [z] is in time_series mode"}}}}]}`
	)
	config := values{"data.stream.type": "metrics", "data.stream.dataset": "x", "behavior.on.malformed.documents": "warn"}
	for _, c := range []struct{ settings, bulk, want, note string }{
		{"200 {" + series + "," + standard + "}", `{"create":{"_index":"metrics-x-t"}}` + written, "ok", "^$"},
		{"200 {" + series + "}", items("409 version_conflict_engine_exception exists"), "ok", "same dimensions"},
		{"200 {" + standard + "}", `"_id":"t+0+0` + items("409 version_conflict_engine_exception exists"), "ok", "^$"},
		{"403", `"_id":"t+0+0` + refused, "system: .*view_index_metadata", "^$"},
	} {
		got, note := writeWithNote(t, scripted(t, config, found, "GET /metrics-x-t/_settings -> "+c.settings, c.bulk), recordsOf("a"))
		if !regexp.MustCompile(c.want).MatchString(got) || !regexp.MustCompile(c.note).MatchString(note) {
			t.Errorf("%s: got %s and the note %q", c.settings, got, note)
		}
	}
}

func TestMappingFollowsSchemas(t *testing.T) {
	n := plugin.Field{Name: "n", Schema: &plugin.Schema{Kind: plugin.Int64}}
	sum := plugin.Field{Name: "sum", Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName}}
	day := plugin.Field{Name: "day", Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName}}
	structOf := func(fields ...plugin.Field) *plugin.Schema {
		return &plugin.Schema{Kind: plugin.Object, Fields: fields}
	}
	inner, dotted := plugin.Field{Name: "o", Schema: structOf(n, sum)}, plugin.Field{Name: "o.n", Schema: n.Schema}
	const hasN, addSum = `"properties":{"n":{"type":"long"}}`, `{"properties":{"sum":{"type":"double"}}}`
	for name, c := range map[string]struct {
		added              plugin.Field
		mapping, put, note string
	}{
		"new field":      {sum, hasN, "PUT /t/_mapping " + addSum + " -> 200", ""},
		"nested field":   {inner, `"properties":{"n":{},"o":{"type":"nested",` + hasN + `}}`, `{"o":{"properties":{"sum":{"type":"double"}},"type":"nested"}} -> 200`, ""},
		"not an object":  {inner, `"properties":{"n":{},"o":{"type":"flat_object"}}`, "", ""},
		"disabled":       {inner, `"properties":{"n":{},"o":{"type":"object","enabled":false}}`, "", ""},
		"dotted name":    {dotted, `"properties":{"n":{},"o":{` + hasN + `}}`, "", ""},
		"strict":         {sum, `"dynamic":"strict",` + hasN, "", ""},
		"templates":      {sum, `"dynamic_templates":[{}],` + hasN, "", ""},
		"rollover":       {sum, hasN + `}},"s":{"mappings":{`, "write_index_only=true " + addSum + " -> 200", ""},
		"no privilege":   {sum, hasN, addSum + " -> 403", "guesses"},
		"default format": {day, `"properties":{"n":{},"day":{"type":"date"}}`, "", "as years: day. If"},
	} {
		t.Run(name, func(t *testing.T) {
			records := recordsOf("abab")
			for i, schema := range []*plugin.Schema{structOf(n), structOf(n, c.added), structOf(n), structOf(n, c.added)} {
				records[i].Value = plugin.Value{Schema: schema, Data: plugin.Struct{int64(1)}}
			}
			get := `GET /t/_mapping -> 200 {"t":{"mappings":{` + c.mapping + "}}}"
			steps := slices.DeleteFunc([]string{exists, get, get, c.put, written}, func(step string) bool { return step == "" })
			got, note := writeWithNote(t, scripted(t, values{"key.ignore": "true"}, steps...), records)
			if got != "ok" || !regexp.MustCompile(cmp.Or(c.note, "^$")).MatchString(note) {
				t.Errorf("got %s and the note %q", got, note)
			}
		})
	}
}

// memoryState is an in-memory sinkstate.Store.
type memoryState map[string]string

func (m memoryState) Get(_ context.Context, key string) (string, error) { return m[key], nil }
func (m memoryState) GroupTopics(context.Context) ([]string, error)     { return nil, nil }

func (m memoryState) Set(_ context.Context, key, value string) error {
	m[key] = value
	return nil
}

// writeWithState writes one record with a field n in a new task.
func writeWithState(t *testing.T, c plugin.Config, state memoryState, topic string, n *plugin.Schema) (note string, err error) {
	s, err := open(t.Context(), plugin.Task{Config: c, Log: slog.New(slog.DiscardHandler), Conditions: &conditiontest.Set{Types: conditionTypes(), Text: &note}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	r := recordsOf("a")[0]
	if r.Topic, r.Origin.SourceTopic = topic, topic; n != nil {
		r.Value = plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "n", Schema: n}}}, Data: plugin.Struct{int64(1)}}
	}
	err = errors.Join(s.(sinkstate.User).UseState(t.Context(), state), s.Write(t.Context(), []*plugin.Record{r}))
	return note, err
}

func TestTwoTopicsShareAnIndexOnlyOnRequest(t *testing.T) {
	state := memoryState{}
	for _, c := range []struct{ topic, key, value, want string }{
		{"T", "", "", "^<nil> $"},
		{"t", "", "", "^documents would replace each other: t is the index of both T and t"},
		{"t", "key.ignore", "true", "^<nil> t is the index of both"},
		{"t", "topic.to.external.resource.mapping", "t:t", "^<nil> $"},
	} {
		steps := []string{exists, written}
		if strings.Contains(c.want, "replace") {
			steps = nil
		}
		note, err := writeWithState(t, scripted(t, values{"topics": "T,t", "write.method": "upsert", c.key: c.value}, steps...), state, c.topic, nil)
		if got := fmt.Sprint(err, " ", note); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestStatusNamesAFieldWhoseTypeHasChanged(t *testing.T) {
	const millis, micros = "io.debezium.time.Timestamp", "io.debezium.time.MicroTimestamp"
	state := memoryState{}
	for _, c := range []struct{ stored, name, want string }{
		{`"n":{"type":"integer"}`, "", "field n of index t is mapped as integer"},
		{`"n":{"type":"long"}`, millis, "^$"},
		{`"n":{"type":"long"}`, micros, "numbers of both " + millis + " and " + micros},
		{"", micros, "^$"},
	} {
		get := `GET /t/_mapping -> 200 {"t":{"mappings":{"dynamic":false,"properties":{` + c.stored + "}}}}"
		config := scripted(t, values{"key.ignore": "true"}, exists, get, written)
		note, err := writeWithState(t, config, state, "t", &plugin.Schema{Kind: plugin.Int64, Name: c.name})
		if err != nil || !regexp.MustCompile(c.want).MatchString(note) {
			t.Errorf("%+v: got %v and the note %q", c, err, note)
		}
	}
}
