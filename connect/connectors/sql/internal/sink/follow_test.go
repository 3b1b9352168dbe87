package sink

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/plugin"
)

// script returns the events of one partition. Each line is an op, and fields as name=value: those of the key begin with *, a number is
// an int32, and one that ends with L an int64. A line "from NAME" changes the source table.
func script(lines ...string) (records []*plugin.Record) {
	table := "t"
	for _, line := range lines {
		op, rest, _ := strings.Cut(line, " ")
		if op == "from" {
			table = rest
			continue
		}
		var key, row []any
		for f := range strings.FieldsSeq(rest) {
			name, text, _ := strings.Cut(f, "=")
			v := plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: text}
			if digit := int64(text[0] - '0'); digit <= 9 && len(text) <= 2 {
				v.Schema.Kind, v.Data = map[bool]plugin.Kind{true: plugin.Int64, false: plugin.Int32}[len(text) == 2], digit
			}
			name, isKey := strings.CutPrefix(name, "*")
			if row = append(row, name, v); isKey {
				key = append(key, name, v)
			}
		}
		part := map[bool]string{true: "before", false: "after"}[op == "d"]
		r := &plugin.Record{Topic: "db.t", Offset: int64(len(records)), Key: structOf("x.Key", key...)}
		if r.Origin.SourceTopic = r.Topic; op != "tombstone" {
			r.Value = structOf("x.Envelope", "op", op, part, structOf("x.Value", row...), "source", structOf("", "table", table))
		}
		records = append(records, r)
	}
	return records
}

func TestCopyFollowsItsSource(t *testing.T) {
	t.Parallel()
	const created = "schema.evolution= auto.create=true"
	for name, c := range map[string]struct {
		settings    string
		lines       []string // they follow the rows (*id=1, v=a) and (*id=2, v=b)
		want, codes string
	}{
		"deletes by default":    {"delete.enabled=", []string{"d *id=1 v=a"}, "db_t(id,v): 2 b", ""},
		"truncates by default":  {"delete.enabled=", []string{"t", "c *id=3 v=c"}, "db_t(id,v): 3 c", ""},
		"archive":               {"delete.enabled=false", []string{"d *id=1 v=a", "t"}, "db_t(id,v): 1 a; 2 b", codes.RowsNotDeleted},
		"log":                   {"delete.enabled= insert.mode=insert", []string{"d *id=1 v=a"}, "db_t(id,v): 1 a; 2 b", codes.RowsNotDeleted},
		"dropped":               {"", []string{"u *id=1"}, "db_t(id,v): 1 -; 2 -", ""},
		"dropped, upgraded":     {"clear.dropped.columns=false", []string{"u *id=1", "c *id=3"}, "db_t(id,v): 1 a; 2 b; 3 -", ""},
		"dropped, own table":    {created, []string{"u *id=1"}, "db_t(id,v): 1 -; 2 -", ""},
		"renamed":               {"", []string{"c *id=3 w=c", "r *id=1 w=a", "r *id=2 w=b"}, "db_t(id,v,w): 1 - a; 2 - b; 3 - c", ""},
		"renamed, own table":    {created, []string{"r *id=1 w=a", "r *id=2 w=b"}, "db_t(id,v,w): 1 - a; 2 - b", ""},
		"renamed and back":      {"", []string{"c *id=3 w=c", "r *id=3 v=c"}, "db_t(id,v,w): 1 a -; 2 b -; 3 c -", ""},
		"renamed, no snapshot":  {"", []string{"c *id=3 w=c"}, "db_t(id,v,w): 1 a -; 2 b -; 3 - c", codes.RowsPromised},
		"retyped twice":         {"", []string{"r *id=1 v=1", "r *id=2 v=2", "r *id=1 v=007", "r *id=2 v=008"}, "db_t(id,v): 1 007; 2 008", ""},
		"wider key":             {"", []string{"c *id=1 *v=c", "d *id=1", "tombstone *id=1", "d *id=2", "r *id=1 *v=a", "r *id=1 *v=c"}, "db_t(id,v): 1 a; 1 c", ""},
		"new key in a deletion": {"", []string{"d id=1 *v=a", "u id=3 *v=b"}, "db_t(id,v): 3 b", ""},
		"renamed key":           {"", []string{"c *n=3 v=c", "d *id=1", "r *n=1 v=a"}, "db_t(id,v,n): - a 1; - c 3", ""},
		"old keys go first":     {"", []string{"d *id=1", "d *id=2", "r *n=2 v=b"}, "db_t(id,v,n): - b 2", ""},
		"larger key":            {"", []string{"u *id=1L v=c", "d *id=1", "tombstone *id=1", "d *id=2L v=b", "r *id=1L v=c"}, "db_t(id,v): 1 c", ""},
		"another source table":  {"", []string{"c *id=3 v=c w=d", "from u", "c *id=4 v=e"}, "db_t(id,v,w): 1 a -; 2 b -; 3 c d; 4 e -", "*"},
	} {
		for _, size := range []int{1, 100} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				e, settings := newEventSink(t), strings.Fields(c.settings)
				e.url += "?synchronous=off"
				for batch := range slices.Chunk(script(append([]string{"r *id=1 v=a", "r *id=2 v=b"}, c.lines...)...), size) {
					e.resume(newChangeLog(), settings...)
					e.bisect(batch)
				}
				if got := e.dump(); got != c.want || e.codes() != c.codes && c.codes != "*" {
					t.Errorf("in batches of %d: got %s with the conditions %q, want %s", size, got, e.codes(), c.want)
				}
			})
		}
	}
}

