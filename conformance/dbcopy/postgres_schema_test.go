package dbcopy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	pgddl "github.com/weirstream/weir/internal/tools/dbcopy/ddl/postgres"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var oldPostgres = rig.OldPostgreSQL()

// pgSchemas drives the comparer of two PostgreSQL databases without connectors. A test writes the rows in their place.
type pgSchemas struct {
	t              *testing.T
	source, target database
	from, to       *sqldb.DB
	selection      sqldb.Selection
	comparer       *pgddl.Comparer
	emptied        []string
	accepted       string // a kind
}

func newPGSchemas(t *testing.T, source, target database) *pgSchemas {
	t.Helper()
	open := func(url string) *sqldb.DB {
		e, err := sqldb.Parse(url)
		if err != nil {
			t.Fatal(err)
		}
		db, err := sqldb.Open(t.Context(), e, sqldb.Write)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close(context.Background()) })
		return db
	}
	s := &pgSchemas{t: t, source: source, target: target, from: open(source.URL), to: open(target.URL)}
	s.restart()
	return s
}

// restart forgets what a new process would not know.
func (s *pgSchemas) restart() { s.comparer = pgddl.New(s.from, s.to, s.selection) }

func (s *pgSchemas) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *pgSchemas) ledger() ddl.Ledger { return ddl.Ledger{DB: s.to, Connector: "test"} }

func (s *pgSchemas) facts() ddl.Facts {
	s.t.Helper()
	facts, err := s.ledger().Read(s.t.Context())
	s.must(err)
	return facts
}

func (s *pgSchemas) choose(phase ddl.Phase) ddl.Choice {
	s.t.Helper()
	comparison, err := s.comparer.Compare(s.t.Context())
	s.must(err)
	facts := s.facts()
	s.must(s.ledger().Note(s.t.Context(), facts, comparison.Objects...))
	differences := slices.DeleteFunc(comparison.Differences, func(d ddl.Difference) bool { return d.Kind == s.accepted })
	return ddl.Choose(differences, facts, ddl.Everything(phase, true))
}

func (s *pgSchemas) resolve(due []ddl.Difference) []ddl.Failure {
	s.t.Helper()
	resolver := ddl.Resolver{Ledger: s.ledger(), Recreate: func(_ context.Context, table sqldb.Name, resolve func() error) error {
		s.emptied = append(s.emptied, table.Table)
		return resolve()
	}}
	outcome, err := resolver.Resolve(s.t.Context(), s.facts(), due)
	s.must(err)
	return outcome.Failures
}

// once requires that one comparison suffices, and that none of its statements fails.
func (s *pgSchemas) once(phase ddl.Phase) {
	s.t.Helper()
	if failures := s.resolve(s.choose(phase).Due); len(failures) > 0 {
		s.t.Fatalf("phase %d: %v", phase, failures)
	}
}

// reach resolves differences until none is due, and returns the obstacles.
func (s *pgSchemas) reach(phase ddl.Phase) (obstacles string) {
	s.t.Helper()
	var failures []ddl.Failure
	for round := 0; ; round++ {
		choice := s.choose(phase)
		if len(choice.Due) == 0 {
			return describeAll(choice.Blocked)
		} else if round == 5 {
			s.t.Fatalf("phase %d is not reached: %v\n%s", phase, failures, describeAll(choice.Due))
		}
		failures = s.resolve(choice.Due)
	}
}

func describeAll(differences []ddl.Difference) (text string) {
	for _, d := range differences {
		text += fmt.Sprintf("%s: %s%s\n", d.Object, d.Obstacle, strings.Join(d.Statements, "; "))
	}
	return text
}

// cutOver returns the obstacles.
func (s *pgSchemas) cutOver() string {
	s.t.Helper()
	obstacles := s.reach(ddl.Cutover)
	obstacles += s.resolveOnce(s.comparer.Contents(s.t.Context()))
	return obstacles + s.resolveOnce(s.comparer.Seal(s.t.Context()))
}

