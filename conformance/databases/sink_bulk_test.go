package databases

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// bulkRows is enough rows for a bulk write.
const bulkRows = 120

// bulkRecords returns records with the ids 0, 1, 2 and so on, whose field v has the given values and then nulls.
func bulkRecords(values ...any) []*plugin.Record {
	records := make([]*plugin.Record, bulkRows)
	for i := range records {
		row := map[string]any{"id": int64(i), "v": nil}
		if i < len(values) {
			row["v"] = values[i]
		}
		records[i] = &plugin.Record{Topic: "t", Offset: int64(i), Value: plugin.Value{Data: row}}
	}
	return records
}

func (d *database) bulkSink(mode string) *sink {
	return d.sink(map[string]string{"insert.mode": mode, "pk.mode": "record_value", "pk.fields": "id", "exactly.once": "false"})
}

// wroteInBulk reports whether most rows of t share a statement.
func (d *database) wroteInBulk() bool {
	return d.rows("SELECT count(DISTINCT (xmin::text, cmin::text)) < count(*) / 2 AS bulk FROM t")[0] == "bulk=true"
}

const (
	plainTable  = "CREATE TABLE t (id int PRIMARY KEY, v int);"
	partitioned = "CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);" +
		"CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (50); CREATE TABLE high PARTITION OF t DEFAULT;"
	countRows = "CREATE FUNCTION n() RETURNS bigint STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT count(*) FROM t); END $$;"
	stampRows = countRows + `CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN UPDATE t SET v = n() WHERE id = new.id; RETURN NULL; END $$;`
	stampTrigger = "CREATE TRIGGER stamp AFTER INSERT ON %s FOR EACH ROW EXECUTE FUNCTION stamp()"
)

type bulkCase struct {
	name, ddl string
	values    []any // of the field v
	ids       []any // replace the first ids
	bulk      bool
}

