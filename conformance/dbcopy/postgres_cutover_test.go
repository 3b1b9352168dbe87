package dbcopy

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// The target is empty, or has a dump that is older than one of the tables.
func TestPostgresTargetTakesOver(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"empty", "dump"} {
		t.Run(start, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, postgres)
			source.run("CREATE SEQUENCE document_no", "CREATE SEQUENCE ticket_no START 500", "CREATE TYPE state AS ENUM ('new')",
				"CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * $1'",
				"CREATE TABLE users (id serial PRIMARY KEY, email text NOT NULL UNIQUE, name text, role text DEFAULT 'guest')",
				"CREATE TABLE orders (id int PRIMARY KEY DEFAULT nextval('document_no'), rate numeric(5,2), step state, price int, "+
					"doubled int GENERATED ALWAYS AS (twice(price)) STORED)",
				"CREATE TABLE refunds (PRIMARY KEY (id)) INHERITS (orders)", "CREATE TABLE files (id int PRIMARY KEY, body oid)", "CREATE TABLE visits (id int PRIMARY KEY)",
				"CREATE TABLE days (id int PRIMARY KEY) PARTITION BY RANGE (id)", "CREATE TABLE early PARTITION OF days FOR VALUES FROM (0) TO (10)",
				"INSERT INTO users (email, name) VALUES ('a', 'Ann')", "INSERT INTO orders (rate, price) VALUES (1.25, 0)", "INSERT INTO refunds (price) VALUES (3)",
				"INSERT INTO files VALUES (1, lo_from_bytea(0, 'contract'))", "ALTER TABLE orders ADD CONSTRAINT positive CHECK (price > 0) NOT VALID",
				"CREATE VIEW rates AS SELECT id, rate FROM orders", "CREATE MATERIALIZED VIEW emails AS SELECT email FROM users")
			if start == "dump" {
				loadDump(source, target)
			}
			source.run("CREATE TABLE later (id serial PRIMARY KEY, owner int NOT NULL DEFAULT 1 REFERENCES users)", "INSERT INTO later DEFAULT VALUES")
			c.Run()
			says(t, c.Do("verify"), 0)

			source.run("ALTER TABLE users ADD verified bool NOT NULL DEFAULT true", "ALTER TABLE users ALTER verified SET DEFAULT false",
				"INSERT INTO users (email) VALUES ('b')", "ALTER TABLE users RENAME name TO nickname", "ALTER TYPE state ADD VALUE 'sent'",
				"ALTER TABLE visits ADD tags jsonb, ADD address inet", `INSERT INTO visits VALUES (1, '{"a": 1}', '10.0.0.9'), (2, '{}', '10.0.0.10')`,
				"DROP VIEW rates; ALTER TABLE orders ALTER rate TYPE numeric(12,4); CREATE VIEW rates AS SELECT id, rate FROM orders",
				"CREATE TABLE late PARTITION OF days FOR VALUES FROM (10) TO (20); INSERT INTO days VALUES (11)",
				"ALTER TABLE files ADD size int DEFAULT 8", "REFRESH MATERIALIZED VIEW emails")
			target.await("SELECT size FROM files", "8")
			says(t, c.Do("finish"), 0, "can take over")

			copycmd.CheckSchemasEqual(t, source.URL, target.URL)
			for _, query := range []string{
				"INSERT INTO users (email) VALUES ('a'), ('c') ON CONFLICT DO NOTHING RETURNING id", "SELECT users::text FROM users ORDER BY id",
				"INSERT INTO refunds (rate, step, price) VALUES (1.2345, 'sent', 1) RETURNING refunds::text", "SELECT orders::text FROM orders ORDER BY id",
				"SELECT nextval('ticket_no')", "SELECT convert_from(lo_get(body), 'UTF8') FROM files", "SELECT email FROM emails ORDER BY 1",
				`SELECT id FROM visits WHERE tags @> '{}' ORDER BY address`, "INSERT INTO later DEFAULT VALUES RETURNING later::text", "SELECT id FROM late",
			} {
				target.has(query, source.value(query))
			}
		})
	}
}

