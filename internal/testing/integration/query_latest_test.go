//go:build integration

package integration_test

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/testing/testcluster/logintest"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/cell"
	querytable "github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/registry/registrytest"
)

// capturedTable is the definition of a table at some time.
type capturedTable struct {
	name   string
	fields []string // after the key id
}

func column(name, kind, more string) string {
	return fmt.Sprintf(`{"field":%q,"type":%q%s}`, name, kind, more)
}

const nullable = `,"optional":true`

func (c capturedTable) schema() string {
	return fmt.Sprintf(`"type":"struct","name":"db.public.%s.Value","fields":[%s]`, c.name,
		strings.Join(append([]string{column("id", "int32", "")}, c.fields...), ","))
}

// flat returns a row as ExtractNewRecordState writes it, for [pairs]. An odd id is in the second partition.
func (c capturedTable) flat(id int, members string) string {
	return fmt.Sprintf(`%s%d={"schema":{%s},"payload":{"id":%[2]d%[4]s}}`, strings.Repeat("1/", id%2), id, c.schema(), members)
}

// event is like flat, for a whole change event.
func (c capturedTable) event(id int, members string) string {
	return fmt.Sprintf(`%s%d={"schema":{"type":"struct","fields":[{"field":"after",%s}]},"payload":{"op":"u","source":{"schema":"public","table":%q},`+
		`"after":{"id":%[2]d%[5]s}}}`, strings.Repeat("1/", id%2), id, c.schema(), c.name, members)
}

// origin says that change capture writes a topic.
func (q *querier) origin(topic, members string) {
	q.fill("_weir-marks", pairs(fmt.Sprintf(`{"kind":"origin","topic":%q}={"version":1,"origin":{"topic":%[1]q%s}}`, topic, members))...)
}

func TestLatestRowsKeepTextThatLooksLikeTimes(t *testing.T) {
	q := newQuerier(t)
	q.fill("t", pairs(capturedTable{"t", []string{column("c", "string", nullable)}}.event(0, `,"c":"2026-05-17T10:00+02"`))...)
	q.expect("select c, c like '2026%' from latest.t", "2026-05-17T10:00+02 1")
}

func TestLatestRowsFollowMigrations(t *testing.T) {
	q := newQuerier(t)
	with := func(fields ...string) capturedTable { return capturedTable{"t", fields} }
	text, euro := column("c", "string", nullable), column("c", "string", nullable+`,"default":"EUR"`)
	const stale = "error: …-0, offset 0: …older than a migration of the column c…"
	type step struct {
		table   capturedTable
		id      int
		members string
	}
	cases := map[string]struct {
		steps []step
		want  string
	}{
		"added":   {[]step{{with(), 0, ""}, {with(), 1, ""}, {with(euro), 2, `,"c":null`}, {with(euro), 3, `,"c":"USD"`}}, "0 EUR; 1 EUR; 2 NULL; 3 USD"},
		"stated":  {[]step{{with(), 0, ""}, {with(column("c", "int32", `,"default":2,"parameters":{"weir.default":"1"}`)), 1, `,"c":2`}}, "0 1; 1 2"},
		"altered": {[]step{{with(), 0, ""}, {with(text), 1, `,"c":"a"`}, {with(euro), 2, `,"c":"b"`}}, "0 NULL; 1 a; 2 b"},
		"dropped": {[]step{{with(euro), 0, `,"c":"a"`}, {with(), 1, ""}}, "error: no such column: c…"},
		"again":   {[]step{{with(euro), 0, `,"c":"a"`}, {with(), 1, ""}, {with(euro), 2, `,"c":"b"`}}, "0 EUR; 1 EUR; 2 b"},
		"shards":  {[]step{{with(text), 0, `,"c":"a"`}, {capturedTable{name: "other"}, 1, ""}}, "0 a; 1 NULL"},
		"computed": {[]step{
			{with(), 0, ""}, {with(column("c", "int32", nullable+`,"name":"io.debezium.time.Date","default":0`)), 1, `,"c":1`},
		}, stale},
		"required": {[]step{{with(), 0, ""}, {with(column("c", "int32", "")), 1, `,"c":1`}}, stale},
		"renamed":  {[]step{{with(column("b", "string", nullable)), 0, `,"b":"a"`}, {with(text), 1, `,"c":"b"`}}, stale},
		"repaired": {[]step{
			{with(column("b", "string", nullable)), 0, `,"b":"a"`}, {with(column("b", "string", nullable)), 1, `,"b":null`}, {with(text), 0, `,"c":"a"`},
		}, "0 a; 1 NULL"},
		"retyped": {[]step{{with(text), 0, `,"c":"7"`}, {with(column("c", "int32", nullable)), 1, `,"c":8`}}, stale},
		"widened": {[]step{{with(column("c", "int32", "")), 0, `,"c":7`}, {with(column("c", "int64", "")), 1, `,"c":8`}}, "0 7; 1 8"},
		"resent":  {[]step{{with(text), 0, `,"c":"7"`}, {with(column("c", "int32", nullable)), 0, `,"c":7`}}, "0 7"},
	}
	for form, write := range map[string]func(capturedTable, int, string) string{"flat": capturedTable.flat, "event": capturedTable.event} {
		for name, c := range cases {
			var texts []string
			for _, s := range c.steps {
				texts = append(texts, write(s.table, s.id, s.members))
			}
			q.fill(form+name, pairs(texts...)...)
			q.origin(form+name, "")
			q.expect("select id, c from latest."+form+name+" order by id", c.want)
		}
		q.expect(
			"describe latest."+form+"resent", "…; c int…",
			"select max(id) from latest."+form+"renamed", "1",
			"select id, c from "+form+"dropped order by id", "0 a; 1 NULL",
		)
	}
	// An app may write the rows of a table in any order.
	q.fill("passed", pairs(with(euro).flat(0, `,"c":"a"`), with().flat(2, ""))...)
	q.expect("select id, c from latest.passed order by id", "0 a; 2 EUR")
	// No sample has the record that lacks the column.
	now := with(euro).event(4, `,"c":"b"`)
	q.fill("far", slices.Concat(pairs(with(euro).event(0, `,"c":"a"`)), padded(now, with().event(2, "")))...)
	q.expect("select id, c from latest.far order by id", "0 EUR; 2 EUR; 4 b")
}

