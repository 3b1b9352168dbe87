package source

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// worker runs the tasks of one connector and stores its offsets.
type worker struct {
	t       *testing.T
	values  map[string]string
	offsets map[string]map[string]any
	note    string

	conditions plugin.Conditions // nil to get them as the note
}

// newWorker takes keys and values as key=value.
func newWorker(t *testing.T, url string, pairs ...string) *worker {
	w := &worker{t: t, offsets: map[string]map[string]any{}, values: map[string]string{
		"connection.url": url, "topic.prefix": "x-", "poll.interval.ms": "1", "timestamp.column.name": "at", "transaction.fence": "false",
	}}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		w.values[key] = value
	}
	return w
}

func (w *worker) config() plugin.Config { return plugin.NewConfig(keys(), w.values) }

func (w *worker) tryOpen() (*source, error) {
	tasks, err := taskConfigs(w.t.Context(), w.config(), 1)
	if err != nil || len(tasks) != 1 {
		w.t.Fatalf("%d tasks, %v", len(tasks), err)
	}
	opened, err := openSource(w.t.Context(), plugin.Task{
		Config: plugin.NewConfig(keys(), tasks[0]), Log: slog.New(slog.DiscardHandler), Progress: func(string, int64, int64) {},
		Position:   func(p map[string]any) map[string]any { return w.offsets[fmt.Sprint(p)] },
		Conditions: cmp.Or[plugin.Conditions](w.conditions, &conditiontest.Set{Types: conditionTypes(), Text: &w.note}),
	})
	s, _ := opened.(*source)
	if err == nil {
		w.t.Cleanup(func() { _ = s.Close() })
	}
	return s, err
}