// The copy's own tables are found by the search path, which both a schema named after the user and a setting of the database change.
func TestPostgresSchemaChangesTheSearchPath(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{
		"longer": `DATABASE %s SET search_path = app, "$user", public`, "without public": "DATABASE %s SET search_path = app",
		"of the user": "ROLE postgres IN DATABASE %s SET search_path = app",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, postgres)
			source.run("CREATE SCHEMA postgres", "CREATE SCHEMA app", "CREATE TABLE app.t (id serial PRIMARY KEY)", "INSERT INTO app.t DEFAULT VALUES",
				"ALTER "+fmt.Sprintf(setting, source.name()))
			c.Run()
			source.run("INSERT INTO app.t DEFAULT VALUES")
			target.await("SELECT count(*) FROM app.t", "2")
			says(t, c.Do("finish"), 0, "can take over")
			copycmd.CheckSchemasEqual(t, source.URL, target.URL)
			const path = "SELECT current_setting('search_path') FROM t"
			if got, want := target.freshValue("postgres", path), source.freshValue("postgres", path); got != want {
				t.Errorf("the search path is %s, want %s", got, want)
			}
		})
	}
}

func TestPostgresLedgerIsFoundAfterTheSearchPathHasChanged(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE SCHEMA app", "ALTER DATABASE "+source.name()+" SET search_path = app")
	if obstacles := newPGSchemas(t, source, target).cutOver(); obstacles != "" {
		t.Fatal(obstacles)
	}
	later := newPGSchemas(t, source, target)
	later.must((&ddl.Resolver{Ledger: later.ledger()}).TakeBack(t.Context(), later.facts(), later.comparer))
	if got := target.freshValue("postgres", "SHOW search_path"); got != `"$user", public` {
		t.Errorf("the search path was taken back to %s", got)
	}
}

// Roles that are restored before a copy bring their search paths along.
func TestPostgresTargetLacksTheSchemaOfItsSearchPath(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(`CREATE SCHEMA "App"`, `CREATE TABLE "App".t (id int PRIMARY KEY)`, `INSERT INTO "App".t VALUES (1)`)
	for _, d := range []database{source, target} {
		d.run("ALTER ROLE postgres IN DATABASE " + d.name() + ` SET search_path = "$user", "App"`)
	}
	const remedy = `CREATE SCHEMA IF NOT EXISTS "App"; GRANT USAGE, CREATE ON SCHEMA "App" TO "postgres"`
	says(t, c.Do("run"), 1, remedy)
	target.run(remedy)
	c.Run()
	says(t, c.Do("finish"), 0, "can take over")
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)
}

func TestPostgresEventTriggersDoNotSeeTheCopysTables(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)", "CREATE TABLE log (id serial PRIMARY KEY, tag text)",
		"CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log (tag) VALUES (tg_tag); END'")
	for name, mode := range map[string]string{"a": "", "b": "ALWAYS", "c": "REPLICA"} {
		source.run("CREATE EVENT TRIGGER "+name+" ON ddl_command_end WHEN TAG IN ('DROP TABLE') EXECUTE FUNCTION note()", "ALTER EVENT TRIGGER "+name+" ENABLE "+mode)
	}
	c.Run()
	says(t, c.Do("finish"), 0, "can take over")
	target.has("SELECT count(*) FROM log", "0")
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)
}

func TestPostgresForcedRowSecurityWithoutAKey(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	c.Target = target.ownedByUser().URL
	source.run("CREATE TABLE notes (n int)", "INSERT INTO notes VALUES (1), (2)", "CREATE POLICY first ON notes USING (n = 1)",
		"ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
	c.Run()
	says(t, c.Do("finish"), 0, "can take over")
	target.has("SELECT n FROM notes ORDER BY n", "1,2")
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)
}