func TestLatestRowsKeepLongValuesOfFlatRecords(t *testing.T) {
	q, pages := newQuerier(t), capturedTable{"pages", []string{column("body", "string", "")}}
	const unchanged = `"__debezium_unavailable_value"`
	q.fill("plain", pairs(`a={"n":0,"body":"long","tags":["x"]}`, `a={"n":1,"body":`+unchanged+`,"tags":[`+unchanged+`]}`)...)
	q.fill("typed", pairs(pages.flat(0, `,"body":"long"`), pages.flat(0, `,"body":`+unchanged))...)
	q.fill("lost", pairs(pages.flat(0, `,"body":`+unchanged))...)
	q.expect(
		"select n, body, tags from latest.plain", `1 long ["x"`, // the helper trims brackets
		"select body from latest.typed", "long",
		"select body from latest.lost", "error: …lacks the long value of body…",
	)
}

func (q *querier) log(topic string) string {
	ids, err := kafka.LogIDs(q.Context(), q.Client, []string{topic})
	q.must(err)
	return ids[topic].String()
}

// mark says that the table public.orders was sent again.
func (q *querier) mark(topic, log, members, scope string) {
	q.fill("_weir-marks", pairs(fmt.Sprintf(`{"kind":"mark","topic":%q}={"version":1,"mark":{"topic":%[1]q,"log":%q,"table":"public.orders",%s}%s}`,
		topic, log, members, scope))...)
}