func (w *worker) open() *source {
	w.t.Helper()
	s, err := w.tryOpen()
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// step reads once from the first table, whether it is due or not, and commits.
func (w *worker) step(s *source) (b plugin.Batch, err error) {
	b, err = s.scans[0].read(w.t.Context(), s.maxRows)
	for _, p := range b.Positions {
		if w.offsets[fmt.Sprint(p.Partition)] = p.Offset; p.Offset[endField] == nil && p.Partition[sourcestate.Key] == nil {
			if err := checkOffset(w.config(), p); err != nil {
				w.t.Errorf("the source rejects its own offset: %v", err)
			}
		}
	}
	return b, err
}

// drain returns the first field of each record, until several consecutive polls find nothing.
func (w *worker) drain(s *source) string {
	w.t.Helper()
	var all []string
	for idle := 0; idle < 3 && len(all) < 100; idle++ {
		b, err := w.step(s)
		if err != nil {
			w.t.Fatalf("after %q: %v", all, err)
		}
		for _, r := range b.Records {
			all, idle = append(all, first(r)), 0
		}
	}
	return strings.Join(all, " ")
}

func (w *worker) want(s *source, want string) {
	w.t.Helper()
	if got := w.drain(s); got != want {
		w.t.Errorf("got %q, want %q", got, want)
	}
}

func first(r *plugin.Record) string {
	if data, ok := r.Value.Data.(plugin.Struct); ok {
		return fmt.Sprint(data[0])
	}
	return "failed"
}

// TestEachRowOnceAcrossStops stops after random transactions, with groups of random sizes, in each way to read a table.
func TestEachRowOnceAcrossStops(t *testing.T) {
	t.Parallel()
	const rows = 24
	random := rand.New(rand.NewPCG(1, 2))
	var values []string
	for n, group := 0, 0; n < rows; n++ {
		if random.IntN(7) == 0 {
			group++
		}
		values = append(values, fmt.Sprintf("(%d, %d, '%x', '2026-01-01 00:00:%02d')", n, group, random.Int64(), group/2))
	}
	_, url := newTestDB(t, "CREATE TABLE keyed (n INT, g INT NOT NULL, k TEXT, at DATETIME NOT NULL, PRIMARY KEY (g, k))",
		"INSERT INTO keyed VALUES "+strings.Join(values, ", "), "CREATE TABLE plain AS SELECT * FROM keyed")
	for _, mode := range []string{bulk, incrementing, timestamp, both} {
		for _, from := range []string{"table.whitelist=keyed", "table.whitelist=plain", "query=SELECT * FROM keyed k -- all"} {
			for _, suffix := range []string{"", "LIMIT 5"} {
				if mode == bulk && suffix != "" {
					continue
				}
				w := newWorker(t, url, "mode="+mode, from, "query.suffix="+suffix, "batch.max.rows=2", "incrementing.column.name=k.g",
					"validate.non.null=false")
				paged := strings.HasSuffix(from, "=keyed") && (mode == timestamp || mode == bulk)
				if got := w.readWithStops(random, rows, paged); len(got) != rows || len(slices.Compact(slices.Sorted(slices.Values(got)))) != rows {
					t.Errorf("mode=%s %s %s: %q", mode, from, suffix, got)
				}
			}
		}
	}
}

// readWithStops returns the committed rows.
func (w *worker) readWithStops(random *rand.Rand, rows int, paged bool) (got []string) {
	var open []string
	s := w.open()
	for i := 0; len(got) < rows && i < 500; i++ {
		b, err := w.step(s)
		if err != nil || paged && (b.More || len(b.Records) > 2) {
			w.t.Fatalf("%v: %d records, More is %v, %v", w.values, len(b.Records), b.More, err)
		}
		for _, r := range b.Records {
			open = append(open, first(r))
		}
		if !b.More {
			got, open = append(got, open...), nil
		}
		if random.IntN(4) == 0 {
			_ = s.Close()
			s, open = w.open(), nil
		}
	}
	if w.values["mode"] != bulk {
		w.want(s, "")
	}
	return got
}

func TestOffsetSurvivesKeyChange(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		"DROP INDEX k": "3 4", "DROP INDEX k; CREATE UNIQUE INDEX j ON t (b)": "3 4",
		"DROP INDEX k; CREATE UNIQUE INDEX j ON t (b); ALTER TABLE t DROP COLUMN a": "4 3 2 1",
	} {
		db, url := newTestDB(t, "CREATE TABLE t (n INT, a INT NOT NULL, b INT NOT NULL, at DATETIME NOT NULL DEFAULT '2026-01-01')",
			"CREATE UNIQUE INDEX k ON t (a)", "INSERT INTO t (n, a, b) VALUES (1, 1, 4), (2, 2, 3), (3, 3, 2), (4, 4, 1)")
		w := newWorker(t, url, "mode=timestamp", "batch.max.rows=2")
		s := w.open()
		if b, err := w.step(s); err != nil || len(b.Records) != 2 {
			t.Fatal(b, err)
		}
		_ = s.Close()
		if _, err := db.Exec(change); err != nil {
			t.Fatal(err)
		}
		w.want(w.open(), want)
		if offset := w.offsets["map[protocol:1 table:t]"]; len(offset) != 2 {
			t.Errorf("after the last row with a time, the offset is %v", offset)
		}
	}
}

func TestKeysOfEveryStorageClass(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (n INT, k DATETIME COLLATE NOCASE PRIMARY KEY, at DATETIME NOT NULL DEFAULT '2026-01-01')",
		`INSERT INTO t (n, k) VALUES (1, NULL), (2, NULL), (3, 0.1), (4, 9007199254740992), (5, 9007199254740993), (6, '2026-01-01T00:00:00.50'),
			(7, 'B'), (8, 'a'), (9, CAST(x'ff' AS TEXT)), (10, x''), (11, x'00')`)
	w := newWorker(t, url, "mode=timestamp", "batch.max.rows=1")
	n := 0
	for range 12 {
		s := w.open()
		b, err := w.step(s)
		if _ = s.Close(); err != nil {
			t.Fatal(err)
		}
		n += len(b.Records)
	}
	if n != 11 {
		t.Errorf("%d records, want 11", n)
	}
}

