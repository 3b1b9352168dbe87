package source

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// mirror polls until nothing is new, and applies the records to a copy by their first field.
func (w *worker) mirror(s *source, rows map[string]string) (sent int, err error) {
	s.scans[0].describedAt = time.Time{}
	for idle := 0; idle < 3 && sent < 100; idle++ {
		b, err := w.step(s)
		if err != nil {
			return sent, err
		}
		for _, r := range b.Records {
			c, _ := r.Value.Field("c")
			rows[first(r)], sent, idle = fmt.Sprint(c.Data), sent+1, 0
		}
	}
	return sent, nil
}

func TestKeyedRowsAreSentAgainAfterAMigration(t *testing.T) {
	t.Parallel()
	const add = "ALTER TABLE t ADD c INT;"
	for name, c := range map[string]struct {
		steps []string
		sent  int
	}{
		"nulls":         {[]string{add}, 4},
		"default":       {[]string{"ALTER TABLE t ADD c INT DEFAULT 3"}, 8},
		"backfill":      {[]string{add + "UPDATE t SET c = id"}, 8},
		"rename":        {[]string{"ALTER TABLE t RENAME a TO c"}, 8},
		"slow backfill": {[]string{add, "UPDATE t SET c = id WHERE id = 1", "UPDATE t SET c = id WHERE id = 2", "UPDATE t SET c = id"}, 12},
		"again":         {[]string{add + "UPDATE t SET c = id", "ALTER TABLE t DROP c", add}, 16},
	} {
		for _, mode := range []string{incrementing, timestamp, both} {
			for _, stopped := range []bool{false, true} {
				db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY, a INT, at DATETIME NOT NULL DEFAULT '2026-01-01')",
					"INSERT INTO t (id, a) VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
				w, got, total := newWorker(t, url, "mode="+mode, "key.mode=primary_key"), map[string]string{}, 0
				s := w.open()
				for _, step := range append(append([]string{"SELECT 1"}, c.steps...), "SELECT 1") {
					if _, err := db.Exec(step); err != nil {
						t.Fatal(err)
					}
					if stopped {
						s = w.open()
					}
					sent, err := w.mirror(s, got)
					if total += sent; err != nil {
						t.Fatal(name, err)
					}
				}
				var want string
				if err := db.QueryRow("SELECT 'map[' || group_concat(id || ':' || coalesce(c, '<nil>'), ' ') || ']' FROM t").Scan(&want); err != nil {
					t.Fatal(err)
				}
				if fmt.Sprint(got) != want || total > c.sent || w.note != "" {
					t.Errorf("%s, %s, stopped %v: %d records give %v, want %s; the note is %q", name, mode, stopped, total, got, want, w.note)
				}
			}
		}
	}
}

func TestRowsWithoutKeysStopTheTaskAfterABackfill(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)")
	w := newWorker(t, url, "mode=incrementing")
	w.want(w.open(), "1 2")
	if _, err := db.Exec("ALTER TABLE t ADD c INT; UPDATE t SET c = id; INSERT INTO t VALUES (3, 3)"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		sent, err := w.mirror(w.open(), map[string]string{})
		if e, _ := errors.AsType[*plugin.TaskError](err); sent > 0 || e == nil || e.Code != columnNotSent || e.Table != "t" || !strings.Contains(e.Remedy, missedKey) {
			t.Fatalf("got %d records and %v", sent, err)
		}
	}
	w.values[missedKey] = resendRows
	w.want(w.open(), "1 2 3")
	w.want(w.open(), "")
}

func TestReusedNumbersStopTheTask(t *testing.T) {
	t.Parallel()
	db, url := newTestDB(t, "CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)")
	w := newWorker(t, url, "mode=incrementing", "key.mode=primary_key")
	s := w.open()
	w.want(s, "1 2")
	var err error
	for _, step := range []string{"DELETE FROM t", "INSERT INTO t VALUES (2), (3)"} {
		if _, err := db.Exec(step); err != nil {
			t.Fatal(err)
		}
		_, err = w.mirror(s, map[string]string{})
	}
	if e, _ := errors.AsType[*plugin.TaskError](err); e == nil || e.Code != rowsSkipped {
		t.Fatalf("got %v", err)
	}
	w.values[missedKey] = resendRows
	w.want(w.open(), "2 3")
	w.want(w.open(), "")
}

// TestReloadBetweenTwoPolls replaces a table by one that has other rows at the same numbers and times.
func TestReloadBetweenTwoPolls(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{incrementing, timestamp, both} {
		for _, key := range []string{"PRIMARY KEY", "NOT NULL"} {
			load := "CREATE TABLE t (id INTEGER " + key + ", v INT, at DATETIME NOT NULL DEFAULT '2026-01-01'); INSERT INTO t (id, v) VALUES "
			db, url := newTestDB(t, load+"(1, 1), (2, 2), (3, 3)")
			run := func(statements string) {
				if _, err := db.Exec(statements); err != nil {
					t.Fatal(err)
				}
			}
			w := newWorker(t, url, "mode="+mode, "incrementing.column.name=id")
			s := w.open()
			w.want(s, "1 2 3")
			for _, harmless := range []string{"VACUUM", "UPDATE t SET v = -v", "DELETE FROM t WHERE id = 1; VACUUM", "ALTER TABLE t ADD c INT"} {
				run(harmless)
				w.want(s, "")
			}
			run("DROP TABLE t;" + load + "(1, 7), (2, 8), (3, 9), (4, 0)")
			for range 2 {
				sent := 0
				s, err := w.tryOpen()
				if err == nil {
					sent, err = w.mirror(s, map[string]string{})
				}
				if e, _ := errors.AsType[*plugin.TaskError](err); sent > 0 || e == nil || e.Code != rowsSkipped {
					t.Fatalf("%s, %s: got %d records and %v", mode, key, sent, err)
				}
			}
			w.values[missedKey] = resendRows
			w.want(w.open(), "1 2 3 4")
			w.want(w.open(), "")
		}
	}
}

// TestHorizonIsBeforeAllLaterRows checks the horizon of each minute against the wall clocks of the following hours.
func TestHorizonIsBeforeAllLaterRows(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"America/New_York": "2026-11-01T06:00:00Z", "Australia/Lord_Howe": "2026-04-04T15:00:00Z", "Europe/Vienna": "2026-03-29T01:00:00Z",
	} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		at, _ := time.Parse(time.RFC3339, change)
		for now := at.Add(-2 * time.Hour); now.Before(at.Add(2 * time.Hour)); now = now.Add(time.Minute) {
			want := wallClock(now.In(zone))
			for later := now; later.Before(at.Add(3 * time.Hour)); later = later.Add(time.Minute) {
				if wall := wallClock(later.In(zone)); wall.Before(want) {
					want = wall
				}
			}
			if got := wallClock((&scan{layout: layout{clock: zone}}).horizon(now)); !got.Equal(want) {
				t.Fatalf("%s at %v: the horizon is %v, want %v", name, now, got, want)
			}
			if instant := earliestReading(now, zone); !wallClock(instant.In(zone)).Equal(want) || instant.After(now) ||
				wallClock(instant.Add(-time.Hour).In(zone)).Equal(want) {
				t.Fatalf("%s at %v: the earliest reading of %v is %v", name, now, want, instant)
			}
		}
	}
}