func (s *pgSchemas) resolveOnce(differences []ddl.Difference, err error) (obstacles string) {
	s.t.Helper()
	s.must(err)
	choice := ddl.Choose(differences, s.facts(), ddl.Everything(ddl.Cutover, true))
	if failures := s.resolve(choice.Due); len(failures) > 0 {
		s.t.Fatal(failures)
	}
	return describeAll(choice.Blocked)
}

func (s *pgSchemas) finish() {
	s.t.Helper()
	if obstacles := s.cutOver(); obstacles != "" {
		s.t.Fatal(obstacles)
	}
	s.must(s.ledger().Remove(s.t.Context()))
}

// checkEqual compares the target with a restored dump of the source, since a dump changes the text of some expressions.
func (s *pgSchemas) checkEqual() {
	s.t.Helper()
	restored := create(s.t, s.target.Server)
	pipeDump(s.t, s.source, restored)
	again := create(s.t, s.target.Server)
	pipeDump(s.t, s.target, again)
	copycmd.CheckSchemasEqual(s.t, restored.URL, again.URL)
}

// same requires that a statement has one result in both databases.
func (s *pgSchemas) same(queries ...string) {
	s.t.Helper()
	for _, query := range queries {
		s.target.has(query, s.source.value(query))
	}
}

// pipeDump loads a schema as users do, who go on after an error.
func pipeDump(t *testing.T, source, target database) {
	t.Helper()
	script := `set -o pipefail; "$0"pg_dump --schema-only --no-owner --no-privileges "$1" | "$0"psql -qX "$2"`
	if out, err := exec.CommandContext(t.Context(), "bash", "-c", script, rig.PostgresBin(), source.URL, target.URL).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func withEverything(t *testing.T, from, to *rig.Server) *pgSchemas {
	t.Helper()
	script, err := os.ReadFile("testdata/everything_postgres.sql")
	if err != nil {
		t.Fatal(err)
	}
	source := create(t, from)
	source.run(string(script))
	return newPGSchemas(t, source, create(t, to))
}

const actingObjects = "SELECT (SELECT count(*) FROM pg_trigger) + (SELECT count(*) FROM pg_constraint WHERE NOT convalidated) + " +
	"(SELECT count(*) FROM pg_event_trigger) + (SELECT count(*) FROM pg_class WHERE relrowsecurity) + (SELECT count(*) FROM pg_rules WHERE schemaname = 'public')"

func TestPostgresSchemaComesInPhases(t *testing.T) {
	t.Parallel()
	pairs := map[string][2]*rig.Server{"one-version": {postgres, postgres}}
	if os.Getenv("PGBIN") != "" {
		pairs["from-debian"], pairs["to-debian"] = [2]*rig.Server{oldPostgres, postgres}, [2]*rig.Server{postgres, oldPostgres}
	}
	for name, servers := range pairs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := withEverything(t, servers[0], servers[1])
			s.source.run("CREATE PUBLICATION own FOR TABLE users")
			const has18 = "SELECT current_setting('server_version_num')::int >= 180000"
			lacksSyntax := s.source.value(has18) == "true" && s.target.value(has18) == "false" // so no dump of these tables could be loaded
			if lacksSyntax {
				s.source.run("CREATE TABLE doubles (n int, twice int GENERATED ALWAYS AS (2 * n) VIRTUAL)")
			}
			const indexes = "SELECT indexname FROM pg_indexes WHERE tablename IN ('users', 'bookings') ORDER BY 1"
			s.once(ddl.Open)
			s.target.has(indexes, "")
			s.once(ddl.Loaded)
			s.target.has(indexes, "admins,by_words,one_name,users_pkey")
			s.once(ddl.Current)
			s.target.has(actingObjects, "0")
			if due := s.choose(ddl.Current).Due; len(due) > 0 {
				t.Fatal(describeAll(due))
			}
			s.restart()
			if due := s.choose(ddl.Current).Due; slices.ContainsFunc(due, func(d ddl.Difference) bool { return d.Kind != "function" }) {
				t.Fatalf("another process would repeat more than functions:\n%s", describeAll(due))
			}
			if lacksSyntax {
				s.accepted = "extension version"
			}
			s.finish()
			s.target.has("SELECT count(*) FROM pg_publication", "0")
			s.source.run("DROP PUBLICATION own")
			if lacksSyntax {
				s.same("INSERT INTO doubles VALUES (2) RETURNING twice", "INSERT INTO capitals (size) VALUES (1) RETURNING id || name")
				s.source.run("DROP TABLE doubles, capitals")
				s.target.run("DROP TABLE doubles, capitals")
			}
			s.checkEqual()
		})
	}
}