// TestTimeFormatsInSQLite has each format in one column, in the order of their times.
func TestTimeFormatsInSQLite(t *testing.T) {
	t.Parallel()
	times := []string{
		"'2024-01-02'", "'2024-01-02 09:00'", "'2024-01-02T10:00:00'", "'2024-01-02 10:00:00.500'", "'2024-01-02T10:00:00.500001Z'",
		"'2024-01-02 12:00:01+02:00'", "'2024-01-02 05:00:02.123456789 -0500 EST'", "1704189603", "1704189603.5", "1704189604001",
		"1704189605000001", "1704189606000001000", "2460312.0", "'2024-01-02T14:00:00+0100'",
	}
	for _, declared := range []string{"DATETIME", "TEXT", "INTEGER"} {
		db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, at "+declared+" NOT NULL)")
		w := newWorker(t, url, "mode="+both, "timestamp.granularity=micros_long")
		s := w.open()
		for i, at := range times {
			if _, err := db.Exec(fmt.Sprintf("INSERT INTO t VALUES (%d, %s)", 100-i, at)); err != nil {
				t.Fatal(err)
			}
			b, err := w.step(s)
			if err != nil || len(b.Records) != 1 {
				t.Fatalf("%s %s: %d records, %v", declared, at, len(b.Records), err)
			}
			if value, _ := b.Records[0].Value.Field("at"); declared == "DATETIME" && value.Data != s.scans[0].pos.time.UnixMicro() {
				t.Errorf("%s is %v in the record (%v), and %v in the offset", at, value.Data, b.Records[0].Failed, s.scans[0].pos.time)
			}
		}
		if _, err := db.Exec("INSERT INTO t VALUES (1, 'yesterday')"); err != nil {
			t.Fatal(err)
		}
		if w.want(w.open(), ""); !strings.Contains(w.note, "neither ISO 8601") {
			t.Errorf("the note is %q", w.note)
		}
	}
}

func TestNonexistentLocalTimes(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, at DATETIME NOT NULL)")
	w := newWorker(t, url, "mode=timestamp", "db.timezone=America/New_York")
	// The third time does not exist in that zone, because of daylight saving time.
	for i, at := range []string{"0001-01-01 00:00:00", "2024-03-10 01:45:00", "2024-03-10 02:30:00", "2024-03-10 03:10:00"} {
		if _, err := db.Exec("INSERT INTO t VALUES (?, ?)", i, at); err != nil {
			t.Fatal(err)
		}
		w.want(w.open(), fmt.Sprint(i))
	}
}

func TestUnreadableValuesFailTheirRecords(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (id INT NOT NULL, body TEXT)",
		"INSERT INTO t VALUES (1, 'a'), (1.5, 'b'), (2, x'ff'), (3, 'c'), ('four', 'd')")
	w := newWorker(t, url, "mode=incrementing", "incrementing.column.name=id", "batch.max.rows=1")
	w.want(w.open(), "1 failed failed 3")
	if got := connecttext.Print(plugin.Value{Data: asText([]decode.Field{{}}, []any{[]byte{0xff}})}); !strings.Contains(got, `\xff`) {
		t.Errorf("the dead letter has %s", got)
	}
}