func TestFirstChangeOfALoadedTableMayHaveANewKey(t *testing.T) {
	t.Parallel()
	const loaded, owns = "id INT PRIMARY KEY, v TEXT", "stale.rows=delete"
	for name, c := range map[string]struct {
		columns, settings string
		lines             []string
		want              string // or "" if the task stops
	}{
		"and back":              {loaded, owns, []string{"c *id=2 *v=b", "u *id=1 v=c"}, "1 c; 2 b"},
		"in a deletion":         {loaded, owns, []string{"d *id=1 *v=a", "c *id=2 v=b"}, "2 b"},
		"former key follows":    {loaded, owns, []string{"c *id=2 *v=b", "d *id=1", "c *id=2 *v=c"}, "2 b; 2 c"},
		"rows of others":        {loaded, "", []string{"c *id=2 *v=b"}, ""},
		"snapshot":              {loaded, owns, []string{"r *id=2 *v=b"}, ""},
		"chosen key":            {loaded, owns + " pk.fields=v", []string{"c *id=2 *v=b"}, ""},
		"key of the table only": {"id INT, v TEXT, own INTEGER PRIMARY KEY", owns, []string{"c *id=2 v=b"}, ""},
	} {
		e := newEventSink(t, "CREATE TABLE db_t ("+c.columns+"); INSERT INTO db_t (id, v) VALUES (1, 'a')")
		var err error
		for _, r := range script(c.lines...) {
			e.resume(newChangeLog(), strings.Fields(c.settings)...)
			err = errors.Join(err, e.Write(t.Context(), []*plugin.Record{r}))
		}
		if (err != nil) != (c.want == "") || err == nil && e.dump() != "db_t(id,v): "+c.want {
			t.Errorf("%s: got %s and %v, want %q", name, e.dump(), err, c.want)
		}
	}
}