func bulkCases() []bulkCase {
	one, two := int64(1), int64(2)
	typed := func(declared string, bulk bool, values ...any) bulkCase {
		return bulkCase{name: declared, ddl: "CREATE TABLE t (id int PRIMARY KEY, v " + declared + ")", values: values, bulk: bulk}
	}
	return []bulkCase{
		typed("text", true, "", "NULL", `\N`, `\.`, "\n\\.\n", "a\tb\r\n\b", `"{,}" \`, " é ", strings.Repeat(`x\`, 70_000)),
		typed("char(3)", true, "abc", "a"),
		typed("bytea", true, []byte{}, []byte("\x00\\\n\xff")),
		typed("float8", true, math.NaN(), math.Inf(-1), 1e-300, 0.1),
		typed("boolean", true, true, false),
		typed("jsonb", true, map[string]any{"a": "\"\n\\"}, "null"),
		typed("text[]", true, []any{"a\"", nil, `\`}, []any{}),
		typed("box", true, "(1,1),(0,0)"),
		typed("int4range", true, "[1,3)"),
		typed("bit(3)", true, "101"),
		typed("varbit(3)", true, "1", "1010"),
		typed("interval year", false, "1"),
		typed("int, n serial, g int GENERATED ALWAYS AS (v * 2) STORED CHECK (g <> 6)", true, one, two),
		typed("int CHECK (v <> 2)", false, one, two),
		typed("int UNIQUE", false, one, one),
		typed("int UNIQUE DEFERRABLE", false, one, two),
		typed("int REFERENCES t", false, one, nil, one),
		typed("int, seen text DEFAULT md5(query_to_xml('SELECT count(*) FROM t', true, true, '')::text)", false),
		{name: "identity", ddl: "CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int)", bulk: true},
		{name: "repeated key", ddl: plainTable, ids: []any{one, one, two, one}, values: []any{one, two, one, int64(3)}},
		{name: "equal keys", ddl: "CREATE TABLE t (id numeric PRIMARY KEY, v int)", ids: []any{"1.0", "1.00"}, values: []any{one, two}},
		{
			name: "swap", ddl: "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (0, 2); INSERT INTO t VALUES (1, 1)",
			values: []any{one, two},
		},
		{
			name: "foreign key", values: []any{one}, bulk: true,
			ddl: "CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1); CREATE TABLE t (id int PRIMARY KEY, v int REFERENCES p)",
		},
		{name: "partitions", ddl: partitioned, bulk: true},
		{name: "trigger", ddl: plainTable + stampRows + fmt.Sprintf(stampTrigger, "t")},
		{name: "trigger on a partition", ddl: partitioned + stampRows + fmt.Sprintf(stampTrigger, "high")},
		{name: "default", ddl: countRows + "CREATE TABLE t (id int PRIMARY KEY, v int, seen int DEFAULT n())"},
		{name: "check", ddl: countRows + "CREATE TABLE t (id int PRIMARY KEY, v int CHECK (n() < 118))"},
		{name: "domain", ddl: countRows + "CREATE DOMAIN d int CHECK (n() < 118); CREATE TABLE t (id d PRIMARY KEY, v int)"},
		{name: "rule", ddl: plainTable + "CREATE RULE r AS ON UPDATE TO t DO ALSO NOTIFY changed"},
		{name: "row security", ddl: plainTable + "ALTER TABLE t ENABLE ROW LEVEL SECURITY"},
	}
}

// TestBulkEqualsSingleWrites writes records as one batch and one by one into tables where one statement could differ.
func TestBulkEqualsSingleWrites(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	cases, single := bulkCases(), 1
	if !testkit.Full() {
		kept := []string{"text", "bytea", "text[]", "int UNIQUE", "repeated key", "trigger on a partition", "default"}
		cases = slices.DeleteFunc(cases, func(c bulkCase) bool { return !slices.Contains(kept, c.name) })
		single = bulkRows / 2 // too few for a bulk write: a statement for each row, without a transaction for each
	}
	for _, c := range cases {
		for _, mode := range []string{"insert", "upsert"} {
			if c.name == "rule" && mode == "upsert" { // PostgreSQL does not allow it
				continue
			}
			records := bulkRecords(c.values...)
			for i, id := range c.ids {
				records[i].Value.Data.(map[string]any)["id"] = id
			}
			outcome := func(size int) []string {
				db.run("DROP SCHEMA public CASCADE; CREATE SCHEMA public", c.ddl)
				s := db.bulkSink(mode)
				defer s.sink.Close()
				var failed []string
				for batch := range slices.Chunk(records, size) {
					for _, r := range s.deliver(batch...) {
						failed = append(failed, fmt.Sprint("failed ", r.Offset))
					}
				}
				slices.Sort(failed)
				return append(failed, db.rows("SELECT t::text FROM t ORDER BY id")...)
			}
			want, got := outcome(single), outcome(bulkRows)
			if !slices.Equal(got, want) {
				t.Errorf("%s, %s:\n got %.60q\nwant %.60q", c.name, mode, got, want)
			}
			if want := c.bulk || c.name == "repeated key" && mode == "upsert"; db.wroteInBulk() != want {
				t.Errorf("%s, %s: written in bulk is not %v", c.name, mode, want)
			}
		}
	}
}

// TestBulkNoticesANewTrigger adds a trigger between two batches of a task, and later drops it.
func TestBulkNoticesANewTrigger(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run(partitioned + stampRows)
	for _, mode := range []string{"insert", "upsert"} {
		s := db.bulkSink(mode)
		write := func() bool {
			db.run("DELETE FROM t")
			if failed := s.deliver(bulkRecords()...); len(failed) > 0 {
				t.Fatalf("%s: %d records failed", mode, len(failed))
			}
			return db.wroteInBulk()
		}
		if !write() {
			t.Errorf("%s: not written in bulk", mode)
		}
		db.run(fmt.Sprintf(stampTrigger, "high"))
		write()
		equal(t, db.rows("SELECT count(*) FROM t WHERE v = id + 1"), "count=70")
		db.run("DROP TRIGGER stamp ON high")
		for n := 0; !write(); n++ {
			if n == 50 {
				t.Fatalf("%s: bulk writes do not resume", mode)
			}
		}
	}
}

func TestBulkThroughPgBouncer(t *testing.T) {
	db := open(t, "postgresql")
	db.url = strings.Replace(db.url, "127.0.0.1:"+db.server.Port, pooler(t, db), 1)
	db.run(plainTable)
	for _, mode := range []string{"insert", "upsert"} {
		if failed := db.bulkSink(mode).deliver(bulkRecords()...); len(failed) > 0 || !db.wroteInBulk() {
			t.Errorf("%s: %d records failed, or they were not written in bulk", mode, len(failed))
		}
	}
}

// TestBulkKeepsTheOrderOfChanges mixes runs that are written in bulk with single deletions.
func TestBulkKeepsTheOrderOfChanges(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run(plainTable)
	deletion := func(id int64) []*plugin.Record { return []*plugin.Record{{Key: plugin.Value{Data: id}}} }
	run := func(values ...any) []*plugin.Record {
		records := bulkRecords(values...)
		for i, r := range records {
			r.Key.Data = int64(i)
		}
		return records
	}
	db.sink(upserts("pk.mode", "record_key", "delete.enabled", "true")).
		mustWrite(slices.Concat(run(int64(1)), deletion(1), run(int64(2)), deletion(2))...)
	equal(t, db.rows("SELECT * FROM t WHERE id < 3 ORDER BY id"), "id=0 v=2", "id=1 v=<nil>")
}

// TestBulkKeepsNullsWithoutArrayNulls uses the setting that makes PostgreSQL read NULL in an array as a string.
func TestBulkKeepsNullsWithoutArrayNulls(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("ALTER DATABASE "+db.name+" SET array_nulls = off", "CREATE TABLE t (id int PRIMARY KEY, v text)")
	if failed := db.bulkSink("upsert").deliver(bulkRecords()...); len(failed) > 0 {
		t.Fatalf("%d records failed", len(failed))
	}
	equal(t, db.rows("SELECT count(v) FROM t"), "count=0")
}

// TestSinkUnderUnusualSettings uses the settings that change the names of types and the meaning of NULL in an array.
func TestSinkUnderUnusualSettings(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("ALTER DATABASE "+db.name+" SET array_nulls = off", "ALTER DATABASE "+db.name+" SET quote_all_identifiers = on",
		"CREATE TYPE pair AS (a text, b bytea)", "CREATE TABLE t (id int PRIMARY KEY, a text[], b bytea, j jsonb, p pair)")
	records := bulkRecords()
	for i, r := range records {
		r.Value.Data = map[string]any{
			"id": int64(i), "a": []any{"NULL", nil}, "b": []byte{0}, "j": map[string]any{"k": "v"}, "p": "(x,)",
		}
	}
	for _, n := range []int{1, bulkRows} {
		db.run("DELETE FROM t")
		if err := db.bulkSink("upsert").sink.Write(t.Context(), records[:n]); err != nil {
			t.Fatalf("%d rows: %v", n, err)
		}
		equal(t, db.rows("SELECT DISTINCT a[1] AS a1, a[2] AS a2, encode(b, 'hex') AS b, j ->> 'k' AS k, (p).a FROM t"),
			"a1=NULL a2=<nil> b=00 k=v a=x")
	}
}

// TestBulkUnderSessionSettings compares bulk and single writes under settings that change how the server reads text.
func TestBulkUnderSessionSettings(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	for _, setting := range []string{
		"DateStyle = 'SQL, DMY'", "TimeZone = 'Asia/Kathmandu'", "IntervalStyle = sql_standard", "standard_conforming_strings = off",
		"backslash_quote = off", "bytea_output = escape", "extra_float_digits = -5", "xmloption = document", "client_encoding = LATIN1",
		"transform_null_equals = on",
	} {
		db.run("ALTER DATABASE " + db.name + " SET " + setting)
	}
	db.run(`CREATE TABLE t (id int PRIMARY KEY, s text, c char(3), b bytea, f float8, d date, z timestamptz, at timestamptz, local timestamp,
		i interval, x xml, m money, a text[])`)
	const at = "2024-02-03 04:05:06.000007"
	records := bulkRecords()
	for i, r := range records {
		r.Value.Data = map[string]any{
			"id": int64(i), "s": `é\'\n`, "c": "abc", "b": []byte("\x00\\\xff"), "f": math.Pi, "d": "2024-02-03", "z": "2024-02-03T04:05:06Z",
			"at": at, "local": at, "i": "-1 2:03:04", "x": "<a>é</a>", "m": "1.5", "a": []any{"NULL", nil, `\`},
		}
	}
	write := func(mode string, n int) []string {
		db.run("DELETE FROM t")
		if err := db.bulkSink(mode).sink.Write(t.Context(), records[:n]); err != nil {
			t.Fatalf("%s: %v", mode, err)
		}
		return db.rows("SELECT t::text, f = pi() AS exact FROM t WHERE id = 0")
	}
	want := write("insert", 1)
	for _, mode := range []string{"insert", "upsert"} {
		if equal(t, write(mode, bulkRows), want...); !db.wroteInBulk() {
			t.Errorf("%s: not written in bulk", mode)
		}
	}
}
