//go:build integration

package integration_test

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/cell"
	querytable "github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/value"
	"github.com/weirstream/weir/schema/data"
)

// The losses to retention and compaction are in conformance/query, and the meaning of statements is in conformance/statements.

type querier struct {
	*testing.T
	query.Options
}

func newQuerier(t *testing.T) *querier {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers(testcluster.Start(t)...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &querier{t, query.Options{Client: client, Reader: &readable.Reader{}, Limits: query.Limits{Memory: 64 << 20, Disk: 1 << 30}}}
}

func (q *querier) must(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

var queryTime = time.Now().Truncate(24 * time.Hour)

// fill creates a topic with two partitions. Unless they say otherwise, its records are a second apart.
func (q *querier) fill(topic string, records ...*kgo.Record) {
	q.Helper()
	_, err := kafka.EnsureTopic(q.Context(), q.Client, kafka.Topic{Name: topic, Partitions: 2, Replicas: 1})
	q.must(err)
	for i, r := range records {
		if r.Topic = topic; r.Timestamp.IsZero() {
			r.Timestamp = queryTime.Add(time.Duration(i) * time.Second)
		}
	}
	q.must(q.Client.ProduceSync(q.Context(), records...).FirstErr())
}

// pairs returns records given as [PARTITION/]KEY=VALUE. An empty key or value is null.
func pairs(texts ...string) (records []*kgo.Record) {
	for _, text := range texts {
		r := &kgo.Record{}
		if rest, found := strings.CutPrefix(text, "1/"); found {
			r.Partition, text = 1, rest
		}
		key, value, _ := strings.Cut(text, "=")
		r.Key, r.Value, records = append([]byte(nil), key...), append([]byte(nil), value...), append(records, r)
	}
	return records
}

// padded puts records where no sample finds them.
func padded(filler string, middle ...string) []*kgo.Record {
	fillers := strings.Fields(strings.Repeat(filler+" ", 300))
	return append(append(pairs(fillers...), pairs(middle...)...), pairs(fillers...)...)
}

// answer returns the rows and the warnings, or the error.
func (q *querier) answer(statement string) string {
	q.Progress = &querytable.Progress{}
	result, err := query.Run(q.Context(), q.Options, statement)
	if err != nil {
		return "error: " + err.Error()
	}
	defer result.Close()
	var lines []string
	q.must(result.Each(func(row []cell.Cell) error {
		lines = append(lines, strings.Trim(fmt.Sprint(row), "[]"))
		return nil
	}))
	for _, warning := range result.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	return strings.Join(lines, "; ")
}

// expect takes statements, each with its answer, in which … stands for any text.
func (q *querier) expect(cases ...string) {
	q.Helper()
	for i := 0; i < len(cases); i += 2 {
		got, parts := q.answer(cases[i]), strings.Split(cases[i+1], "…")
		rest, ok := strings.CutPrefix(got, parts[0])
		for _, part := range parts[1:] {
			_, after, found := strings.Cut(rest, part)
			if rest, ok = after, ok && found; part == "" {
				rest = ""
			}
		}
		if !ok || rest != "" {
			q.Errorf("%s\n got %s\nwant %s", cases[i], got, cases[i+1])
		}
	}
}

func TestQueryTellsATopicFromItsLatestRows(t *testing.T) {
	q := newQuerier(t)
	q.fill("orders", pairs(`a={"n":1}`, `a={"n":2}`)...)
	q.expect("select (select count(*) from orders where orders.n < latest.orders.n) from latest.orders", "1")
}

func TestQueryFindsColumnsBeyondItsSample(t *testing.T) {
	q := newQuerier(t)
	q.fill("t", padded(`={"n":2,"at":"2026-01-01"}`, `={"n":2.5,"rare":7,"key":"mine","at":"2026-01-01T12:00:00+02:00"}`)...)
	q.fill("cases", pairs(`={"id":1,"ID":2,"price":"9.50","_key":3}`)...)
	q.fill("empty")
	q.expect(
		"select sum(rare) from t", "7",
		"select sum(n / 4) from t", "300.625",
		"select * from t where offset = 300", "0 300 … NULL 2.5 2026-01-01T10:00:00Z 7 mine",
		"select count(key) from t", "error: some records of t have a field key…write _key for the record's…",
		"select _value ->> 'key', _key from t where offset = 300", "mine NULL",
		"select count(*) from (select 7 as rare union select 8) where rare in (select rare from t)", "1",
		"select count(*), count(*) filter (where at > '2026-01-01 09:00') from t", "601 1",
		"select rar from t", "error: no such column: rar; did you mean rare?\n  select rar from t\n         ^",
		`select "nothing" from t`, "error: no such column: nothing; DESCRIBE…single quotes…",
		"select n.x from t", "error: …write n ->> 'x'…",
		"select * from cases where value is not null", "0 0 … NULL 1 2 9.50 3",
		"select value ->> 'price' from (select * from cases)", "9.50",
		"select id from cases", "1; warning: …its field ID is the column ID_2",
		"select id, id_2, _key, decimal(price) < 10 from cases", "1 2 3 1",
		"select price < 10 from cases", "error: a comparison cannot have both text and integer; x::numeric…",
		"select count(x), max(n) from t left join empty using (n)", "0 2.5; warning: empty has no records…",
		"describe cases", "partition bigint; offset bigint; timestamp timestamptz; key unknown; id bigint; ID_2 bigint; price text; _key bigint",
		"describe", "error: write DESCRIBE…",
		"show me", "error: write SHOW TABLES",
	)
}

func TestQueryOfFieldsWithSeveralTypes(t *testing.T) {
	q := newQuerier(t)
	q.fill("late", padded(`={"ms":100,"q":"word"}`, `={"ms":"n/a","q":"2026-01-01"}`, `={"ms":100,"q":7}`)...)
	q.fill("early", pairs(`={"ms":100}`, `={"ms":"n/a"}`, `={"ms":300}`)...)
	q.expect(
		"select avg(ms) from late", `error: late-0, offset 300: the field ms is "n/a", but others have the type bigint`,
		"select q, count(*) from late group by q order by q", "2026-01-01 1; 7 1; word 600",
		"select ms, ms::text = 'n/a', ms is null from early", "100 0 0; n/a 1 0; 300 0 0",
		"select 1 from early where ms > 1000", "error: …the column has values of several types…",
		"select ms from early order by 1", "error: values of the type mixed cannot be compared…",
		"select sum(ms::int) from early", `error: "n/a" is not a valid integer`,
	)
	q.OnError = querytable.Keep
	q.expect("select avg(ms), count(*) from early", "200 3; warning: …offset 1: the field ms…")
	q.OnError = querytable.Skip
	q.expect("select avg(ms), count(*) from late", "100 601; warning: …left out: 1…")
}

func TestQueryFindsFormatsBeyondItsSample(t *testing.T) {
	q := newQuerier(t)
	seven := "k=\x00\x00\x00\x00\x00\x00\x00\x07"
	q.fill("deletions", padded("gone=", seven)...)
	q.expect("select sum(value), max(value) from deletions", "7 7")

	q.fill("young")
	write := func() { q.fill("young", pairs(seven)...) }
	q.must(query.Within(q.Context(), q.Options, func(string) bool { return false }, func(ctx context.Context, c *querytable.Catalog) error {
		young, err := c.Open(ctx, "young")
		q.must(err)
		write()
		if q.must(c.FixEnds(ctx, []*querytable.Table{young}, querytable.Ends{})); young.Type(querytable.Value) != value.Int8 {
			t.Errorf("the records that came after the sample have the type %v", young.Type(querytable.Value))
		}
		return nil
	}))
}

func TestQueryNamesItsTables(t *testing.T) {
	q := newQuerier(t)
	q.fill("shop.orders", pairs("a=1", "a=2")...)
	q.fill("page-views", pairs("a=1")...)
	q.fill("Twin", pairs("=1")...)
	q.fill("twin", pairs("=2")...)
	q.expect(
		`select (select count(*) from latest."shop.orders"), (select count(*) from "shop.orders"), count(*) from shop.orders`, "1 2 2",
		`select value from "PAGE-VIEWS"`, "1",
		"select * from page-views", `error: syntax error at or near "-"; write "page-views" in double quotes…`,
		"select value from Twin", "1",
		"select a.value, b.value from Twin a, twin b", "1 2",
		"select nothing from shop.orders where", "error: syntax error at end of input",
		"select 1,\u00a02", "error: …no-break space…",
		"select 'K\xf6ln'", "error: the statement is not UTF-8…",
		"select 1 -- a comment\rwhere false", "",
		"select * from latest.twon", "error: no such table: latest.twon; did you mean latest.…",
		"select * from unread.twin", "error: …but no app is named",
		"select 1; select 2", "error: want one statement, got 2",
		"select $1", "error: the statement has a parameter…",
		"select '\x00'", "error: the statement has a NUL…",
		"select '"+strings.Repeat("x", query.MaxStatementBytes), "error: the statement is longer…",
		"select load_extension('x')", "error: …",
		"select * from sqlite_dbpage", "error: …",
	)
}

func TestQueryReadsOnlyWhatItNeeds(t *testing.T) {
	q := newQuerier(t)
	var texts []string
	for i := range 100 {
		texts = append(texts, fmt.Sprintf(`%s%d={"n":%[2]d}`, strings.Repeat("1/", i%2), i))
	}
	q.fill("a", pairs(texts...)...)
	q.fill("b", pairs(texts...)...)
	since := queryTime.Add(90 * time.Second).Format("'" + time.RFC3339 + "'")
	for statement, want := range map[string]string{
		"a where partition = 1": "50 of 50",
		"a where partition in (0, 7) and offset between 10 and 19":                    "10 of 10",
		"a where timestamp >= " + since:                                               "10 of 10",
		"a where timestamp < " + since:                                                "90 of 100",
		"a where timestamp > ago('0s') or offset = 1":                                 "2 of 100",
		"a join b using (n)":                                                          "100 of 200",
		"a join b using (n) where b.timestamp >= interval '0' + timestamptz " + since: "10 of 110",
		"a x join a y on x.n = y.n + 1":                                               "99 of 100",
		"a x left join a y using (n) where x.n + y.n = 2 * y.n":                       "100 of 100",
		"a where exists (select 1 from b where b.n > a.n)":                            "99 of 200",
		"latest.a x join latest.a y using (key) where x.offset > 9":                   "80 of 100",
	} {
		if got := fmt.Sprint(q.answer("select count(*) from "+statement), " of ", q.Progress.Records.Load()); got != want {
			t.Errorf("%s: got %s records, want %s", statement, got, want)
		}
	}
}

func TestQueryOfUndecodableRecords(t *testing.T) {
	q := newQuerier(t)
	q.fill("t", pairs(`a={"n":1}`, `b={"n":`, "c={\"n\":\"\xe4\"}", "d=\x00\x00\x00\x00\x07avro?", "e=\ufeff{\"n\":2}", `b={"n":4}`, `c=`, `d=[]`)...)
	q.fill("logs", pairs("=started", "=disk full", `={"n":1}`)...)
	q.fill("avro", pairs("=\x00\x00\x00\x00\x07avro?")...)
	q.expect(
		"select sum(n) from t", "error: t-0, offset 1: the value cannot be decoded…",
		"select count(*) from t", "error: t-0, offset 1…",
		"select count(*), count(*) filter (where value like '%disk%') from logs", "3 1",
		"select sum(n) from latest.t", "7",
		"select n from avro", "error: no such column: n; …--registry…",
	)
	q.Reader = &readable.Reader{Decode: func(context.Context, schemajson.Part) (data.Value, error) {
		return data.Value{Data: json.RawMessage(`{"n":"9"}`)}, nil
	}}
	q.expect("select n from avro", "9; warning: the schema of avro is recursive…")
	q.Reader, q.OnError = &readable.Reader{}, querytable.Skip
	q.expect("select count(*), sum(n) from t", "5 7; warning: …left out: 3; the first is t-0, offset 1…")
	q.OnError = querytable.Keep
	q.expect("select n, value from t where offset in (1, 2)", `NULL {"n":; NULL 0x7b226e223a22e4227d; warning: …`)
}

func TestQueryOfKeysAndHeaders(t *testing.T) {
	q := newQuerier(t)
	number := func(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }
	// One looks like text, and one like a float.
	q.fill("longs", pairs(number(1)+"="+number(math.Float64bits(2.5)), number(2)+"="+number(0), number(3)+"="+number(math.Float64bits(1e-30)), "abcdefgh="+number(math.Float64bits(4)), number(1<<62)+"=")...)
	q.fill("words", pairs("7=1", "007=2", "1.10=3", "1.1=4", "null=5", `"q"=6`)...)
	q.fill("headers", &kgo.Record{Headers: []kgo.RecordHeader{{Key: "b", Value: []byte{0}}, {Key: "a", Value: []byte("1")}, {Key: "b"}}})
	q.expect(
		"select key, value from longs", "1 2.5; 2 0; 3 1e-30; 7017280452245743464 4; 4611686018427387904 NULL",
		"select string_agg(key, ','), count(*) filter (where key = '7') from words", "7,007,1.10,1.1,null,q 1",
		"select headers from headers", `{"a":"1","b":["0x00",null]}`,
	)
}

func TestLatestRowsOfChangeEvents(t *testing.T) {
	q := newQuerier(t)
	const unchanged = "__debezium_unavailable_value"
	event := func(key, op string, n int, body string) string {
		return fmt.Sprintf(`%s={"op":%q,"source":{},"after":{"n":%d,"body":%q},"ts_ms":%[3]d}`, key, op, n, body)
	}
	q.fill("t", pairs(event("a", "c", 1, "gone"), event("1/b", "c", 2, "gone"), `={"op":"t","source":{},"ts_ms":3}`, event("1/c", "c", 4, "long"),
		event("c", "u", 5, unchanged), event("d", "c", 6, "text"), event("d", "u", 7, unchanged), event("e", "c", 8, ""),
		`e={"op":"d","source":{},"before":{"n":8},"ts_ms":9}`, "e=", event("1/e", "c", 10, "back"))...)
	q.fill("lost", pairs(event("a", "u", 1, unchanged), event("b", "c", 2, ""))...)
	const mongo = `={"op":%q,"source":{"connector":"mongodb"},"after":%s}`
	q.fill("mongo", pairs(fmt.Sprintf("a"+mongo, "c", `"{\"n\":1}"`), fmt.Sprintf("b"+mongo, "c", `"{\"n\":2}"`), fmt.Sprintf("a"+mongo, "d", "null"))...)
	q.expect(
		"select key, n, body from latest.t order by 1", "c 5 long; d 7 text; e 10 back; warning: keys that are in several partitions…: 2",
		"select string_agg(op, ',') from t where partition = 0", "insert,truncate,update,insert,update,insert,delete",
		"select sum(n) from latest.lost", "3",
		"select body from latest.lost", "error: lost-0, offset 0: the change event lacks the long value of body…",
		"select key, n from latest.mongo", "b 2",
	)
	q.fill("mongo", pairs(fmt.Sprintf("b"+mongo, "u", "null"))...)
	q.expect("select n from latest.mongo", "error: …only the changes of its document…")
}

func TestLatestRowsBeyondTheirMemory(t *testing.T) {
	q, random, want := newQuerier(t), rand.New(rand.NewPCG(1, 2)), map[string]string{}
	var texts []string
	for i := range 4000 {
		key := fmt.Sprint("k", random.IntN(1500))
		if want[key] = fmt.Sprint(i); random.IntN(5) == 0 {
			delete(want, key)
		}
		texts = append(texts, strings.Repeat("1/", random.IntN(2))+key+"="+want[key])
	}
	q.fill("t", pairs(texts...)...)
	err := query.Within(t.Context(), q.Options, func(string) bool { return false }, func(ctx context.Context, catalog *querytable.Catalog) error {
		catalog.Memory = 4000 // so that the files are split again
		latest, err := catalog.Open(ctx, "latest.t")
		q.must(err)
		used, cells := make([]bool, querytable.FirstField), make([]cell.Cell, querytable.FirstField)
		used[querytable.Key], used[querytable.Value] = true, true
		scanner := latest.NewScanner(used, false)
		defer scanner.Close()
		for rows := scanner.Scan(ctx, querytable.Everything()); ; delete(want, cells[querytable.Key].String()) {
			if _, err := rows.Next(cells); err != nil {
				return err
			}
			if key, value := cells[querytable.Key].String(), cells[querytable.Value].String(); want[key] != value {
				t.Fatalf("%s is %s, want %q", key, value, want[key])
			}
		}
	})
	if !errors.Is(err, io.EOF) || len(want) > 0 {
		t.Errorf("%d rows are missing: %v", len(want), err)
	}
}

func TestQueryOfAnApp(t *testing.T) {
	q := newQuerier(t)
	snapshot := topology.Snapshot{Entries: []topology.Entry{
		{Name: "hours", Kind: topology.Window, Window: "1h0m0s every 1m0s", Sources: []string{"in", "quiet"}},
		{Name: "visits", Kind: topology.Session},
		{Name: "days", Kind: topology.Window, Window: "a day in Europe/Berlin"},
		{Name: "rates", Kind: topology.Versioned},
		{Name: "held", Kind: topology.Suppression},
		{Name: "regroup-repartition", Repartition: true},
	}}
	q.fill("my-app-weir-topology", pairs("topology="+string(snapshot.Encode()))...)
	at := func(ms uint64) string { return string(binary.BigEndian.AppendUint64(nil, ms)) }
	q.fill("my-app-hours-changelog", pairs("a"+at(0)+"\x00\x00\x00\x00=1", "a"+at(0)+"\x00\x00\x00\x00=2", "__streams.probe"+at(0)+at(0)+"=")...)
	q.fill("my-app-days-changelog", pairs("a"+at(1_792_879_200_000)+"\x00\x00\x00\x00=1")...)
	q.fill("my-app-visits-changelog", pairs("a"+at(2000)+at(1000)+"=3")...)
	q.fill("my-app-held-changelog", pairs("\x00\x00\x00\x00\x01a=\x00\x00\x00\x00\x01b")...)
	rates := pairs("a=new", "a=old", "1/a=other")
	rates[1].Timestamp = queryTime.Add(-time.Hour)
	q.fill("my-app-rates-changelog", rates...)
	q.fill("my-app-lost-changelog", pairs("a=1")...)
	q.fill("my-app-regroup-repartition", pairs("=1")...)
	for _, topic := range []string{"in", "quiet", "out"} {
		q.fill(topic, pairs("a=1", "a=2", "a=4", "1/b=8")...)
	}
	q.expect(
		`select key, window_start, window_end, value from "my-app".hours`, "a 1970-01-01T00:00:00Z 1970-01-01T01:00:00Z 2",
		`select key, window_start, window_end, value from "my-app".visits`, "a 1970-01-01T00:00:01Z 1970-01-01T00:00:02Z 3",
		`select window_start, window_end from "my-app".days`, "2026-10-24T22:00:00Z 2026-10-25T23:00:00Z",
		`select value from "my-app".rates`, "new; other",
		`select key, value from "my-app".held`, "0x000000000161 0x000000000162",
		`select value from "my-app".lost`, "1; warning: the topic my-app-weir-topology does not describe…",
		"show tables", `…"my-app".hours store…`,
	)
	q.Ends = querytable.Ends{App: "my-app", Cut: true}
	q.expect("select 1 from out", "error: the app or group my-app has committed no offsets…")
	q.must(kafka.ResetOffsets(t.Context(), kadm.NewClient(q.Client), "my-app", kadm.Offsets{"in": {0: {Topic: "in", At: 2}}}))
	q.expect(
		`select (select sum(value) from "in"), (select sum(value) from latest."in"), (select sum(value) from unread."in"), (select count(*) from quiet),
			sum(value) from out`, "3 2 12 0 15; warning: …between its tasks…",
		`select count(*) from unread."my-app-regroup-repartition"`, "1",
		"select * from unread.out", "error: …no offsets in that topic",
	)
	const sorting = "\x02" + "time...." + "\x00\x00\x00\x01" + "\x00\x00\x00\x01m" + "value..." + "\xff\xff\xff\xfe\x00\x01p" + "\xff\xff\xff\xfd\x00\x01c"
	q.must(kafka.ResetOffsets(t.Context(), kadm.NewClient(q.Client), "my-app",
		kadm.Offsets{"in": {0: {Topic: "in", At: 2, Metadata: base64.StdEncoding.EncodeToString([]byte(sorting))}}}))
	q.expect(`select count(*) from "in"`, "2; warning: my-app sorts in by time…")
}

func TestQueryOfTimesAndLongNumbers(t *testing.T) {
	q := newQuerier(t)
	q.fill("t", pairs(`={"at":"2026-10-25T00:30:00Z","big":12345678901234567890.01}`, `={"at":"2026-10-25 02:30:00.5+0100","big":12345678901234567890.02,"ms":1700000000000}`)...)
	const clock = `={"schema":{"type":"struct","fields":[{"field":"t","type":"int32","name":"org.apache.kafka.connect.data.Time"},` +
		`{"field":"d","type":"int64","name":"io.debezium.time.MicroDuration"}]},"payload":{"t":%d,"d":%d}}`
	q.fill("clocks", pairs(fmt.Sprintf(clock, 36_000_000, 36_000_000_000), fmt.Sprintf(clock, 36_000_500, -19_800_000_000))...)
	q.expect(
		"select date_trunc('hour', at, 'Europe/Berlin'), unixepoch(at) from t", "2026-10-25T00:00:00Z 1792888200; 2026-10-25T01:00:00Z 1792891800",
		"select count(window_end) from t", "0; warning: no record of t has window_end…",
		"select count(*) from t natural join clocks", "error: a NATURAL JOIN of topics…",
		"select t, d from clocks order by d", "10:00:00.5 -05:30:00; 10:00:00 10:00:00",
		"select count(*) from t where ms > ago('1h')", "error: …to_time(x)…",
		"select count(*) from t where to_time(ms) > '2023-11-14'", "1",
		"select sum(big), max(big), count(distinct big) from t", "24691357802469135780.03 12345678901234567890.02 2",
	)
	q.Limits.Memory = 16 << 20
	q.expect("select median(n) from generate_series(1, 1000000) n", "error: the query needs more than its 16 MiB of memory")
}

func TestSelfJoinOfManyBlocksReadsItsTopicOnce(t *testing.T) {
	q := newQuerier(t)
	var texts []string
	for i := range 3000 {
		texts = append(texts, fmt.Sprintf(`={"n":%d,"s":"%0200[1]d"}`, i))
	}
	q.fill("a", pairs(texts...)...)
	q.expect("select count(*), sum(x.s::int), sum(y.s::int) from a x left join a y on x.n = y.n + 1", "3000 4498500 4495501")
	if got := q.Progress.Records.Load(); got != 3000 {
		t.Errorf("it read %d records", got)
	}
}