func TestLatestRowsObeyMarks(t *testing.T) {
	q := newQuerier(t)
	orders, other := capturedTable{"orders", []string{column("parent", "int32", nullable)}}, capturedTable{name: "other"}
	row := func(id int) string { return orders.event(id, fmt.Sprint(`,"parent":`, id/2)) }
	const finished = `"start":[2,2],"end":[3,2]`
	const scope = `,"scope":{"schema":{"type":"array","items":{"type":"struct","fields":[{"field":"parent","type":"int64"}]}},"payload":[{"parent":0}]}`
	for topic, c := range map[string][3]string{
		"whole":    {finished, "", "0; 5"},
		"scoped":   {finished, scope, "0; 2; 3; 5"},
		"grown":    {`"start":[2],"end":[3]`, "", "0; 1; 3; 5"},
		"unended":  {`"start":[2,2]`, "", "error: …is sending the rows of public.orders again…"},
		"ahead":    {`"start":[2,2],"end":[9,9]`, "", "error: …is sending the rows of public.orders again…"},
		"doubtful": {finished + `,"shared":true`, "", "error: doubtful-0, offset 1: …may have been deleted…"},
	} {
		q.fill(topic, pairs(row(0), row(1), row(2), row(3), row(0), row(5))...)
		q.mark(topic, q.log(topic), c[0], c[1])
		q.expect("select id from latest."+topic+" order by id", c[2], "select count(*) from "+topic, "6")
	}
	q.fill("shared", pairs(row(0), other.event(2, ""), row(0))...)
	q.mark("shared", q.log("shared"), `"start":[2,0],"end":[3,0],"shared":true`, "")
	q.fill("plain", pairs(`a={"id":1}`, `b={"id":2}`)...)
	q.mark("plain", q.log("plain"), `"start":[1,0],"end":[2,0]`, "")
	q.fill("reborn", pairs(row(0))...)
	q.mark("reborn", "former/log", `"start":[1,0],"end":[1,0]`, "")
	q.expect("select id from latest.shared order by id", "0; 2", "select id from latest.plain", "2", "select id from latest.reborn", "0")
	q.fill("trimmed", pairs(row(0), row(2))...)
	_, err := kafka.Check(kadm.NewClient(q.Client).DeleteRecords(t.Context(), kadm.Offsets{"trimmed": {0: {Topic: "trimmed", At: 1}}}))
	q.must(err)
	q.expect("select id from latest.trimmed", "2")
	q.origin("trimmed", "")
	q.expect("select id from latest.trimmed", "error: …no longer has its first records…",
		`SELECT id FROM (SELECT DISTINCT ON (_key) * FROM "trimmed" ORDER BY _key, _offset DESC) t`, "2")
	q.mark("trimmed", q.log("trimmed"), `"start":[1,0],"end":[2,0]`, "")
	q.expect("select id from latest.trimmed", "2")
	q.origin("trimmed", `,"shared":true`)
	q.expect("select id from latest.trimmed", "error: …no longer has its first records…")
	q.fill("keyless", pairs(strings.TrimPrefix(row(0), "0"))...)
	q.origin("keyless", "")
	q.expect("select id from latest.keyless", "error: …needs a key…")
	q.fill("keyless", pairs(row(0))...)
	q.expect("select id from latest.keyless", "0; warning: records without a key…")
	q.fill("_weir-marks", pairs(`{"kind":"mark"}={"version":2}`)...)
	q.expect("select id from latest.plain", "error: …_weir-marks…version 2…")
}

func TestLatestRowsOfOtherTablesOutlastATruncation(t *testing.T) {
	q := newQuerier(t)
	a, b := capturedTable{name: "a"}, capturedTable{name: "b"}
	q.fill("t", pairs(a.event(0, ""), a.event(1, ""), b.event(2, ""), b.event(3, ""), `={"op":"t","source":{"schema":"public","table":"a"}}`, a.event(5, ""))...)
	q.expect("select id from latest.t order by id", "2; 3; 5")
}

func TestLatestRowsFollowTheEpochOfTheirSource(t *testing.T) {
	q := newQuerier(t)
	q.fill("t")
	for i, r := range pairs("1/a=old", "a=new") { // after a restart, the clock is behind
		source, err := kgo.NewClient(append(q.Client.Opts(), kgo.TransactionalID("source"))...)
		q.must(err)
		r.Topic, r.Timestamp = "t", queryTime.Add(-time.Duration(i)*time.Minute)
		q.must(source.BeginTransaction())
		q.must(source.ProduceSync(t.Context(), r).FirstErr())
		q.must(source.EndTransaction(t.Context(), kgo.TryCommit))
		source.Close()
	}
	for got := ""; got != "2"; got = q.answer("select count(*) from t") { // the commit's marker follows its response
		if strings.HasPrefix(got, "error") {
			t.Fatal(got)
		}
	}
	q.expect("select value from latest.t", "new; warning: keys that are in several partitions…")
}