func TestOnlyTheRowsOfAMigrationArePromised(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ddl, line      string
		withoutResends bool
		want           string
	}{
		"retyped":             {line: "u *id=1 v=7", want: codes.RowsPromised},
		"added":               {line: "u *id=1 v=a w=b", want: codes.RowsPromised},
		"added in a deletion": {line: "d *id=1 v=a w=b", want: codes.RowsPromised},
		"rekeyed":             {line: "c *n=3 id=3 v=c", want: codes.RowsPromised + " " + codes.RowsPromised},
		"another source":      {line: "u *id=1 v=7", withoutResends: true, want: codes.RowsAwaited},
		"lost by the copy":    {ddl: "ALTER TABLE db_t DROP v", line: "u *id=1 v=a", want: codes.RowsAwaited},
		"lost, in a deletion": {ddl: "ALTER TABLE db_t DROP v", line: "d *id=1 v=a", want: codes.RowsAwaited},
	} {
		e, records := newEventSink(t), script("r *id=1 v=a", "r *id=2 v=b", "u *id=2 v=c", c.line)
		e.withoutResends = c.withoutResends
		e.resume(newChangeLog())
		if e.bisect(records[:3]); c.ddl != "" {
			if _, err := e.db.ExecContext(t.Context(), c.ddl); err != nil {
				t.Fatal(err)
			}
		}
		if e.bisect(records[3:]); e.codes() != c.want {
			t.Errorf("%s: got the conditions %q, want %s", name, e.codes(), c.want)
		}
	}
}

func TestRecordsFromBeforeAMigrationAreNoMigration(t *testing.T) {
	t.Parallel()
	records := script("r *id=1 v=a", "u *id=1 v=a w=b", "c *id=2 v=c w=d", "u *id=2 w=e")
	e := newEventSink(t)
	e.resume(newChangeLog())
	e.bisect(records[:3])
	if e.bisect(records[:2]); e.dump() != "db_t(id,v,w): 1 a b; 2 c d" {
		t.Errorf("after a redelivery: %s", e.dump())
	}
	e.bisect(records[3:])
	if e.bisect(records[1:2]); e.dump() != "db_t(id,v,w): 1 - b; 2 - e" {
		t.Errorf("after a late record with a dropped column: %s", e.dump())
	}
}

func TestNewSettingIsNoMigration(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"pk.fields=v", "field.exclude.list=v", "transforms=hide"} {
		e, records := newEventSink(t), script("r *id=1 v=a", "r *id=2 v=a", "u *id=2")
		e.resume(newChangeLog())
		e.mustWrite(records[:2]...)
		e.resume(newChangeLog(), setting)
		if err := e.Write(t.Context(), records[2:]); !strings.HasPrefix(e.dump(), "db_t(id,v): 1 a; 2") {
			t.Errorf("%s: got %s and %v", setting, e.dump(), err)
		}
	}
}

func TestMigrationSparesTheRowsOfAQuietSource(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored string
		others []string
		want   string
	}{
		"another topic":          {stored: `{"partitions":{"db.t":1,"db.u":1}}`, want: "1 -; 7 theirs"},
		"another connector":      {others: []string{"db.u"}, want: "1 -; 7 theirs"},
		"another with the topic": {others: []string{"db.t"}, want: "1 -; 7 -"},
	} {
		e := newEventSink(t, "CREATE TABLE db_t (id INT PRIMARY KEY, v TEXT); INSERT INTO db_t VALUES (7, 'theirs')")
		e.resume(newChangeLog(), "stale.rows=delete")
		e.state.values[`sources of "db_t"`], e.state.others = c.stored, c.others
		records := script("r *id=1 v=a", "u *id=1")
		for _, r := range records {
			r.Time = time.UnixMilli(1000)
		}
		if e.bisect(records); e.dump() != "db_t(id,v): "+c.want {
			t.Errorf("%s: got %s, want %s", name, e.dump(), c.want)
		}
	}
}

func TestTableThatCannotFollowStopsTheTask(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ column, setting string }{
		{"v TEXT", "schema.evolution=none"}, {"v TEXT", "delete.enabled=false"}, {"v TEXT CHECK (v <> '')", ""},
	} {
		e, records := newEventSink(t, "CREATE TABLE db_t (id INT PRIMARY KEY, "+c.column+")"), script("r *id=1 v=a", "c id=2 *v=b")
		e.resume(newChangeLog(), c.setting)
		e.mustWrite(records[0])
		failure, ok := errors.AsType[*plugin.TaskError](e.Write(t.Context(), records[1:]))
		if !ok || failure.Repair != plugin.Rebuild || failure.Table != "db_t" || failure.Topic != "db.t" || e.dump() != "db_t(id,v): 1 a" {
			t.Errorf("%+v: got %+v and the rows %s", c, failure, e.dump())
		}
	}
}