func TestPostgresLoadedDumpIsCompleted(t *testing.T) {
	t.Parallel()
	s := withEverything(t, postgres, postgres)
	pipeDump(t, s.source, s.target)
	s.target.run("CREATE INDEX mine ON invoices (price)", "CREATE TABLE own (id int)")
	s.source.run("CREATE TABLE later (id serial PRIMARY KEY, owner int NOT NULL DEFAULT 1 REFERENCES users)")
	const indexFile = "SELECT pg_relation_filenode('admins')"
	before := s.target.value(indexFile)
	s.reach(ddl.Current)
	s.target.run("INSERT INTO invoices (no, price) VALUES (1, 0)") // an old row, which the check that is not valid would reject
	s.finish()
	s.target.has(indexFile, before)
	s.target.run("DROP INDEX mine", "DROP TABLE own")
	s.checkEqual()
}

func TestPostgresCutoverIsTakenBack(t *testing.T) {
	t.Parallel()
	s := withEverything(t, postgres, postgres)
	s.source.run("SELECT lo_from_bytea(70000, 'first')")
	s.cutOver()
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	s.target.has(actingObjects, "0")
	s.source.run("SELECT lo_put(70000, 0, 'later')")
	s.finish()
	s.same("SELECT lo_get(70000)::text")
	s.checkEqual()
}

func TestPostgresContentsComeInTheCutover(t *testing.T) {
	t.Parallel()
	s := withEverything(t, postgres, postgres)
	s.reach(ddl.Current)
	for _, db := range []database{s.source, s.target} {
		db.run("INSERT INTO users (id, email) VALUES (1, 'a'), (2, 'b')")
	}
	s.source.run("ALTER DATABASE "+s.source.name()+` SET search_path = "Odd schema", public`, "ALTER EVENT TRIGGER frozen DISABLE",
		"REFRESH MATERIALIZED VIEW z_first", "REFRESH MATERIALIZED VIEW a_second", "ALTER EVENT TRIGGER frozen ENABLE",
		"SELECT nextval('document_no'), nextval('document_no')", "SELECT setval('ticket_no', 7, false)", `INSERT INTO "Odd schema"."A ""b"".c" DEFAULT VALUES`,
		"SELECT lo_create(4000000000)", "SELECT lo_from_bytea(0, repeat(md5('a'), 100000)::bytea)", "COMMENT ON LARGE OBJECT 4000000000 IS 'empty'",
		"SELECT lo_from_bytea(0, n::text::bytea) FROM generate_series(1, 1200) n")
	s.finish()
	s.same("SELECT n FROM a_second", "SELECT day::text FROM z_first", "SELECT relname FROM pg_class WHERE NOT relispopulated",
		"SELECT nextval('document_no')", "SELECT nextval('ticket_no')", `INSERT INTO "Odd schema"."A ""b"".c" DEFAULT VALUES RETURNING "Key" * 100 + n`,
		"SELECT md5(string_agg(oid || md5(lo_get(oid)), '' ORDER BY oid)) FROM pg_largeobject_metadata", "SELECT obj_description(4000000000, 'pg_largeobject')",
		"SELECT setconfig::text FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = current_database()")
}

func TestPostgresOrderOfTextCannotBeCopied(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE DATABASE " + source.name() + "_icu TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'de-DE'")
	source.Database = &copycmd.Database{URL: source.URL + "_icu"}
	hasParts(t, newPGSchemas(t, source, target).cutOver(), "database collation de-DE: the target sorts text by C.UTF-8")
}