func TestLatestRowsNeedTheMarksOfTheirOwnSources(t *testing.T) {
	t.Parallel()
	cluster := logintest.Start(t, "reader")
	cluster.CreateTopics("captured", "foreign", "flat", "plain")
	cluster.Allow("reader", "Read", "captured", "foreign", "flat", "plain")
	q := &querier{t, query.Options{Client: cluster.Client, Reader: &readable.Reader{}, Limits: query.Limits{Memory: 64 << 20, Disk: 1 << 30}}}
	for topic, version := range map[string]string{"captured": "1.0.0", "foreign": "3.0.8.Final"} {
		q.fill(topic, pairs(strings.Replace(capturedTable{name: "t"}.event(0, ""), `"source":{`, `"source":{"version":"`+version+`",`, 1))...)
	}
	q.fill("flat", pairs(capturedTable{name: "t"}.flat(0, ""))...)
	q.fill("plain", pairs(`a={"id":1}`)...)
	reader, err := kafka.FromProperties(cluster.Broker.Properties("reader"), nil)
	q.must(err)
	q.Client, err = reader.Client(t.Context())
	q.must(err)
	t.Cleanup(q.Client.Close)
	q.expect(
		"select id from latest.captured", "error: …needs Read on the topic _weir-marks…",
		"select id from latest.flat", "error: …needs Read on the topic _weir-marks",
		"select id from latest.foreign", "0",
		"select id from latest.plain", "1",
	)
}

func TestLatestRowsObeyMarksBeyondTheirMemory(t *testing.T) {
	q := newQuerier(t)
	var texts []string
	for id := range 200 {
		texts = append(texts, capturedTable{name: fmt.Sprint("t", id%2)}.event(id, ""))
	}
	q.fill("t", pairs(append(texts, `1/={"op":"t","source":{"schema":"public","table":"t1"}}`)...)...)
	q.mark("t", q.log("t"), `"start":[90,0],"end":[100,0]`, "")
	count := 0
	err := query.Within(t.Context(), q.Options, func(string) bool { return false }, func(ctx context.Context, catalog *querytable.Catalog) error {
		catalog.Memory = 4000
		latest, err := catalog.Open(ctx, "latest.t")
		q.must(err)
		scanner := latest.NewScanner(make([]bool, len(latest.Columns())), false)
		defer scanner.Close()
		for rows := scanner.Scan(ctx, querytable.Everything()); ; count++ {
			if _, err := rows.Next(make([]cell.Cell, querytable.FirstField)); err != nil {
				return err
			}
		}
	})
	if !errors.Is(err, io.EOF) || count != 10 {
		t.Errorf("got %d rows, want 10: %v", count, err)
	}
}

func TestQueryPrefersExactValues(t *testing.T) {
	q := newQuerier(t)
	table := capturedTable{"t", []string{column("seen", "int64", `,"name":"org.apache.kafka.connect.data.Timestamp"`), column("n", "int64", "")}}
	records := pairs(table.event(0, `,"seen":1,"n":-1`), table.event(2, `,"seen":2,"n":2`))
	header := exact.Seal(exact.Format(map[string]string{"seen": "1970-01-01T00:00:00.001234Z", "n": "18446744073709551615"}), records[0].Value)
	for _, r := range records { // the seal does not fit the second
		r.Headers = []kgo.RecordHeader{{Key: exact.Row, Value: []byte(header)}}
	}
	q.fill("t", records...)
	q.expect("select seen, n from latest.t order by id", "1970-01-01…00:00:00.001234… 18446744073709551615; 1970-01-01…00:00:00.002… 2")
}

func TestQueryTakesOrRefusesWhatAFieldCannotHold(t *testing.T) {
	q := newQuerier(t)
	const duration = `,"name":"io.debezium.time.MicroDuration"`
	table := capturedTable{"t", []string{
		column("span", "int64", duration), column("clock", "int32", `,"name":"org.apache.kafka.connect.data.Time"`),
		column("n", "bytes", nullable+`,"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}`),
		column("born", "int32", `,"name":"io.debezium.time.Date"`), column("spans", "array", `,"items":{"type":"int64"`+duration+`}`),
	}}
	const members = `,"span":1000000,"clock":1,"n":null,"born":0,"spans":[1]`
	values := map[string]string{"span": "P1Y2M-3DT4.5S", "clock": "00:00:00.001234", "n": "NaN", "born": "0000-00-00", "spans": "{P1M}"}
	q.fill("t", withExact(pairs(table.event(0, members), table.event(2, members)), values)...)
	q.expect(
		"select span, clock from latest.t order by id", "1 year 2 mons -3 days +00:00:04.5 00:00:00.001234; 00:00:01 00:00:00.001",
		"select n from latest.t", "error: …the column n cannot hold…NaN…",
		"select born from latest.t", "error: …the column born cannot hold…",
		"select spans from latest.t", "error: …the column spans cannot hold…",
	)
}

