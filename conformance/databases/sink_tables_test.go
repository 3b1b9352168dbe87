package databases

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// plainJSON returns records of topic t whose values are JSON without a schema.
func plainJSON(t *testing.T, texts ...string) []*plugin.Record {
	t.Helper()
	var records []*plugin.Record
	for _, format := range convert.Formats() {
		if !strings.HasSuffix(format.Class, ".JsonConverter") {
			continue
		}
		c, err := format.New(plugin.NewConfig(format.Keys, map[string]string{"schemas.enable": "false"}), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		for i, text := range texts {
			v, err := c.Decode("t", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			records = append(records, &plugin.Record{Topic: "t", Offset: int64(i), Value: v})
		}
	}
	return records
}

// loggingSink returns a sink and its log output.
func (d *database) loggingSink(values map[string]string) (*sink, *bytes.Buffer) {
	d.t.Helper()
	task, err := d.task(sql.Sink(), values)
	if err != nil {
		d.t.Fatal(err)
	}
	var log bytes.Buffer
	task.Log = slog.New(slog.NewTextHandler(&log, nil))
	task.Conditions = &conditiontest.Set{Types: sql.Sink().Conditions, Log: task.Log}
	s, err := sql.Sink().Sink(d.t.Context(), task)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = s.Close() })
	return &sink{d: d, sink: s}, &log
}

// wantRecordError checks that a record fails with an error that contains text.
func (s *sink) wantRecordError(record, text string) {
	s.d.t.Helper()
	if err := s.write(plainJSON(s.d.t, record)...); plugin.BadRecords(err) == nil || !strings.Contains(err.Error(), text) {
		s.d.t.Errorf("%.200s: %.400v, want a failed record with %q", record, err, text)
	}
}

// wantSystemError checks that a record stops the task with an error that contains text.
func (s *sink) wantSystemError(record, text string) {
	s.d.t.Helper()
	if err := s.write(plainJSON(s.d.t, record)...); err == nil || plugin.BadRecords(err) != nil || !strings.Contains(err.Error(), text) {
		s.d.t.Errorf("%.200s: %.400v, want a system error with %q", record, err, text)
	}
}

func (s *sink) mustWriteJSON(records ...string) {
	s.d.t.Helper()
	s.mustWrite(plainJSON(s.d.t, records...)...)
}

func upserts(more ...string) map[string]string {
	config := map[string]string{"insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id"}
	for i := 0; i < len(more); i += 2 {
		config[more[i]] = more[i+1]
	}
	return config
}

func TestTablesForPlainJSON(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		for _, evolve := range []string{"true", "false"} {
			s := db.sink(upserts("auto.create", "true", "auto.evolve", evolve, "delete.enabled", "true", "pk.mode", "record_key"))
			records := plainJSON(t, "null", `{"n": 100, "note": null, "doc": {"a": []}}`, `{"n": 104.99, "note": "x", "doc": []}`,
				`{"n": 9007199254740993, "note": null}`, `{"n": 12345678901.12345678}`)
			for i, r := range records {
				r.Key = plugin.Value{Data: fmt.Sprint(i)}
			}
			s.mustWrite(records...)
			var got []string
			for _, row := range db.rows("SELECT n FROM t ORDER BY id") {
				got = append(got, rational(strings.TrimPrefix(row, "n=")).FloatString(8))
			}
			equal(t, got, "100.00000000", "104.99000000", "9007199254740993.00000000", "12345678901.12345678")
			equal(t, db.rows("SELECT note, doc FROM t WHERE id = '2'"), "note=x doc=[]")
			db.run("DROP TABLE t", "DELETE FROM weir_offsets")
		}
	})
}

