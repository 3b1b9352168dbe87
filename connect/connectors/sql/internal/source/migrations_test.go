package source

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

func TestMigrationsOfRowsThatWereSent(t *testing.T) {
	t.Parallel()
	const (
		add      = "ALTER TABLE t ADD c INT;"
		unsent   = "t (column c was added or renamed"
		again    = "t (column a was dropped and added again)"
		newTimes = ", at = '2026-01-02 00:00:00'"
	)
	for _, c := range []struct {
		mode       string
		steps      []string // the task polls after each
		fill, note string
	}{
		{incrementing, []string{add}, "<nil>", ""},
		{incrementing, []string{"ALTER TABLE t ADD c INT DEFAULT 3"}, "3", ""},
		{incrementing, []string{"ALTER TABLE t ADD c INT DEFAULT 4; UPDATE t SET c = 3"}, "3", ""},
		{both, []string{"ALTER TABLE t ADD c INT DEFAULT 4; UPDATE t SET c = NULL"}, "<nil>", ""},
		{timestamp, []string{add + "UPDATE t SET c = id" + newTimes}, "<nil>", ""},
		{timestamp, []string{add, "UPDATE t SET c = id" + newTimes + " WHERE id = 1"}, "<nil>", ""},
		{timestamp, []string{add + "UPDATE t SET c = id", "UPDATE t SET a = a" + newTimes}, "<nil>", ""},
		{incrementing, []string{"ALTER TABLE t DROP a"}, "<nil>", ""},
		{bulk, []string{add + "UPDATE t SET c = id"}, "<nil>", ""},
		{timestamp, []string{add + "UPDATE t SET c = id"}, "<nil>", unsent},
		{timestamp, []string{add, "UPDATE t SET c = 3"}, "<nil>", unsent},
		{incrementing, []string{add + "UPDATE t SET c = 'not a number'"}, "<nil>", unsent},
		{incrementing, []string{"ALTER TABLE t RENAME a TO c"}, "<nil>", unsent},
		{incrementing, []string{"ALTER TABLE t DROP a", "ALTER TABLE t ADD a INT"}, "<nil>", again},
		{both, []string{"ALTER TABLE t DROP a; ALTER TABLE t ADD a INT"}, "<nil>", again},
	} {
		for _, stopped := range []bool{false, true} {
			db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INT, at DATETIME NOT NULL)",
				"INSERT INTO t VALUES (1, 1, '2026-01-01 00:00:00'), (2, 2, '2026-01-01 00:00:00')")
			w := newWorker(t, url, "mode="+c.mode, "table.poll.interval.ms=1", missedKey+"="+reportOnly)
			s := w.open()
			w.drain(s)
			for _, step := range append(c.steps, "INSERT INTO t (id, at) VALUES (3, '2026-01-03 00:00:00')") {
				if _, err := db.Exec(step); err != nil {
					t.Fatal(err)
				}
				if s.scans[0].describedAt = (time.Time{}); stopped {
					w.note = ""
					s = w.open()
				}
				w.drain(s)
			}
			if got := fillOf(s.scans[0].schema, "c"); got != c.fill || !strings.Contains(w.note, c.note) || c.note == "" && w.note != "" {
				t.Errorf("%s %q, stopped %v: the fill is %s, and the note %q", c.mode, c.steps, stopped, got, w.note)
			}
			if c.note == "" {
				continue
			}
			partition := fmt.Sprint(s.scans[0].partition)
			if w.offsets[partition] = nil; stopped {
				w.offsets[partition] = map[string]any{numberField: int64(0), millisField: int64(0)}
			}
			for range 2 {
				w.note = ""
				if w.drain(w.open()); w.note != "" {
					t.Errorf("%s %q: after a reset to %v: %s", c.mode, c.steps, stopped, w.note)
				}
			}
		}
	}
}

func fillOf(s *plugin.Schema, name string) string {
	var value any
	for _, f := range s.Fields {
		if f.Name == name {
			value, _ = fill.Get(f.Schema)
		}
	}
	return fmt.Sprint(value)
}

func TestNewColumnOfAQuery(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"SELECT * FROM t", "SELECT * FROM t WHERE id > 0"} {
		db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)")
		w := newWorker(t, url, "mode=incrementing", "incrementing.column.name=id", "query="+query, missedKey+"="+reportOnly)
		w.want(w.open(), "1 2")
		if _, err := db.Exec("ALTER TABLE t ADD c INT DEFAULT 3; ALTER TABLE t ADD d INT; UPDATE t SET d = id; " +
			"INSERT INTO t (id) VALUES (3)"); err != nil {
			t.Fatal(err)
		}
		s := w.open()
		if w.want(s, "3"); fillOf(s.scans[0].schema, "c") != "3" || !strings.Contains(w.note, "query (column d ") {
			t.Errorf("%s: the fill is %s, and the note %q", query, fillOf(s.scans[0].schema, "c"), w.note)
		}
	}
}

func TestStoredValuesKeepTheirType(t *testing.T) {
	t.Parallel()
	for _, v := range []any{
		nil, "null", "a \xff",
		[]byte{0xff, 0},
		int64(-1), uint64(math.MaxUint64), float32(0.1), math.Inf(1), true,
		time.Date(12000, 1, 2, 3, 4, 5, 6000, time.UTC),
	} {
		if got := decodeValue(encodeValue(v)); !reflect.DeepEqual(got, v) {
			t.Errorf("%#v became %#v", v, got)
		}
	}
	if got := decodeValue("int64 x"); got != nil {
		t.Errorf("damaged text became %v", got)
	}
}

func TestNoteEndsWithTheBackfill(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INT, at DATETIME NOT NULL)",
		"INSERT INTO t VALUES (1, 1, '2026-01-01 00:00:00'), (2, 2, '2026-01-01 00:00:00')")
	w := newWorker(t, url, "mode=timestamp", missedKey+"="+reportOnly)
	s := w.open()
	w.drain(s)
	for i, step := range []string{"ALTER TABLE t RENAME a TO c", "UPDATE t SET at = '2026-01-02 00:00:00'"} {
		if _, err := db.Exec(step); err != nil {
			t.Fatal(err)
		}
		if w.drain(s); (w.note == "") != (i == 1) {
			t.Errorf("after %s, the note is %q", step, w.note)
		}
	}
}

func TestOnlyTheFewestColumnsHaveMoved(t *testing.T) {
	t.Parallel()
	for order, want := range map[string]string{"a b c d": "", "a d b c": "d", "a c d b": "b", "a b d c": "c"} {
		var now []database.Column
		for name := range strings.FieldsSeq(order) {
			now = append(now, database.Column{Name: name})
		}
		got := ""
		for _, c := range reconcile([]sentColumn{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}, now, nil) {
			if c.moved {
				got += c.Name
			}
		}
		if got != want {
			t.Errorf("%s: %q has moved, want %q", order, got, want)
		}
	}
}