func TestTableThatEndsBeforeItsOffset(t *testing.T) {
	t.Parallel()
	const create = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, at DATETIME NOT NULL DEFAULT '2026-01-01');"
	const insert = "INSERT INTO t DEFAULT VALUES;"
	db, url := newTestDB(t, create, insert, insert, insert)
	run := func(statements string) {
		if _, err := db.Exec(statements); err != nil {
			t.Fatal(err)
		}
	}
	w := newWorker(t, url, "mode=incrementing", missedKey+"="+reportOnly)
	s := w.open()
	w.want(s, "1 2 3")

	run("DELETE FROM t WHERE id > 1")
	if w.want(s, ""); !strings.Contains(w.note, "ends before its offset 3") {
		t.Errorf("after a delete, the note is %q", w.note)
	}
	run(insert)
	if w.want(s, "4"); w.note != "" {
		t.Errorf("after a new row, the note is %q", w.note)
	}
	run("DELETE FROM t")
	w.want(s, "")
	run("INSERT INTO t (id) VALUES (2), (5)")
	if w.want(s, "5"); !strings.Contains(w.note, "which are not sent") {
		t.Errorf("after a row below the offset, the note is %q", w.note)
	}

	run("DROP TABLE t;" + create + insert)
	if _, err := w.step(s); err != nil {
		t.Fatal(err)
	}
	if _, err := w.step(s); err == nil || !strings.Contains(err.Error(), "re-created") {
		t.Fatalf("got %v", err)
	}
	run(strings.Repeat(insert, 5))
	if _, err := w.tryOpen(); err == nil || !strings.Contains(err.Error(), "delete it to send all") {
		t.Fatalf("the table has grown past the offset, and the error is %v", err)
	}
	clear(w.offsets)
	w.want(w.open(), "1 2 3 4 5 6")

	timed := newWorker(t, url, "mode=timestamp")
	timed.want(timed.open(), "1 2 3 4 5 6")
	run("UPDATE t SET at = '2025-01-01'")
	if timed.want(timed.open(), ""); !strings.Contains(timed.note, "older than its offset") {
		t.Errorf("the note is %q", timed.note)
	}
}

// TestAdviceWorks triggers each configuration error, and then applies the fix that the error suggests.
func TestAdviceWorks(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (id INT, name TEXT, at DATETIME)", "INSERT INTO t VALUES (1, 'a', '2026-01-01')",
		"CREATE TABLE u (id INT)", "INSERT INTO u VALUES (7)")
	const table, join = "table.whitelist=t|validate.non.null=false|", "incrementing.column.name=t.id|query=SELECT "
	for _, c := range []struct{ config, advice, fix string }{
		{table, "no auto-increment column", "incrementing.column.mapping=u:x,t:id"},
		{table + "incrementing.column.name=x", "has no column x", "incrementing.column.name=ID"},
		{table + "incrementing.column.name=name", "use mode=timestamp", "mode=timestamp"},
		{"table.whitelist=t|incrementing.column.name=id", "validate.non.null=false", "validate.non.null=false"},
		{
			table + "mode=timestamp|timestamp.column.name=|timestamp.columns.mapping=u:[a]", "add it there",
			"timestamp.columns.mapping=u:[a],t:[at|id]",
		},
		{table + "incrementing.column.name=id|query.suffix=WHERE id = 1", "check query.suffix", "query.suffix=LIMIT 9"},
		{join + "* FROM t LIMIT 1", "move the limit to query.suffix", "query=SELECT * FROM t WHERE id = 1;"},
		{join + "* FROM t WHERE id = ?", "without parameters", "query=SELECT * FROM t WHERE name <> '?'"},
		{join + "* FROM t, u", "another name with AS", "query=SELECT t.id, u.id AS other FROM t, u"},
		{
			"incrementing.column.name=t.id|query.masked=SELECT secret FROM t", "the database refused query.masked",
			"query.masked=SELECT id FROM t",
		},
	} {
		w := newWorker(t, url, strings.Split("mode=incrementing|"+c.config, "|")...)
		s, err := w.tryOpen()
		if err == nil {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			_, err = s.Read(ctx)
			cancel()
		}
		if err == nil || !strings.Contains(err.Error(), c.advice) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", c.config, err, c.advice)
		}
		key, value, _ := strings.Cut(c.fix, "=")
		w.values[key] = value
		w.want(w.open(), "1")
	}
}