func TestPostgresLargeObjectOfTheTargetIsNotOverwritten(t *testing.T) {
	t.Parallel()
	s := newPGSchemas(t, create(t, postgres), create(t, postgres))
	s.source.run("SELECT lo_from_bytea(70000, 'ours'), lo_from_bytea(70001, 'same')")
	s.target.run("SELECT lo_from_bytea(70000, 'mine'), lo_from_bytea(70001, 'same')")
	hasParts(t, s.cutOver(), "the target has 1 with the OIDs of the source's and other bytes, such as 70000;")
	s.target.has("SELECT convert_from(lo_get(70000), 'UTF8')", "mine")
}

func hasParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("want %q in:\n%s", part, text)
		}
	}
}

// addJobsTable gives an extension a table as pg_cron has one. Only its script may call pg_extension_config_dump.
func addJobsTable(db database) {
	db.run("CREATE EXTENSION tcn", "CREATE TABLE jobs (id serial PRIMARY KEY, command text, builtin bool)", "INSERT INTO jobs VALUES (0, 'own', true)",
		"ALTER EXTENSION tcn ADD TABLE jobs", "ALTER EXTENSION tcn ADD SEQUENCE jobs_id_seq",
		`UPDATE pg_extension SET extconfig = ARRAY['jobs', 'jobs_id_seq']::regclass[]::oid[], extcondition = '{WHERE NOT builtin,""}' WHERE extname = 'tcn'`)
}

func TestPostgresExtensionRows(t *testing.T) {
	t.Parallel()
	s := newPGSchemas(t, create(t, postgres), create(t, postgres))
	addJobsTable(s.source)
	addJobsTable(s.target)
	const jobs = "SELECT jobs::text FROM jobs ORDER BY id"
	s.source.run(`INSERT INTO jobs (command, builtin) VALUES ('it''s \ time', false), (NULL, false)`)
	s.reach(ddl.Current)
	s.target.has(jobs, "(0,own,t)")
	s.target.run("INSERT INTO jobs VALUES (9, 'mine', false)")
	hasParts(t, s.cutOver(), "extension rows public.jobs: the target has 1 that the source lacks")
	s.target.run("DELETE FROM jobs WHERE id = 9")
	s.cutOver()
	s.same(jobs)
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	s.target.has(jobs, "(0,own,t)")
	s.finish()
	s.same(jobs, "SELECT nextval('jobs_id_seq')")
}

// It changes the PATH, so it does not run in parallel.
func TestPostgresWithoutDumpProgram(t *testing.T) {
	s := withEverything(t, postgres, postgres)
	path := os.Getenv("PATH")
	t.Setenv("PATH", t.TempDir())
	s.source.run("DROP TABLE shapes, readings", "ALTER DOMAIN code DROP CONSTRAINT short", "ALTER TABLE users DROP pair, DROP span, DROP bio CASCADE",
		"ALTER TABLE users ADD short bool GENERATED ALWAYS AS (is_short(role)) STORED")
	s.comparer.SearchOnlyPath()
	s.once(ddl.Loaded)
	s.target.run("INSERT INTO users (id, email) VALUES (1, 'a') ON CONFLICT (id) DO NOTHING")
	hasParts(t, s.reach(ddl.Cutover), "view public.guests: there is no pg_dump of version", "column public.users.short: it needs function public.is_short(text)")

	t.Setenv("PATH", path)
	s.restart()
	s.finish()
	s.checkEqual()

	supplied := newPGSchemas(t, s.source, create(t, postgres))
	pipeDump(t, s.source, supplied.target)
	t.Setenv("PATH", t.TempDir())
	supplied.comparer.SearchOnlyPath()
	supplied.reach(ddl.Open)
	supplied.finish()
}

