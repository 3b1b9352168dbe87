package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// An index of MySQL has 3,072 bytes. The first key fits with its declared lengths, and the UUIDs of the second leave less to its text.
func TestLongKeysFitIntoMySQL(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ columns, row string }{
		"bytes": {"a bytea, b varchar(255), c bytea, d varchar(255)", "'a', repeat('😀', 255), 'c', repeat('😀', 255)"},
		"uuids": {"a uuid, b uuid, c int, d text", "gen_random_uuid(), gen_random_uuid(), 1, repeat('😀', 255)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, mysql)
			source.run("CREATE TABLE timers ("+x.columns+", PRIMARY KEY (a, b, c, d))", "INSERT INTO timers VALUES ("+x.row+")")
			c.Run()
			says(t, c.Do("finish"), 0)
			target.has("SELECT char_length(d) FROM timers", "255")
		})
	}
}

// SQLite would take an INTEGER key for the rowid, which it numbers whatever the default.
func TestSQLiteInventsNoKey(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, postgres, nil)
	r.source.run("CREATE TABLE fixed (k int PRIMARY KEY DEFAULT 7)", "CREATE TABLE given (k bigint PRIMARY KEY)", "CREATE TABLE counted (k serial PRIMARY KEY)")
	r.converge(ddl.Cutover)
	r.takeBack()
	if obstacles := r.converge(ddl.Cutover); obstacles != "" {
		t.Fatal(obstacles)
	}
	r.target.run("INSERT INTO fixed DEFAULT VALUES", "INSERT INTO counted DEFAULT VALUES")
	r.target.has("SELECT k FROM fixed UNION ALL SELECT k FROM counted", "7,1")
	if _, err := r.target.ExecContext(t.Context(), "INSERT INTO given DEFAULT VALUES"); err == nil {
		t.Error("a row without its key was accepted")
	}
}
