package dbcopy

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
)

// An index of MySQL has 3,072 bytes. The first key fits with its declared lengths, and the UUIDs of the second leave less to its text.
func TestLongKeysFitIntoMySQL(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ columns, row, cut string }{
		"bytes": {"a bytea, b varchar(255), c bytea, d varchar(255)", "'a', repeat('😀', 255), 'c', repeat('😀', 255)", "a c"},
		"uuids": {"a uuid, b uuid, c int, d text", "gen_random_uuid(), gen_random_uuid(), 1, repeat('😀', 255)", "d"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, mysql)
			source.run("CREATE TABLE timers ("+x.columns+", PRIMARY KEY (a, b, c, d))", "INSERT INTO timers VALUES ("+x.row+")")
			c.Run()
			var cut []string
			for column := range strings.FieldsSeq(x.cut) {
				cut = append(cut, "key length public.timers."+column)
			}
			says(t, c.Do("finish"), 1, cut...)
			says(t, c.Do("finish", accept(cut...)...), 0)
			target.has("SELECT char_length(d) FROM timers", "255")
		})
	}
}

func TestUniqueColumnsKeepTheirLengthInMySQL(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, postgres, mysql)
	r.source.run("CREATE TYPE mood AS ENUM ('ok')", "CREATE TABLE pages (id serial PRIMARY KEY, url text UNIQUE, digest bytea UNIQUE, title varchar(2000) UNIQUE)",
		"CREATE TABLE hosts (address inet, mood mood, PRIMARY KEY (address, mood))", "CREATE TABLE tags (id int PRIMARY KEY, name text UNIQUE)",
		"CREATE TABLE uses (id text PRIMARY KEY, tag varchar(9) REFERENCES tags (name))", "CREATE TABLE given (id text PRIMARY KEY)")
	r.target.run("CREATE TABLE given (id varchar(750) COLLATE utf8mb4_bin PRIMARY KEY)")
	cut := []string{"key length tags.name", "key length uses.id", "key length given.id"}
	r.lacks(cut...)
	r.takeBack()
	r.lacks(cut...)
	for _, column := range []string{"url", "digest", "title"} {
		for _, end := range []string{"a", "b", "A", "a ", "a"} {
			agree(r.source, r.target, "INSERT INTO pages ("+column+") VALUES ('"+strings.Repeat("x", 1500)+end+"')")
		}
		r.target.has("SELECT count("+column+") FROM pages", "4")
	}
	r.source.run("ALTER TABLE tags ALTER name TYPE varchar(700)", "ALTER TABLE uses ALTER id TYPE varchar(50)")
	r.takeBack()
	r.lacks("key length given.id")
}

// MySQL's usual collations let a child spell its key in another way than its parent does.
func TestChildThatMatchesOnlyByCaseIsListed(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"postgres": postgres, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, mysql, to)
			source.run("CREATE TABLE countries (code varchar(2) PRIMARY KEY)", "INSERT INTO countries VALUES ('de'), ('fr')",
				"CREATE TABLE towns (id int PRIMARY KEY, country varchar(2), CONSTRAINT lies_in FOREIGN KEY (country) REFERENCES countries (code) ON DELETE CASCADE)",
				"INSERT INTO towns VALUES (1, 'de'), (2, 'DE'), (3, 'fr'), (4, NULL)",
				"SET foreign_key_checks = 0", "INSERT INTO towns VALUES (5, 'xx')", "SET foreign_key_checks = 1")
			c.Run()
			var accepted []string
			if to == nil {
				accepted = accept("case-insensitive key countries.PRIMARY")
			}
			refusal := c.Do("finish", accepted...)
			says(t, refusal, 1, "parents of "+source.name()+".towns.lies_in: ", "none in the target (1)")
			_, statement, _ := strings.Cut(refusal.Err, "Run in the source: ")
			statement, _, _ = strings.Cut(statement, "\n")
			source.run(statement)
			if says(t, c.Do("finish", accepted...), 0); to == nil {
				target.run("PRAGMA foreign_keys = ON")
			}
			agree(source, target, "DELETE FROM countries WHERE code = 'de'", "SELECT id FROM towns ORDER BY id")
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
