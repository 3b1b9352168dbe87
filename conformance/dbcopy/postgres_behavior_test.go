package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig/copycmd"
)

func TestPostgresTriggerKeepsItsStateInEachPartition(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE TABLE days (id int PRIMARY KEY, n int) PARTITION BY RANGE (id)", "CREATE TABLE recent PARTITION OF days DEFAULT",
		"CREATE TABLE old PARTITION OF days FOR VALUES FROM (0) TO (10) PARTITION BY RANGE (id)",
		"CREATE TABLE oldest PARTITION OF old FOR VALUES FROM (0) TO (5)", "CREATE TABLE older PARTITION OF old DEFAULT",
		"CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.n = 1; RETURN new; END'",
		"CREATE TRIGGER stamp BEFORE INSERT ON days FOR EACH ROW EXECUTE FUNCTION stamp()",
		"ALTER TABLE old DISABLE TRIGGER stamp", "ALTER TABLE older ENABLE TRIGGER stamp")
	s := newPGSchemas(t, source, target)
	s.once(ddl.Current)
	s.cutOver()
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	s.finish()
	s.same("INSERT INTO days VALUES (1, 0), (6, 0), (11, 0) RETURNING n")
}

func TestPostgresBackslashesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for name, side := range map[string]int{"source": 0, "target": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both := [2]database{create(t, postgres), create(t, postgres)}
			both[0].run(`CREATE TYPE dir AS ENUM ('a\b')`, "CREATE TABLE files (id int PRIMARY KEY, path text)",
				`CREATE VIEW paths AS SELECT 'c:\new'::text AS path`, `CREATE INDEX ON files (id) WHERE path <> 'a\b'`)
			both[side].run("ALTER DATABASE " + both[side].name() + " SET standard_conforming_strings = off")
			s := newPGSchemas(t, both[0], both[1])
			s.finish()
			s.same("SELECT path FROM paths", "SELECT enumlabel FROM pg_enum", "SELECT indpred::text LIKE '% 97 92 98 %' FROM pg_index WHERE indpred IS NOT NULL")
			if side == 0 {
				s.same("SELECT setconfig::text FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = current_database()")
			}
		})
	}
}

func TestPostgresDatabaseThatKnowsOtherLettersIsAnObstacle(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE DATABASE " + source.name() + "_c TEMPLATE template0 LOCALE 'C'")
	source.Database = &copycmd.Database{URL: source.URL + "_c"}
	hasParts(t, newPGSchemas(t, source, target).cutOver(), "database character type C: ")
}

func TestPostgresFunctionWithItsOwnersRightsStaysClosed(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE FUNCTION closed(int) RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'", "REVOKE EXECUTE ON FUNCTION closed FROM PUBLIC",
		"CREATE FUNCTION open() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'")
	const mayRun = "SELECT proname FROM pg_proc WHERE prosecdef AND has_function_privilege('public', oid, 'EXECUTE')"
	s := newPGSchemas(t, source, target)
	s.once(ddl.Open)
	target.has(mayRun, "open")
	source.run("CREATE OR REPLACE FUNCTION closed(int) RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 2'")
	s.finish()
	target.has(mayRun, "open")
}
