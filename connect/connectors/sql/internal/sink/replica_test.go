package sink

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
)

const family = `CREATE TABLE db_p (id INTEGER PRIMARY KEY, v TEXT);
	CREATE TABLE db_c (id INTEGER PRIMARY KEY, v INTEGER REFERENCES db_p ON UPDATE CASCADE ON DELETE CASCADE)`

func TestChildBeforeItsParent(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{"": "stops", "errors.tolerance=all": "fails", sinkkeys.Replica + "=true": "db_c(id,v): 1 7"} {
		l, e := newChangeLog(), newEventSink(t, family)
		e.resume(l, setting)
		err := e.Write(t.Context(), []*plugin.Record{l.add("c", 0, "c", 1, "7")})
		got := e.dump()
		if err != nil && strings.Contains(err.Error(), sinkkeys.Replica+"=true") {
			got = map[bool]string{true: "stops", false: "fails"}[plugin.BadRecords(err) == nil]
		}
		if got != want {
			t.Errorf("%s: got %s and %v, want %s", setting, got, err, want)
		}
	}
}

func TestChangedKeyKeepsItsChildren(t *testing.T) {
	t.Parallel()
	for _, createFirst := range []bool{false, true} {
		l, e := newChangeLog(), newEventSink(t, family)
		e.resume(l, sinkkeys.Replica+"=false")
		e.mustWrite(l.add("p", 0, "c", 1, "x"), l.add("c", 0, "c", 5, "1"))
		first, second := l.add("p", 0, "d", 1, "x"), l.add("p", 1, "c", 7, "x")
		first.Headers = []plugin.Header{{Name: "__debezium.newkey", Value: connecttext.Infer(convert.Text(second.Key))}}
		second.Headers = []plugin.Header{{Name: "__debezium.oldkey", Value: connecttext.Infer(convert.Text(first.Key))}}
		if createFirst {
			first, second = second, first
		}
		if e.mustWrite(first, second); e.dump() != "db_c(id,v): 5 7 / db_p(id,v): 7 x" || e.codes() != codes.TargetTriggers {
			t.Errorf("got %s with the conditions %q", e.dump(), e.codes())
		}
	}
}

func TestTriggerIsReportedWhileItExists(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, family)
	e.resume(l, sinkkeys.Replica+"=true")
	for _, step := range [][2]string{
		{"", ""}, {"CREATE TRIGGER stamp AFTER UPDATE ON db_p BEGIN SELECT 1; END", codes.TargetTriggers}, {"DROP TRIGGER stamp", ""},
	} {
		if _, err := e.db.Exec(step[0]); err != nil {
			t.Fatal(err)
		}
		if e.mustWrite(l.add("p", 0, "u", 1, "x")); e.codes() != step[1] {
			t.Errorf("after %q the conditions are %q", step[0], e.codes())
		}
	}
}

func TestForeignKeysAreReadAgainBeforeAChangeOfKey(t *testing.T) {
	t.Parallel()
	e, plain, moved := &dbtable.Effects{ReadAt: time.Unix(0, 0)}, &record{}, &record{movedKey: plugin.Value{Data: 1}}
	if !areCurrent(e, plain, time.Unix(11, 0)) || areCurrent(e, moved, time.Unix(11, 0)) || areCurrent(e, plain, time.Unix(3601, 0)) {
		t.Error("the effects are kept for another time")
	}
}

func TestValueThatMovesInAUniqueIndex(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{"": "", "errors.tolerance=all": codes.ChangesSkipped} {
		l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT UNIQUE); INSERT INTO db_a VALUES (1, 'x')")
		e.resume(l, setting)
		err := e.Write(t.Context(), []*plugin.Record{l.add("a", 0, "c", 2, "x")})
		if err == nil || !strings.Contains(err.Error(), "Drop that index") || (plugin.BadRecords(err) != nil) != (want != "") || e.codes() != want {
			t.Errorf("%s: got %v and the conditions %q", setting, err, e.codes())
		}
	}
}

func TestTriggerIsNoticedBetweenWrites(t *testing.T) {
	t.Parallel()
	l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT)")
	e.resume(l)
	e.mustWrite(l.add("a", 0, "c", 1, "x"))
	for _, step := range [][2]string{{"CREATE TRIGGER stamp AFTER UPDATE ON db_a BEGIN SELECT 1; END", codes.TargetTriggers}, {"DROP TRIGGER stamp", ""}} {
		if _, err := e.db.Exec(step[0]); err != nil {
			t.Fatal(err)
		}
		if e.tick(); e.codes() != step[1] {
			t.Errorf("after %s: got the conditions %q", step[0], e.codes())
		}
		e.resume(l)
	}
}

func TestChangedKeyKeepsTheColumnsOfTheCopy(t *testing.T) {
	t.Parallel()
	for columns, want := range map[string]string{
		"own TEXT":                              "db_a(id,v,own): 7 y mine",
		"own TEXT, CHECK (id <> 7 OR v <> 'x')": "db_a(id,v,own): 7 y -",
	} {
		l, e := newChangeLog(), newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v TEXT, "+columns+"); INSERT INTO db_a VALUES (1, 'x', 'mine')")
		left, arrived := l.add("a", 0, "d", 1, "x"), l.add("a", 0, "c", 7, "y")
		left.Headers, arrived.Headers = []plugin.Header{{Name: "__debezium.newkey", Value: arrived.Key}}, []plugin.Header{{Name: "__debezium.oldkey", Value: left.Key}}
		e.resume(l, sinkkeys.Replica+"=true")
		if e.bisect([]*plugin.Record{left, arrived}); e.dump() != want {
			t.Errorf("%s: got %s", columns, e.dump())
		}
	}
}