func TestTriggersAndCascadesNeedADecision(t *testing.T) {
	t.Parallel()
	const table = "CREATE TABLE db_t (id INT PRIMARY KEY, v TEXT);"
	for _, ddl := range []string{
		"CREATE TRIGGER stamp AFTER UPDATE ON db_t BEGIN SELECT 1; END", "CREATE TABLE c (id REFERENCES db_t ON DELETE CASCADE)",
	} {
		for _, setting := range []string{"", "true", "false"} {
			e := newEventSink(t, table+ddl).start("write.as.replica=" + setting)
			failure, stops := errors.AsType[*plugin.TaskError](e.Write(t.Context(), script("c *id=1 v=a")))
			if stops != (setting == "") || stops != (e.dump() == "") || stops && failure.Code != codes.TargetTriggers {
				t.Errorf("%s, %q: got %v and the rows %s", ddl, setting, failure, e.dump())
			}
		}
	}
}

func TestLossOfAValueFailsItsRecord(t *testing.T) {
	t.Parallel()
	for value, rounded := range map[string]string{`"n":"007"`: "1 7 -", `"f":"0.12345678901234567890123"`: "1 - 0.123456789012346"} {
		e := newEventSink(t, "CREATE TABLE t (id PRIMARY KEY, n INTEGER, f REAL)")
		records := []*plugin.Record{schemaless(t, `{"id":1}`, "{"+value+"}")}
		err := e.start("table.name.format=t").Write(t.Context(), records)
		if plugin.BadRecords(err)[0] == nil || !strings.Contains(err.Error(), "round.values=true") {
			t.Errorf("%s: got %v", value, err)
		}
		if e.start("table.name.format=t", "round.values=true").mustWrite(records...); !strings.HasPrefix(e.dump(), "t(id,n,f): "+rounded[:len(rounded)-1]) || e.note == "" {
			t.Errorf("%s: got %s and the note %q", value, e.dump(), e.note)
		}
	}
}

func TestExactValuesArePreferred(t *testing.T) {
	t.Parallel()
	typed := func(kind plugin.Kind, name string, data any) plugin.Value {
		return plugin.Value{Schema: &plugin.Schema{Kind: kind, Name: name, Optional: true}, Data: data}
	}
	for _, c := range []struct {
		field       plugin.Value
		exact, want string
		noted       bool
	}{
		{typed(plugin.Int32, "io.debezium.time.Date", nil), "0000-00-00", "0000-00-00", false},
		{typed(plugin.Int64, "io.debezium.time.Timestamp", int64(1)), "1970-01-01T00:00:00.001234Z", "1970-01-01 00:00:00.001234", false},
		{typed(plugin.Bool, "", true), "5", "5", false},
		{typed(plugin.Int64, "io.debezium.time.MicroDuration", int64(9)), "P1M", "9", true},
	} {
		e := newEventSink(t).start("table.name.format=t", "db.timezone=Europe/Vienna")
		r := &plugin.Record{Topic: eventTopic, Key: structOf("", "id", "1"), Value: structOf("x.Value", "v", c.field)}
		r.SetExact(map[string]string{"v": c.exact}, nil)
		if e.mustWrite(r); e.dump() != "t(id,v): 1 "+c.want || (e.note != "") != c.noted {
			t.Errorf("%s: got %s and the note %q", c.exact, e.dump(), e.note)
		}
	}
}