// avroWriter starts a registry, and returns a function that gives the records for some values of a schema.
func (q *querier) avroWriter() func(schema string, values ...string) []*kgo.Record {
	server := httptest.NewServer(registrytest.New())
	q.Cleanup(server.Close)
	codec, err := schemajson.New(map[string]string{"schema.registry.url": server.URL}, nil, nil)
	q.must(err)
	q.Reader = readable.NewReader(codec)
	subjects, keys := 0, 0
	return func(schema string, values ...string) (records []*kgo.Record) {
		subjects++
		subject := fmt.Sprint("s", subjects)
		body, _ := json.Marshal(map[string]string{"schema": schema})
		request, _ := http.NewRequestWithContext(q.Context(), http.MethodPost, server.URL+"/subjects/"+subject+"/versions", strings.NewReader(string(body)))
		request.Header.Set("Content-Type", "application/json")
		response, err := server.Client().Do(request)
		q.must(err)
		q.must(response.Body.Close())
		encoder, err := codec.Encoder(q.Context(), subject, "", "")
		q.must(err)
		for _, value := range values {
			data, err := encoder.Encode([]byte(value))
			q.must(err)
			keys++
			records = append(records, &kgo.Record{Key: fmt.Append(nil, "k", keys), Value: data})
		}
		return records
	}
}

func avroRecord(name, fields string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
}

func TestQueryAppliesAvroDefaultsAndAliases(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	first := avroRecord("Order", `{"name":"qty","type":"int","default":0}`)
	second := avroRecord("Order", `{"name":"amount","type":"int","aliases":["qty"]},{"name":"currency","type":"string","default":"EUR"},`+
		`{"name":"note","type":["string","null"],"default":"none"}`)
	old := func() []*kgo.Record { return write(first, slices.Repeat([]string{`{"qty":1}`}, 300)...) }
	q.fill("t", slices.Concat(old(), write(second, `{"amount":5,"currency":"USD","note":null}`), old(), write(avroRecord("Ping", ""), `{}`))...)
	for _, table := range []string{"t", "latest.t"} {
		q.expect(
			"select count(*) from "+table+" where currency = 'EUR'", "600",
			"select sum(amount), count(qty), count(note) from "+table, "605 600 600",
		)
	}
}

func TestQueryTellsTheBranchesOfAUnion(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	const day = `{"name":"day","type":{"type":"int","logicalType":"date"}}`
	events := "[" + avroRecord("Opened", day) + "," + avroRecord("Closed", day) + "]"
	q.fill("nested", write(avroRecord("Change", `{"name":"event","type":`+events+`}`), `{"event":{"Opened":{"day":0}}}`, `{"event":{"Closed":{"day":0}}}`)...)
	q.fill("top", write(events, `{"Opened":{"day":0}}`, `{"Closed":{"day":0}}`)...)
	q.fill("words", write(avroRecord("Paint", `{"name":"c","type":["string",{"type":"enum","name":"Color","symbols":["RED"]}]},{"name":"n","type":["int","string"]}`),
		`{"c":{"Color":"RED"},"n":{"int":1}}`, `{"c":{"string":"RED"},"n":{"int":2}}`)...)
	q.expect(
		"select event from nested", `{"@type":"Opened","day":"1970-01-01"}; {"@type":"Closed","day":"1970-01-01"}`,
		`select "@type", "day" from top`, "Opened 1970-01-01; Closed 1970-01-01",
		"select value from words", `{"c":{"@type":"Color","value":"RED"},"n":1}; {"c":"RED","n":2}`,
	)
}