// TestOldTablesAreNotAltered writes to a table of the form that earlier versions created for plain JSON.
func TestOldTablesAreNotAltered(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (n bigint, f double precision)")
		s, log := db.loggingSink(map[string]string{"auto.create": "true", "auto.evolve": "true", "round.values": "true"})
		s.mustWriteJSON(`{"n": 100, "f": 9007199254740993}`, `{"n": 1.0, "f": 9007199254740995}`)
		s.wantRecordError(`{"n": 104.99}`, "would round 104.99")
		for text, want := range map[string]int{"and rounds them": 1, "ALTER TABLE": 0} {
			if got := strings.Count(log.String(), text); got != want {
				t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, log)
			}
		}
		db.alterType("decimal(9,2)")
		s.mustWriteJSON(`{"n": 104.99}`)
		equal(t, db.rows("SELECT n FROM t ORDER BY n"), "n=1.00", "n=100.00", "n=104.99")
	})
}

// alterType changes the type of the column n of the table t.
func (d *database) alterType(to string) {
	d.t.Helper()
	switch d.kind {
	case "postgresql":
		d.run("ALTER TABLE t ALTER n TYPE " + to)
	case "mariadb":
		d.run("ALTER TABLE t MODIFY n " + to)
	default:
		d.run("ALTER TABLE t DROP n", "ALTER TABLE t ADD n "+to)
	}
}

func TestTableChangesWhileTheSinkRuns(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		wide, long := map[bool]string{false: "decimal(30,10)", true: "text"}[db.kind == "sqlite"], `{"n": 12345678901.12345678}`
		db.run("CREATE TABLE t (id int, n " + wide + ")")
		s := db.sink(nil)
		s.mustWriteJSON(`{"n": 1}`)
		db.alterType("bigint")
		s.wantRecordError(long, "would round")
		db.alterType(wide)
		s.mustWriteJSON(long)
		db.run("DROP TABLE t", "CREATE TABLE t (id int, n bigint)")
		s.wantRecordError(long, "would round")
		s.wantSystemError(`{"more": 1}`, "has no column more; add it")
		db.run("ALTER TABLE t ADD more int")
		s.mustWriteJSON(`{"more": 1}`)
		equal(t, db.rows("SELECT n, more FROM t"), "n=<nil> more=1")
		db.run("DROP TABLE t")
		s.wantSystemError(long, "auto.create=true")
		next := s.next
		s = db.sink(map[string]string{"auto.create": "true"})
		s.next = next
		s.mustWriteJSON(long)
		db.run("DROP TABLE t")
		s.mustWriteJSON(`{"s": "again"}`)
		equal(t, db.rows("SELECT * FROM t"), "s=again")
	})
}

// TestTableWithoutTransactionsChanges requires the check to precede the write, because the write cannot be rolled back.
func TestTableWithoutTransactionsChanges(t *testing.T) {
	t.Parallel()
	db := open(t, "mariadb")
	db.run("CREATE TABLE t (n decimal(9,2)) ENGINE=MyISAM")
	s := db.sink(map[string]string{"exactly.once": "false"})
	s.deliver(plainJSON(t, `{"n": 1}`)...)
	db.alterType("int")
	s.deliver(plainJSON(t, `{"n": 2.75}`, `{"n": 4}`)...)
	equal(t, db.rows("SELECT * FROM t"), "n=1", "n=4")
}

func TestGeneratedColumnsOfASink(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		id := map[string]string{"postgresql": "int GENERATED ALWAYS AS IDENTITY", "mariadb": "int AUTO_INCREMENT", "sqlite": "integer"}[db.kind]
		db.run("CREATE TABLE t (id " + id + " PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) STORED)")
		s := db.sink(upserts("auto.evolve", "true"))
		s.mustWriteJSON(`{"id": 7, "n": 1, "twice": 2}`, `{"id": 8, "n": 1, "twice": 2}`, `{"id": 7, "n": 3, "twice": 6}`, `{"id": 8}`)
		db.sink(upserts("insert.mode", "update")).deliver(plainJSON(t, `{"id": 8, "n": 4, "twice": 8}`, `{"id": 7, "twice": 0}`)...)
		db.sink(nil).deliver(plainJSON(t, `{"twice": 0}`)...)
		equal(t, db.rows("SELECT n, twice FROM t WHERE id IN (7, 8) ORDER BY id"), "n=3 twice=6", "n=4 twice=8")
		equal(t, db.rows("SELECT count(*) AS c FROM t WHERE n IS NULL"), "c=1")
	})
}