func TestPostgresOwnerWhoIsNoSuperuser(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	owner := "owner_of_" + target.name()
	target.run("CREATE ROLE "+owner+" LOGIN", "ALTER DATABASE "+target.name()+" OWNER TO "+owner)
	source.run("CREATE EXTENSION citext", "CREATE EXTENSION moddatetime", "CREATE TABLE a (id int PRIMARY KEY, name citext, at timestamp)",
		"CREATE TABLE b (id int PRIMARY KEY REFERENCES a)", "CREATE TRIGGER dated BEFORE UPDATE ON a FOR EACH ROW EXECUTE FUNCTION moddatetime(at)",
		"ALTER TABLE a ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "SELECT lo_create(0)")
	asOwner := target
	asOwner.Database = &copycmd.Database{DB: target.DB, Server: postgres, URL: strings.Replace(target.URL, "postgres@", owner+"@", 1)}
	s := newPGSchemas(t, source, asOwner)
	hasParts(t, s.cutOver(), "extension moddatetime: the target's user may not create it", "trigger public.a.dated: it needs extension moddatetime")
	s.reach(ddl.Open) // this user cannot write as a replica
	target.has("SELECT count(*) FROM pg_constraint WHERE contype = 'f'", "0")
	target.run("CREATE EXTENSION moddatetime")
	s.finish()
	s.checkEqual()
}

func TestPostgresSelectionIsNoLack(t *testing.T) {
	t.Parallel()
	s := withEverything(t, postgres, postgres)
	s.selection = sqldb.Selection{ExcludeTables: []string{"invoices", "cities", "readings", "A*"}, ExcludeColumns: []string{"users.bio"}}
	s.restart()
	s.once(ddl.Loaded)
	s.finish()
	s.target.has("SELECT relname FROM pg_class WHERE relkind IN ('r', 'p', 'v') AND relnamespace = 'public'::regnamespace ORDER BY 1",
		"between_them,bookings,cache,capitals,empty,guests,nodes,refunds,shapes,users")
	s.target.has("SELECT count(*) FROM pg_attribute WHERE attrelid = 'users'::regclass AND attname IN ('bio', 'short')", "0")
	s.target.has("INSERT INTO capitals (size, founded) VALUES (1, 1) RETURNING id || name", "1b")
	s.target.has("INSERT INTO users (email) VALUES ('a') RETURNING role", "guest")
}

func TestPostgresDigestIgnoresWhatIsNoMigration(t *testing.T) {
	t.Parallel()
	s := withEverything(t, postgres, postgres)
	digest := func() string {
		text, err := s.comparer.Digest(t.Context())
		s.must(err)
		return text
	}
	before := digest()
	s.source.run("CREATE TEMP TABLE t (id serial PRIMARY KEY)", "TRUNCATE bookings", "VACUUM ANALYZE users", "SELECT nextval('ticket_no')", "GRANT SELECT ON cache TO PUBLIC")
	if digest() != before {
		t.Error("the digest has changed")
	}
	for _, migration := range []string{
		"ALTER TABLE cache ALTER k SET NOT NULL", "ALTER TYPE mood ADD VALUE 'x'", "COMMENT ON TABLE users IS NULL", "ALTER SEQUENCE ticket_no OWNED BY cache.k",
		"ALTER FUNCTION touch STABLE", "ALTER TABLE empty RENAME TO void", "ALTER TABLE users ENABLE TRIGGER asleep", "DROP INDEX admins",
	} {
		if s.source.run(migration); digest() == before {
			t.Errorf("the digest is the same after %s", migration)
		}
		before = digest()
	}
}

func TestPostgresSchemaOfManyTables(t *testing.T) {
	t.Parallel()
	s := newPGSchemas(t, create(t, postgres), create(t, postgres))
	tables := testkit.Size(30, 5000)
	for i := range tables {
		s.source.run(fmt.Sprintf("CREATE TABLE t%d (id serial PRIMARY KEY, other int REFERENCES t%d, name text NOT NULL DEFAULT '')", i, i/2))
	}
	s.once(ddl.Loaded)
	s.finish()
	s.same("SELECT count(*) FROM pg_constraint WHERE connamespace = 'public'::regnamespace")
}
