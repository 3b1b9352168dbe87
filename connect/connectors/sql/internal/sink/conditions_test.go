package sink

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
)

func TestConditionsAboutRowsLastAsLongAsTheRows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ record, want, remedy string }{
		{`{"id":2,"added":1}`, codes.RowsAwaited, "DROP TABLE t"},
		{`{"op":"t","source":{"table":"t"}}`, codes.RowsNotDeleted, "DELETE FROM t"},
	} {
		e := newEventSink(t)
		restart := func() { e.resume(newChangeLog(), "table.name.format=t", "truncate.enabled=false") }
		restart()
		e.mustWrite(schemaless(t, `{"id":1}`, `{"id":1}`))
		e.mustWrite(schemaless(t, `{"id":2}`, c.record))
		if restart(); e.codes() != c.want {
			t.Errorf("after a restart the conditions are %q, want %q", e.codes(), c.want)
		}
		if _, err := e.db.Exec(c.remedy); err != nil {
			t.Fatal(err)
		}
		if restart(); e.codes() != "" {
			t.Errorf("after %s the conditions are %q", c.remedy, e.codes())
		}
	}
}

func TestReleasedNotesBecomeConditionsOnce(t *testing.T) {
	t.Parallel()
	e, l := newEventSink(t, "CREATE TABLE db_a (id INTEGER PRIMARY KEY, v)", "INSERT INTO db_a VALUES (1, 1)"), newChangeLog()
	e.resume(l)
	e.state.values[notesKey] = `[{"table":{"Schema":"","Name":"db_a"},"key":{"Table":"db_a","Kind":"v has less precision"},
		"text":"column v of table db_a has less precision than the values, and rounds them; a wider type would keep them"}]`
	e.resume(l, "truncate.enabled=true")
	if all := e.conditions.All(); e.codes() != codes.ValuesRounded || all[0].Column != "v" || !strings.HasSuffix(all[0].Text, "rounds them.") {
		t.Fatalf("got %+v", all)
	}
	e.mustWrite(l.add("a", 0, "t", 0, ""), l.add("a", 0, "c", 2, "x"))
	if e.resume(l); e.codes() != codes.RowsUncertain { // the topic is not named after the source table
		t.Errorf("after a truncation the conditions are %q", e.codes())
	}
}

func TestNewTableHasNoNotes(t *testing.T) {
	t.Parallel()
	e := newEventSink(t).start("table.name.format=t", "exactly.once=false")
	e.mustWrite(schemaless(t, `{"id":1}`, `{"id":1}`))
	e.mustWrite(schemaless(t, `{"id":2}`, `{"id":2,"added":1}`))
	if _, err := e.db.Exec("DROP TABLE t"); err != nil || e.note == "" {
		t.Fatal(err, e.note)
	}
	if e.mustWrite(schemaless(t, `{"id":2}`, `{"id":2,"added":1}`)); e.note != "" {
		t.Errorf("the note is %q", e.note)
	}
}