// TestUpsertLeavesOtherRows upserts a new key that collides with another row in a second unique index.
func TestUpsertLeavesOtherRows(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY, name varchar(9) UNIQUE, city varchar(9))", "INSERT INTO t VALUES (1, 'ann', 'Oslo')")
		s := db.sink(upserts())
		s.wantRecordError(`{"id": 2, "name": "ann", "city": "Rome"}`, map[bool]string{true: "UNIQUE", false: "unique"}[db.kind == "sqlite"])
		s.mustWriteJSON(`{"id": 2, "name": "new", "city": "Rome"}`, `{"id": 1, "name": "old", "city": "Oslo"}`,
			`{"id": 2, "name": "ann", "city": "Rome"}`)
		equal(t, db.rows("SELECT * FROM t ORDER BY id"), "id=1 name=old city=Oslo", "id=2 name=ann city=Rome")
	})
}

func TestExistingRowsGetTheDefaultOfANewColumn(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)")
		schema, row := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int64}}}}, plugin.Struct{int64(2)}
		var same []string
		for i, s := range []plugin.Schema{
			{Kind: plugin.String, Default: `it's \'; -- é $1 ?`},
			{Kind: plugin.String, Default: ""},
			{Kind: plugin.Bytes, Default: []byte{0xff, 0, '\''}},
			{Kind: plugin.Bytes, Default: []byte{}},
			{Kind: plugin.Int64, Default: int64(-7)},
			{Kind: plugin.Float64, Default: 0.1},
			{Kind: plugin.Bool, Default: true},
			{Kind: plugin.Int64, Name: plugin.TimestampName, Default: time.UnixMilli(1772937000123).UTC()},
		} {
			name := fmt.Sprint("c", i)
			schema.Fields, row = append(schema.Fields, plugin.Field{Name: name, Schema: &s}), append(row, s.Default)
			same = append(same, fmt.Sprintf("a.%s = b.%[1]s", name))
		}
		db.sink(upserts("auto.evolve", "true")).deliver(&plugin.Record{Topic: "t", Value: plugin.Value{Schema: schema, Data: row}})
		equal(t, db.rows("SELECT a.id FROM t a, t b WHERE b.id = 2 AND "+strings.Join(same, " AND ")+" ORDER BY 1"), "id=1", "id=2")
	})
}

func TestColumnsFollowASourceThatWidensAndDropsThem(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		db.run("CREATE TABLE t (id int PRIMARY KEY, n smallint NOT NULL DEFAULT 3, f float4, gone int NOT NULL)")
		schema := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{
			{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int64}},
			{Name: "n", Schema: &plugin.Schema{Kind: plugin.Int64}},
			{Name: "f", Schema: &plugin.Schema{Kind: plugin.Float64}},
		}}
		record := &plugin.Record{Topic: "t", Value: plugin.Value{Schema: schema, Data: plugin.Struct{int64(1), int64(1) << 40, 0.1234567890123}}}
		if err := db.sink(upserts()).write(record); plugin.BadRecords(err) == nil {
			t.Fatalf("without auto.evolve: got %v, want a failed record", err)
		}
		s := db.sink(upserts("auto.evolve", "true"))
		s.wantRecordError(`{"id": 1, "n": 99999, "gone": 1}`, "range") // without a schema, the value may be a mistake
		s.wantRecordError(`{"id": 1}`, "gone")
		n := kind(plugin.Int16)
		s.deliver(&plugin.Record{Topic: "t", Value: object("id", n, int16(3), "f", kind(plugin.Float32), float32(1), "gone", n, int16(1))}, record)
		db.run("INSERT INTO t (id) VALUES (2)")
		equal(t, db.rows("SELECT id, n FROM t WHERE gone IS NULL AND (id = 2 OR f = 0.1234567890123) ORDER BY id"), "id=1 n=1099511627776", "id=2 n=3")
	})
}

