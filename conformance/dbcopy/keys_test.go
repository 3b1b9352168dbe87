package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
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

// The source gets its first key back, so only the sink sees the other one, and it indexes each former key. The user has such an index too.
func TestIndexesOfFormerKeysGo(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run("CREATE TABLE orders (tenant int NOT NULL, id int, CONSTRAINT k PRIMARY KEY (id))")
		source.run("INSERT INTO orders VALUES (1, 1)") // if it is loaded, no record shows the first key to the sink
		run := c.Run()
		says(t, c.Do("verify"), 0)
		run.Stop()
		target.run("CREATE INDEX own ON orders (id)")
		rekey, indexes := "ALTER TABLE orders DROP PRIMARY KEY, ADD PRIMARY KEY ", "SELECT name FROM pragma_index_list('orders') WHERE origin = 'c'"
		if source.IsPostgres() {
			rekey = "ALTER TABLE orders DROP CONSTRAINT k, ADD CONSTRAINT k PRIMARY KEY "
		}
		switch to {
		case postgres:
			indexes = "SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = 'orders'::regclass AND NOT indisprimary"
		case mysql:
			indexes = "SELECT index_name FROM information_schema.statistics WHERE table_schema = database() AND table_name = 'orders' AND non_unique"
		}
		source.run(rekey+"(tenant, id)", "INSERT INTO orders VALUES (1, 2)", rekey+"(id)", "INSERT INTO orders VALUES (1, 3)")
		c.Run()
		says(t, c.Do("verify"), 0)
		source.run("ALTER TABLE orders DROP tenant")
		says(t, c.Do("finish"), 0)
		target.has(indexes, "own")
	})
}