func TestQueryReadsBinaryNumbers(t *testing.T) {
	q := newQuerier(t)
	fill := func(topic string, values ...any) {
		var records []*kgo.Record
		for _, v := range values {
			b, err := binary.Append(nil, binary.BigEndian, v)
			q.must(err)
			records = append(records, &kgo.Record{Key: b, Value: b})
		}
		q.fill(topic, records...)
	}
	zeros := slices.Repeat([]any{0.0}, 300)
	fill("doubles", slices.Concat(zeros, []any{1.5}, zeros)...)
	fill("longs", slices.Concat(zeros, []any{int64(7)}, zeros)...)
	fill("zeros", zeros...)
	fill("floats", float32(1.5), float32(0), float32(-20.25))
	fill("ints", int32(1), int32(-5), int32(1_069_547_520))
	fill("either", float32(math.Pi), float32(math.E))
	fill("lone", int32(1_069_547_520), int32(1_069_547_520))
	q.expect(
		"select value from lone limit 1", "…3fc00000",
		"select max(value), max(key) from doubles", "1.5 1.5",
		"select max(value) from longs", "7",
		"select max(value) from zeros", "0",
		"select min(value), max(value) from floats", "-20.25 1.5",
		"select min(value), max(value) from ints", "-5 1069547520",
		"select key, value from either limit 1", "1078530011 …40490fdb",
	)
}

func TestQueryReadsBinaryKeys(t *testing.T) {
	q := newQuerier(t)
	fill := func(topic string, count int, key func(digest []byte) []byte) {
		var records []*kgo.Record
		for i := range count {
			digest := sha256.Sum256([]byte{byte(i)})
			digest[0] = byte(i)
			records = append(records, &kgo.Record{Key: key(digest[:]), Value: []byte(`{"n":1}`)})
		}
		q.fill(topic, records...)
	}
	uuid := func(b []byte) []byte {
		b[6], b[8] = 0x40, 0x80
		return b[:16]
	}
	fill("uuids", 256, uuid)
	fill("single", 1, uuid)
	fill("md5s", 256, func(b []byte) []byte { return b[:16] })
	fill("sha1s", 256, func(b []byte) []byte { return b[:20] })
	for range 2 {
		q.expect(
			"select count(distinct key), min(key) from latest.uuids", "256 00340b9c-ffb3-4098-80a5-44e6bb780a2c",
			"select key from single", "00340b9c-ffb3-4098-80a5-44e6bb780a2c",
			"select count(distinct key), min(key) from md5s", "256 …00340b9cffb37a989ca544e6bb780a2c",
			"select count(distinct key), min(length(key)), max(length(key)) from sha1s", "256 20 20",
		)
		q.avroWriter()
	}
}

func TestLatestRowsHaveCharOnlyIfTheTopicSaysSo(t *testing.T) {
	q := newQuerier(t)
	const declared = `,"parameters":{"__debezium.source.column.type":%q}`
	for topic, c := range map[string]struct{ origin, more, want string }{
		"char":     {`,"types":{"c":"bpchar"}`, "", "1"},
		"text":     {`,"types":{"c":"text"}`, "", "0"},
		"shared":   {`,"shared":true,"types":{"c":"bpchar"}`, "", "1"},
		"both":     {`,"shared":true,"types":{"c":"bpchar|text"}`, "", "error: …x::text…"},
		"foreign":  {"", "", "0"},
		"bpchar":   {"", fmt.Sprintf(declared, "BPCHAR"), "1"},
		"declared": {"", fmt.Sprintf(declared, "TEXT"), "0"},
	} {
		table := capturedTable{"t", []string{column("c", "string", c.more)}}
		q.fill(topic, pairs(table.event(0, `,"c":"ab  "`), table.event(2, `,"c":"abcd"`))...)
		if c.origin != "" {
			q.origin(topic, c.origin)
		}
		q.expect("select count(*) from latest."+topic+" where c = 'ab'", c.want)
	}
}

// withExact gives the first record a header with exact values.
func withExact(records []*kgo.Record, values map[string]string) []*kgo.Record {
	records[0].Headers = []kgo.RecordHeader{{Key: exact.Row, Value: []byte(exact.Seal(exact.Format(values), records[0].Value))}}
	return records
}