// TestKeysFindTheirRow deletes by keys that a server could compare in a type other than the column's.
func TestKeysFindTheirRow(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		for column, keys := range map[string][3]any{
			"decimal(30,0)": {"100000000000000000001", "100000000000000000002", "100000000000000000003"},
			"varchar(9)":    {int64(1), int64(2), "1x"},
			"timestamp(0)":  {"2026-01-01T00:00:00.7Z", "2026-01-02T00:00:00.2Z", "2026-01-03T00:00:00Z"},
			"float4":        {0.1, 0.2, 0.3},
		} {
			db.run("DROP TABLE IF EXISTS t", "CREATE TABLE t (id "+column+" PRIMARY KEY, n int)")
			s := db.sink(upserts("pk.mode", "record_key", "delete.enabled", "true"))
			records := plainJSON(t, `{"n": 0}`, `{"n": 1}`, `{"n": 2}`, "null", "null")
			for i, r := range records {
				r.Key = plugin.Value{Data: keys[i%3]}
			}
			s.deliver(records...)
			if got := db.rows("SELECT n FROM t"); len(got) != 1 || got[0] != "n=2" {
				t.Errorf("%s: %q are left, want n=2", column, got)
			}
		}
	})
}

func TestInvalidColumnAndTableNames(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("n", 70)
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		config := map[string]string{"auto.create": "true", "auto.evolve": "true"}
		s := db.sink(config)
		s.wantRecordError(`{}`, "no fields")
		s.wantRecordError(`{"": 1}`, "ReplaceField")
		s.wantRecordError(map[bool]string{true: `{"xmin": 1}`, false: `{"a": 1, "A": 2}`}[db.kind == "postgresql"], "ReplaceField")
		s.mustWriteJSON(`{"a": "x"}`, `{"A": "y"}`)
		s.wantRecordError(`{"a": 1, "A": 2}`, "both map to column a")
		switch db.kind {
		case "postgresql":
			s.mustWriteJSON(`{"`+long+`1": "z"}`, `{"`+long+`1": "z", "a": "z"}`)
			s.wantRecordError(`{"`+long+`2": "z"}`, "ReplaceField")
			config["table.name.format"] = long + "1"
			db.sink(config).deliver(plainJSON(t, `{"a": "x"}`)...)
			db.sink(config).deliver(plainJSON(t, `{"a": "y"}`)...)
			equal(t, db.rows("SELECT a FROM "+long+" ORDER BY a"), "a=x", "a=y")
		case "mariadb":
			s.wantRecordError(`{"`+long+`": 1}`, "ReplaceField")
			s.wantRecordError(`{"b ": 1}`, "ReplaceField")
		default:
			return
		}
		config["table.name.format"] = long + "2"
		db.sink(config).wantSystemError(`{"a": "z"}`, "table.name.format")
		config["table.name.format"] = "short"
		db.sink(config).deliver(plainJSON(t, `{"a": "z"}`)...)
		equal(t, db.rows("SELECT * FROM short"), "a=z")
	})
}

// TestNoStatementsStayPrepared inspects the sink's session from a trigger.
func TestNoStatementsStayPrepared(t *testing.T) {
	t.Parallel()
	db := open(t, "postgresql")
	db.run("CREATE TABLE t (n int, statement text DEFAULT current_query(), prepared int)",
		`CREATE FUNCTION count_prepared() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			new.prepared := (SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE 'INSERT INTO "t"%'); RETURN new; END $$`,
		"CREATE TRIGGER count_prepared BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION count_prepared()")
	s := db.sink(nil)
	var records []string
	for range 5 {
		records = append(records, `{"n": 1}`)
		s.mustWriteJSON(records...)
	}
	equal(t, db.rows("SELECT count(DISTINCT statement) AS texts, max(prepared) AS prepared FROM t"), "texts=1 prepared=0")
}