func TestInterruptedRead(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t (n INT, at DATETIME NOT NULL)",
		"INSERT INTO t VALUES (1, '2026-01-01'), (2, '2026-01-02'), (3, '2026-01-03')")
	w := newWorker(t, url, "mode=timestamp", "batch.max.rows=1")
	s := w.open()
	ctx, cancel := context.WithCancel(t.Context())
	if b, err := s.Read(ctx); err != nil || len(b.Records) != 1 {
		t.Fatal(b, err)
	}
	cancel()
	w.want(s, "2 3")
}

func TestLongBulkPassCommits(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE t AS SELECT value FROM json_each('[1,2,3,4,5,6,7]')")
	w := newWorker(t, url, "mode=bulk", "batch.max.rows=1")
	s := w.open()
	if b, err := w.step(s); err != nil || !b.More {
		t.Fatal(b, err)
	}
	s.scans[0].pass.started = time.Now().Add(-2 * bulkTransaction)
	if b, err := w.step(s); err != nil || b.More || len(b.Records) != 1 || !strings.Contains(w.note, "a stop repeats") {
		t.Fatal(b, err, w.note)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for s.scans[0].pass != nil {
		b, err := s.Read(interrupted)
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := b.Records[len(b.Records)-1].Value.Field("value"); s.scans[0].pass == nil && fmt.Sprint(v.Data) != "7" {
			t.Errorf("the pass ends at %v", v.Data)
		}
	}
}

func TestSelectTables(t *testing.T) {
	t.Parallel()
	_, url := newTestDB(t, "CREATE TABLE orders (id INT)", "CREATE TABLE orders_old (id INT)", "CREATE VIEW totals AS SELECT 1")
	for config, want := range map[string]string{
		"table.include.list=ord.*|table.exclude.list=.*_old": "[orders]",
		"table.include.list=ord.*|table.whitelist=orders":    "[orders]",
		"table.whitelist=orders,totals":                      "[orders] totals is a VIEW; add that to table.types",
		"table.whitelist=order":                              "[] Its user sees orders (TABLE), orders_old (TABLE), totals (VIEW)",
		"table.whitelist=(?!x).*":                            "[] RE2",
		"table.types=SYNONYM":                                "[] no table matches table.types",
		"transaction.isolation.mode=SQL_SERVER_SNAPSHOT":     "[orders orders_old] no such level",
	} {
		w := newWorker(t, url, strings.Split("mode=bulk|"+config, "|")...)
		tables, _, err := selectTables(t.Context(), w.connect(), w.config())
		names, warning, _ := strings.Cut(want, "]")
		problems := fmt.Sprint(check(t.Context(), w.config()))
		if err != nil || fmt.Sprint(tables) != names+"]" || !strings.Contains(problems, strings.TrimSpace(warning)) || warning == "" &&
			problems != "[]" {
			t.Errorf("%s: %v, %s, %v", config, tables, problems, err)
		}
	}
	if validateExclusions("(?!keep).*") == "" || validateExclusions(`a.*,"b("`) != "" ||
		validateMapping("t") == "" || validateMapping("(:a") == "" {
		t.Error("an invalid expression is accepted, or a valid name is rejected")
	}
	for text, want := range map[string]bool{"my_app": false, "my_app%": true, `my\_%`: false, "%": true, "my.%": false} {
		if like(text)("my1app") != want {
			t.Errorf("my1app LIKE %s is not %v", text, want)
		}
	}
}

func (w *worker) connect() *conn {
	db, err := open(w.t.Context(), w.config())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestJavaKeysAreDeclared(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/keys.json")
	var products map[string][]string
	if err != nil || json.Unmarshal(text, &products) != nil || len(products) == 0 {
		t.Fatalf("no list of keys: %v", err)
	}
	for product, names := range products {
		for _, name := range names {
			if !slices.ContainsFunc(keys(), func(k plugin.Key) bool { return k.Name == name || slices.Contains(k.Aliases, name) }) {
				t.Errorf("%s of %s is not declared", name, product)
			}
		}
	}
}