func TestQueryTakesOrRefusesExactValuesInAnyForm(t *testing.T) {
	q := newQuerier(t)
	const zoned = `,"name":"io.debezium.time.ZonedTime"`
	table := capturedTable{"t", []string{
		column("at", "string", zoned), column("price", "double", ""), column("flag", "boolean", ""), column("doc", "string", ""),
		column("born", "int32", nullable+`,"name":"io.debezium.time.Date"`), column("seen", "int64", `,"name":"org.apache.kafka.connect.data.Timestamp"`),
		column("ats", "array", `,"items":{"type":"string"`+zoned+`}`), column("ns", "array", `,"items":{"type":"int32"}`),
	}}
	const members = `"at":"08:00:00Z","price":1.2345678901234568E17,"flag":true,"doc":"a","born":null,"seen":1,"ats":["08:00:00Z"],"ns":[7]`
	values := map[string]string{
		"at": "10:00:00+02:00", "price": "123456789012345678.01", "flag": "5", "doc": exact.Stored("cp932", "61"), "born": "0000-00-00",
		"seen": "1970-01-01T00:00:00.001234Z", "ats": "{10:00:00+02}", "ns": "[0:0]={7}",
	}
	for topic, write := range map[string]func(int) string{
		"typed": func(id int) string { return table.event(id, ","+members) },
		"flat":  func(id int) string { return fmt.Sprintf(`%d={"id":%[1]d,%s}`, id, members) },
		"event": func(id int) string { return fmt.Sprintf(`%d={"op":"c","after":{"id":%[1]d,%s}}`, id, members) },
	} {
		q.fill(topic, withExact(pairs(write(0), write(2)), values)...)
		q.expect(
			"select at, price, doc, ns ->> 0 from latest."+topic+" order by id", "10:00:00+02 123456789012345678.01 a 7; 08:00:00+00 123456789012345680 a 7",
			"select max(at) from latest."+topic, "error: …timetz…",
			"select flag from latest."+topic, `error: …the column flag cannot hold its value "5"…`,
			"select born from latest."+topic, "error: …the column born cannot hold…",
			"select ats from latest."+topic, "error: …the column ats cannot hold…",
		)
	}
	q.expect(
		"select seen from latest.flat", "error: …the column seen cannot hold…with a schema…",
		"select value ->> 'seen' from latest.flat", "1; 1",
	)
}

func TestQueryAppliesNestedAvroDefaults(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	order := func(item string) string {
		return avroRecord("Order", `{"name":"buyer","type":["null",`+avroRecord("Part", item)+`]},{"name":"items","type":{"type":"array","items":"Part"}},`+
			`{"name":"byName","type":{"type":"map","values":"Part"}}`)
	}
	first := order(`{"name":"qty","type":"int"}`)
	second := order(`{"name":"amount","type":"int","aliases":["qty"]},{"name":"unit","type":"string","default":"kg"}`)
	old := func() []*kgo.Record {
		return write(first, slices.Repeat([]string{`{"buyer":{"Part":{"qty":1}},"items":[{"qty":2}],"byName":{"a":{"qty":3}}}`}, 300)...)
	}
	q.fill("t", slices.Concat(old(), write(second, `{"buyer":{"Part":{"amount":5,"unit":"g"}},"items":[],"byName":{}}`), old(),
		write(first, `{"buyer":null,"items":[],"byName":{}}`))...)
	for _, table := range []string{"t", "latest.t"} {
		q.expect(
			"select count(*), sum((buyer ->> 'amount')::int) from "+table+" where buyer ->> 'unit' = 'kg'", "600 600",
			"select count(*) from "+table+" where items -> 0 ->> 'unit' = 'kg' and byName -> 'a' ->> 'amount' = '3'", "600",
			"select count(buyer), count(buyer ->> 'qty') from "+table, "601 600",
		)
	}
}

func TestQueryTellsRecordsThatLookAlike(t *testing.T) {
	q := newQuerier(t)
	write := q.avroWriter()
	const id = `{"name":"id","type":"int"}`
	records := slices.Concat(write(avroRecord("shop.Order", id), `{"id":1}`), write(avroRecord("shop.Buyer", id), `{"id":1}`),
		write(avroRecord("shop.Buyer", `{"name":"id","type":"long"}`), `{"id":1}`))
	for _, r := range records {
		r.Key = r.Value
	}
	q.fill("t", records...)
	q.expect(`select "@type", offset from latest.t`, "Order 0; Buyer 2")
	q.origin("t", "") // the name of a captured key changes with that of its table
	q.expect(`select offset from latest.t`, "2")
}