func TestMigrationDiscardsOnlyWhatWillComeAgain(t *testing.T) {
	t.Parallel()
	const own, filled = "", "CREATE TABLE db_t (id INT PRIMARY KEY, v TEXT); INSERT INTO db_t VALUES (7, 'theirs')"
	const before = "db_t(id,v): 1 a; 2 a"
	for name, c := range map[string]struct {
		ddl, setting, line, want string
		resends, stops           bool
	}{
		"new key column":            {ddl: own, line: "c *n=3 v=c", want: "db_t(id,v,n): 1 a -; 2 a -", stops: true},
		"key that two rows share":   {ddl: own, line: "c id=3 *v=c", want: before, stops: true},
		"key that all rows have":    {ddl: own, line: "c *id=3 *v=c", want: before + "; 3 c"},
		"rows will come":            {ddl: own, line: "c id=3 *v=c", want: "db_t(id,v): 3 c", resends: true},
		"found rows, new key":       {ddl: filled, line: "c id=3 *v=c", want: before + "; 7 theirs", resends: true, stops: true},
		"found rows, dropped":       {ddl: filled, line: "u *id=1", want: "db_t(id,v): 1 -; 2 a; 7 theirs", resends: true},
		"found rows, said to be it": {ddl: filled, setting: "stale.rows=delete", line: "u *id=1", want: "db_t(id,v): 1 -; 2 -; 7 -"},
		"dropped, not narrowed":     {ddl: own, setting: "narrow.columns=false", line: "u *id=1", want: "db_t(id,v): 1 -; 2 -", resends: true},
		"lost, not narrowed":        {ddl: own, setting: "narrow.columns=false", line: "u *id=1", want: before},
		"a former topic":            {ddl: own, setting: "topics=db.t", line: "u *id=1", want: "db_t(id,v): 1 -; 2 a", resends: true},
	} {
		e, records := newEventSink(t, c.ddl), script("r *id=1 v=a", "r *id=2 v=a", c.line)
		e.withoutResends = !c.resends
		e.resume(newChangeLog(), c.setting)
		if e.mustWrite(records[:2]...); name == "a former topic" {
			e.state.values[`sources of "db_t"`] = `{"partitions":{"db.u":1}}`
		}
		failure, stops := errors.AsType[*plugin.TaskError](e.Write(t.Context(), records[2:]))
		if e.dump() != c.want || stops != c.stops || stops && failure.Code != codes.TableDiffers {
			t.Errorf("%s: got %s and %v, want %s", name, e.dump(), failure, c.want)
		}
	}
}

// The sink has no history then. It discards nothing, and stops if the record does not fit.
func TestMigrationInTheFirstRecordAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"c *n=3 v=c": "", "d id=1 *v=5": "", "u *id=1 v=abc": "1 abc; 2 6", "u *id=1": "1 5; 2 6", "c *id=3 v=7 w=a": "1 5 -; 2 6 -; 3 7 a",
	} {
		e := newEventSink(t, "CREATE TABLE db_t (id INT PRIMARY KEY, v TEXT); INSERT INTO db_t VALUES (1, '5'), (2, '6')")
		e.resume(newChangeLog())
		e.state.topics = []string{"db.t"}
		failure, stops := errors.AsType[*plugin.TaskError](e.Write(t.Context(), script(line)))
		if _, rows, _ := strings.Cut(e.dump(), ": "); rows != cmp.Or(want, "1 5; 2 6") || stops != (want == "") || stops && failure.Code != codes.TableDiffers {
			t.Errorf("%s: got %s and %v", line, rows, failure)
		}
	}
}

// A compacted topic may begin with many deletions. Each query allocates, so the allocations show whether they cost any.
func TestDeletionsLookForAMissingTableOncePerBatch(t *testing.T) {
	deletions := slices.Repeat([]string{"d *id=1 v=a", "tombstone *id=1"}, 200)
	e, records := newEventSink(t).start(), script(deletions...)
	if n := testing.AllocsPerRun(1, func() { e.mustWrite(records...) }) / float64(len(records)); n > 60 {
		t.Errorf("a deletion takes %.0f allocations", n)
	}
	if e.mustWrite(script("d *id=1 v=a", "c *id=1 v=a", "c *id=2 v=b", "d *id=1 v=a")...); e.dump() != "db_t(id,v): 2 b" {
		t.Errorf("after the table was created within a batch: %s", e.dump())
	}
}
