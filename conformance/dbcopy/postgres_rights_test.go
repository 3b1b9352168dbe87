package dbcopy

import (
	"cmp"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
)

// lentRights has a routine and a view whose owner sees one of two rows, and may read the table only through a group.
const lentRights = `CREATE SCHEMA s; CREATE TABLE s.notes (id serial PRIMARY KEY, body text); CREATE TABLE s.secrets (id int PRIMARY KEY, other int);
	ALTER TABLE s.notes ENABLE ROW LEVEL SECURITY; CREATE POLICY first ON s.notes USING (id = 1);
	CREATE VIEW seen AS SELECT id FROM s.notes; GRANT SELECT ON seen TO PUBLIC;
	CREATE FUNCTION run(q text, OUT r text) SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN EXECUTE q INTO r; END';`

func withLentRights(t *testing.T, target database) (s *pgSchemas, lender string) {
	t.Helper()
	source := create(t, postgres)
	lender, group := "lender"+source.name(), "readers"+source.name()
	source.run(lentRights, "CREATE ROLE "+group, "CREATE ROLE "+lender+" IN ROLE "+group, "GRANT USAGE ON SCHEMA s TO "+group,
		"GRANT SELECT ON s.notes TO "+group, "GRANT SELECT (id) ON s.secrets TO "+lender, "ALTER VIEW seen OWNER TO "+lender, "ALTER FUNCTION run OWNER TO "+lender,
		"SELECT lo_from_bytea(70000, 'text')", "ALTER LARGE OBJECT 70000 OWNER TO "+lender)
	s = newPGSchemas(t, source, target)
	s.reach(ddl.Current)
	for _, d := range []database{source, target} {
		d.run("INSERT INTO s.notes VALUES (1), (2)")
	}
	return s, lender
}

func TestPostgresRoutineAndViewKeepTheirOwnersRights(t *testing.T) {
	t.Parallel()
	for name, hasRole := range map[string]bool{"with the role": true, "without it": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, lender := withLentRights(t, create(t, otherPostgres))
			if hasRole {
				s.target.run("CREATE ROLE " + lender)
			}
			s.cutOver()
			s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
			s.target.has("SELECT viewowner || has_schema_privilege('"+lender+"', 's', 'USAGE') FROM pg_views WHERE viewname = 'seen'", "postgresfalse")
			s.finish()
			for query, want := range map[string]string{
				"SELECT count(*) FROM seen": "1", "SELECT run('SELECT count(*) FROM s.notes')": "1", "SELECT run('SELECT current_user')": lender,
				"SELECT run('SELECT count(id) FROM s.secrets')": "0", "SELECT run('SELECT other FROM s.secrets')": "permission denied",
				"SELECT run('SELECT length(lo_get(70000))')": "4",
			} {
				s.sameFor("postgres", query, want)
			}
		})
	}
}

func TestPostgresMaterializedViewHidesWhatItsOwnerMayNotSee(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	owner := "reporter" + source.name()
	source.run("CREATE ROLE "+owner, "GRANT CREATE ON SCHEMA public TO "+owner, "CREATE TABLE notes (id int PRIMARY KEY)", "GRANT SELECT ON notes TO "+owner,
		"ALTER TABLE notes ENABLE ROW LEVEL SECURITY", "CREATE POLICY first ON notes USING (id = 1)",
		"CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM public.notes'",
		"CREATE VIEW invoked WITH (security_invoker) AS SELECT id FROM notes", "GRANT SELECT ON invoked TO "+owner,
		"SET ROLE "+owner, "CREATE TABLE own (id int PRIMARY KEY)", "ALTER TABLE own ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
		"CREATE POLICY first ON own USING (id = 1)", "CREATE MATERIALIZED VIEW forced AS SELECT count(*) AS n FROM own",
		"CREATE MATERIALIZED VIEW direct AS SELECT count(*) AS n FROM notes", "CREATE MATERIALIZED VIEW called AS SELECT total() AS n",
		"CREATE MATERIALIZED VIEW nested AS SELECT count(*) AS n FROM invoked", "RESET ROLE", "CREATE MATERIALIZED VIEW whole AS SELECT count(*) AS n FROM notes")
	s := newPGSchemas(t, source, target)
	s.reach(ddl.Current)
	for _, d := range []database{source, target} {
		d.run("INSERT INTO notes VALUES (1), (2)", "INSERT INTO own VALUES (1), (2)")
	}
	s.finish()
	for view, want := range map[string]string{"direct": "1", "called": "1", "nested": "1", "forced": "1", "whole": "2"} {
		source.run("REFRESH MATERIALIZED VIEW " + view)
		s.sameFor("postgres", "SELECT n FROM "+view, want)
	}
	s.same("SELECT concat(relrowsecurity, relforcerowsecurity) FROM pg_class WHERE relname IN ('notes', 'own') ORDER BY relname")
}

func TestPostgresOwnerThatCannotBeKeptIsListedWhereItMatters(t *testing.T) {
	t.Parallel()
	target := create(t, otherPostgres).ownedByUser()
	s, lender := withLentRights(t, target)
	hasParts(t, s.cutOver(), "view public.seen: it runs as "+lender, "function public.run(text): it runs as "+lender, "the row security of s.notes")
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	s.source.run("GRANT CREATE ON SCHEMA public TO " + lender)
	target.run("CREATE ROLE " + lender + " ROLE owner_of_" + target.name())
	s.finish()
	s.same("SELECT count(*) FROM seen")
}

func TestPostgresSchemaOfOneOwnerNeedsNoRole(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]database{"superuser": create(t, otherPostgres), "owner": create(t, otherPostgres).ownedByUser()} {
		source := create(t, postgres).ownedByUser()
		source.run("SET ROLE owner_of_"+source.name(), lentRights, "CREATE TABLE s.lines (note int REFERENCES s.notes)", "CREATE TYPE s.e AS ENUM ()",
			"CREATE DOMAIN s.d AS int", "CREATE TABLE s.n (id int GENERATED ALWAYS AS IDENTITY)", "CREATE MATERIALIZED VIEW m AS SELECT * FROM seen", "SELECT lo_create(0)")
		s := newPGSchemas(t, source, target)
		s.finish()
		s.same("SELECT run('INSERT INTO s.notes DEFAULT VALUES RETURNING id')", "SELECT run('INSERT INTO s.lines VALUES (1) RETURNING note')", "SELECT id FROM seen")
		if target.value("SELECT run('SELECT rolsuper FROM pg_roles WHERE rolname = current_user')") != "false" {
			t.Errorf("%s: the routine runs as a superuser", name)
		}
	}
}

func TestPostgresUserMappings(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	reader := "reader" + source.name()
	source.run("CREATE USER "+reader, "CREATE FOREIGN DATA WRAPPER nothing", "CREATE SERVER far FOREIGN DATA WRAPPER nothing",
		"CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (password 'made up')", "CREATE USER MAPPING FOR "+reader+" SERVER far")
	const mappings = "SELECT concat(usename, umoptions) FROM pg_user_mappings ORDER BY 1"
	hasParts(t, newPGSchemas(t, source.asUser(reader), target).cutOver(), "user mapping far.public: the source's user may not read its options")
	target.has(mappings, "")
	s := newPGSchemas(t, source, target)
	s.reach(ddl.Current)
	source.run("ALTER USER MAPPING FOR PUBLIC SERVER far OPTIONS (SET password 'another')")
	s.finish()
	s.same(mappings)
	hasParts(t, newPGSchemas(t, source.asUser(reader), target).cutOver(), "user mapping far.public: the source's user may not read its options")
}

// roles creates roles in some servers, and returns what replaces @ in a statement by the suffix of their names.
func roles(source database, others ...database) func(string) string {
	named := func(text string) string { return strings.ReplaceAll(text, "@", "_"+source.name()) }
	for _, d := range append(others, source) {
		d.run(named("CREATE ROLE migrator@; CREATE ROLE app@; CREATE ROLE staff@"))
	}
	return named
}

func TestPostgresNextMigrationGetsTheDefaultPrivileges(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	named := roles(source, target)
	source.run(named(`CREATE ROLE absent@; CREATE SCHEMA s AUTHORIZATION migrator@; GRANT CREATE ON SCHEMA public TO migrator@;
		ALTER DEFAULT PRIVILEGES FOR ROLE absent@ GRANT DELETE ON TABLES TO app@; SET ROLE migrator@;
		ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app@, absent@; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
		ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT INSERT ON TABLES TO app@ WITH GRANT OPTION;
		ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT USAGE ON SEQUENCES TO PUBLIC; RESET ROLE`))
	s := newPGSchemas(t, source, target)
	s.cutOver()
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	target.has("SELECT count(*) FROM pg_default_acl", "0")
	s.finish()
	for _, d := range []database{source, target} {
		d.run(named("CREATE TABLE others (); SET ROLE migrator@; CREATE TABLE t (); CREATE TABLE s.t (id serial); CREATE FUNCTION f() RETURNS int RETURN 1; RESET ROLE"))
	}
	s.same(named(`SELECT concat(has_table_privilege('app@', t, p)) FROM unnest('{t,s.t,others}'::text[]) t,
		unnest('{SELECT,INSERT,INSERT WITH GRANT OPTION,DELETE}'::text[]) p`),
		named("SELECT concat(has_function_privilege('app@', 'f()', 'EXECUTE'), has_sequence_privilege('app@', 's.t_id_seq', 'USAGE'))"))
}

func TestPostgresDefaultPrivilegesInAHostedTarget(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres).ownedByUser()
	named := roles(source, target)
	source.run(named("CREATE TABLE t (); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app@; ALTER DEFAULT PRIVILEGES FOR ROLE migrator@ GRANT INSERT ON TABLES TO app@"))
	s := newPGSchemas(t, source, target)
	statement := named(`ALTER DEFAULT PRIVILEGES FOR ROLE "migrator@" GRANT INSERT ON TABLES TO "app@"`)
	hasParts(t, s.cutOver(), named("default privileges migrator@: "), statement)
	target.run(statement)
	s.finish()
	target.run("SET ROLE owner_of_"+target.name(), "CREATE TABLE next ()") // it has the tables of postgres
	target.has(named("SELECT concat(has_table_privilege('app@', 'next', 'SELECT'), has_table_privilege('app@', 'next', 'INSERT'))"), "tf")
}

func TestPostgresMissingMembershipsAreListed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ source, target, want string }{
		"grant":    {source: "GRANT SELECT ON t TO staff@", want: `GRANT "staff@" TO "app@"`},
		"column":   {source: "GRANT SELECT (id) ON t TO staff@", want: `GRANT "staff@" TO "app@"`},
		"owner":    {source: "ALTER TABLE t OWNER TO staff@", want: `GRANT "staff@" TO "app@"`},
		"default":  {source: "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO staff@", want: `GRANT "staff@" TO "app@"`},
		"policy":   {source: "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t TO staff@ USING (true)", want: `GRANT "staff@" TO "app@"`},
		"set role": {source: "ALTER ROLE migrator@ NOINHERIT; GRANT app@ TO migrator@; GRANT SELECT ON t TO app@", want: `GRANT "app@" TO "migrator@"`},
		"no group": {source: "GRANT SELECT ON t TO staff@", target: "DROP ROLE staff@", want: `CREATE ROLE "staff@"; GRANT "staff@" TO "app@"`},
		"nested":   {source: "GRANT migrator@ TO staff@; GRANT SELECT ON t TO migrator@", target: "GRANT staff@ TO app@", want: `GRANT "migrator@" TO "staff@"`},
		"no heir":  {source: "GRANT SELECT ON t TO staff@", target: "ALTER ROLE app@ NOINHERIT; GRANT staff@ TO app@", want: "INHERIT"},

		"no grants":  {source: "SELECT 1"},
		"no member":  {source: "GRANT SELECT ON t TO staff@", target: "DROP ROLE app@"},
		"own grants": {source: "GRANT SELECT ON t TO staff@, app@"},
		"superuser":  {source: "ALTER TABLE t OWNER TO staff@", target: "ALTER ROLE app@ SUPERUSER"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, postgres), create(t, otherPostgres)
			named := roles(source, target)
			source.run("CREATE TABLE t (id int PRIMARY KEY)", named("GRANT staff@ TO app@"), named(c.source))
			target.run(named(cmp.Or(c.target, "SELECT 1")))
			s := newPGSchemas(t, source, target)
			if c.want != "" {
				obstacles := s.cutOver()
				_, statement, _ := strings.Cut(obstacles, "Run there: ")
				if !strings.HasPrefix(obstacles, "membership ") || !strings.Contains(statement, named(c.want)) || strings.Count(obstacles, "\n") != 1 {
					t.Fatalf("got %q, want %s", obstacles, c.want)
				}
				s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
				target.run(statement)
			}
			if s.finish(); c.want != "" {
				s.same(named("SELECT concat(has_column_privilege('app@', 't', 'id', 'SELECT'))"))
			}
		})
	}
}

// The source has a server of its own, since pg_read_all_data has privileges in all its databases.
func TestPostgresAdminOfAHostedServerNeedsNoMembership(t *testing.T) {
	t.Parallel()
	server := rig.PostgreSQL()
	t.Cleanup(func() { _ = server.Stop() })
	source, target := create(t, server), create(t, otherPostgres).ownedByUser()
	admin, group := "owner_of_"+target.name(), "cloud_"+source.name()
	source.run("CREATE ROLE "+group+" IN ROLE pg_read_all_data, pg_monitor", "CREATE ROLE "+admin+" IN ROLE "+group, "ALTER SCHEMA public OWNER TO "+group,
		"CREATE TABLE t (id int PRIMARY KEY)", "GRANT ALL ON t TO "+group, "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO "+group)
	newPGSchemas(t, source, target).finish()
	target.has("SELECT tableowner FROM pg_tables WHERE tablename = 't'", admin)
	named := roles(source, target)
	source.run(named("GRANT pg_read_all_data TO app@"))
	hasParts(t, newPGSchemas(t, source, target).cutOver(), named(`GRANT "pg_read_all_data" TO "app@"`))
}

func TestPostgresPublicLosesWhatTheSourceHasRevoked(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	named := roles(source, target)
	source.run("CREATE FUNCTION closed() RETURNS int RETURN 1", "CREATE FUNCTION open() RETURNS int RETURN 1", "CREATE TYPE mood AS ENUM ()",
		"REVOKE ALL ON FUNCTION closed FROM PUBLIC", "REVOKE ALL ON TYPE mood FROM PUBLIC", "REVOKE ALL ON SCHEMA public FROM PUBLIC",
		named("ALTER DATABASE "+source.name()+" OWNER TO migrator@"))
	s := newPGSchemas(t, source, target)
	s.finish()
	s.same(named(`SELECT concat(has_function_privilege(r, 'closed()', 'EXECUTE'), has_function_privilege(r, 'open()', 'EXECUTE'),
		has_type_privilege(r, 'mood', 'USAGE'), has_schema_privilege(r, 'public', 'USAGE')) FROM unnest('{app@,migrator@}'::name[]) r`))
}

// heldRights returns a query for what some roles may do with the objects of [TestPostgresRolesHoldWhatTheyHoldInTheSource].
func heldRights(names string) string {
	return `SELECT concat_ws(' ', r, t, p, has_table_privilege(r, t, p), has_column_privilege(r, 'audit', 'id', 'UPDATE'),
		has_column_privilege(r, 'audit', 'id', 'SELECT'), has_column_privilege(r, 'audit', 'note', 'INSERT'), has_function_privilege(r, 'f()', 'EXECUTE'),
		has_sequence_privilege(r, 'audit_id_seq', 'USAGE'), has_sequence_privilege(r, 'open_id_seq', 'USAGE'), has_schema_privilege(r, 's', 'USAGE'))
		FROM unnest('{` + names + `}'::name[]) r, unnest('{audit,open,v}'::text[]) t, unnest('{SELECT,SELECT WITH GRANT OPTION,INSERT,UPDATE,DELETE}'::text[]) p`
}

func TestPostgresRolesHoldWhatTheyHoldInTheSource(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"superuser", "hosted"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, postgres), create(t, otherPostgres)
			named, user := roles(source, target), "postgres"
			if name == "hosted" {
				target, user = target.ownedByUser(), "owner_of_"+target.name()
				target.run(named("GRANT migrator@ TO " + user + "; GRANT CREATE ON SCHEMA public TO migrator@"))
			}
			source.run(named(`GRANT CREATE ON SCHEMA public TO migrator@; CREATE SCHEMA s; SET ROLE migrator@; CREATE TABLE audit (id serial PRIMARY KEY, note text);
				CREATE TABLE open (id int GENERATED BY DEFAULT AS IDENTITY); CREATE TABLE kept (id serial); CREATE VIEW v AS SELECT id FROM audit;
				CREATE FUNCTION f() RETURNS int RETURN 1; REVOKE ALL ON FUNCTION f FROM PUBLIC; REVOKE UPDATE, DELETE ON audit FROM migrator@;
				GRANT UPDATE (id) ON audit TO migrator@; GRANT SELECT (id) ON audit TO app@; GRANT SELECT ON open TO app@; RESET ROLE`))
			target.run(named("CREATE ROLE anon@; CREATE ROLE analyst@; SET ROLE " + user))
			for _, kind := range []string{"TABLES", "SEQUENCES", "FUNCTIONS", "SCHEMAS"} {
				target.run(named("ALTER DEFAULT PRIVILEGES FOR ROLE " + user + " GRANT ALL ON " + kind + " TO anon@, app@ WITH GRANT OPTION"))
			}
			target.run(named("SET ROLE " + user + "; CREATE TABLE kept (id serial); GRANT SELECT ON kept TO PUBLIC; RESET ROLE"))
			s := newPGSchemas(t, source, target)
			s.reach(ddl.Cutover)
			target.run(named("GRANT SELECT ON v TO analyst@, staff@; GRANT INSERT (note) ON audit TO staff@; GRANT DELETE ON open TO PUBLIC"))
			all := named(heldRights("migrator@,app@,staff@,anon@,analyst@," + user))
			before := target.value(all)
			s.cutOver()
			s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
			target.has(all, before)

			s.finish()
			s.same(named(heldRights("migrator@,app@,staff@")))
			if held := target.value(named(heldRights("anon@"))); strings.Contains(held, " t") {
				t.Errorf("the target's default privileges have opened something: %s", held)
			}
			target.has(named(`SELECT concat(has_table_privilege('analyst@', 'v', 'SELECT'), has_table_privilege('staff@', 'kept', 'SELECT'),
				has_table_privilege('anon@', 'kept', 'INSERT'), has_sequence_privilege('app@', 'kept_id_seq', 'USAGE'))`), "tttt")
		})
	}
}

func TestPostgresPrivilegesOnTheDatabase(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres).ownedByUser()
	named, database := roles(source, target), "DATABASE "+source.name()
	source.run(named("ALTER " + database + " OWNER TO migrator@; REVOKE TEMP ON " + database + " FROM PUBLIC; GRANT TEMP ON " + database + " TO app@"))
	s := newPGSchemas(t, source, target)
	s.finish()
	s.same(named(`SELECT concat(has_database_privilege(r, current_database(), p)) FROM unnest('{migrator@,app@,staff@}'::name[]) r,
		unnest('{CREATE,TEMP,CONNECT}'::text[]) p`))
}

const mayConnect = "SELECT concat(has_database_privilege(r, current_database(), 'CONNECT')) FROM unnest('{app@,staff@}'::name[]) r"

func TestPostgresDatabaseAdmitsTheRolesOfTheSource(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres).ownedByUser()
	named, database := roles(source, target), "DATABASE "+source.name()
	source.run(named("ALTER " + database + " OWNER TO migrator@; REVOKE ALL ON " + database + " FROM PUBLIC, migrator@; GRANT CONNECT ON " + database + " TO app@"))
	s := newPGSchemas(t, source, target)
	s.cutOver()
	s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
	target.has(named(mayConnect), "t,t")
	s.finish()
	target.has(named(mayConnect), "t,f")
	if got := target.freshValue("owner_of_"+target.name(), "SELECT 1"); got != "1" {
		t.Error("the copy's user is locked out: ", got)
	}
}

func TestPostgresClosedDatabaseStaysClosedToStrangers(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres).ownedByUser()
	named := roles(source, target)
	source.run(named("ALTER ROLE app@ LOGIN; DROP ROLE staff@"))
	target.run("REVOKE CONNECT ON DATABASE " + target.name() + " FROM PUBLIC")
	newPGSchemas(t, source, target).finish()
	target.has(named(mayConnect), "t,f")
}

func TestPostgresPrivilegesThatCannotBeGivenAreListed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ source, want, query string }{
		"connect": {"REVOKE CONNECT ON DATABASE $db FROM PUBLIC; GRANT CONNECT ON DATABASE $db TO app@", "privileges on $db: ", mayConnect},
		"schema": {
			"REVOKE USAGE ON SCHEMA public FROM PUBLIC; GRANT CREATE ON SCHEMA public TO app@", "privileges on public: ",
			"SELECT concat(has_schema_privilege('app@', 'public', 'CREATE'), has_schema_privilege('staff@', 'public', 'USAGE'))",
		},
		"owner":        {"ALTER TABLE t OWNER TO migrator@; GRANT CREATE ON SCHEMA public TO PUBLIC", "owner migrator@: ", "SELECT tableowner FROM pg_tables WHERE tablename = 't'"},
		"nothing":      {source: "SELECT 1"},
		"held already": {source: "GRANT USAGE ON SCHEMA public TO app@; GRANT CONNECT ON DATABASE $db TO app@"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, postgres), create(t, otherPostgres)
			withRoles, guest := roles(source, target), "guest"+target.name()
			named := func(text string) string { return withRoles(strings.ReplaceAll(text, "$db", source.name())) }
			source.run("CREATE TABLE t (id int PRIMARY KEY)", named(c.source))
			target.run("CREATE USER "+guest, "GRANT USAGE, CREATE ON SCHEMA public TO "+guest)
			if name == "owner" {
				target.run("GRANT CREATE ON SCHEMA public TO PUBLIC")
			}
			s := newPGSchemas(t, source, target.asUser(guest))
			s.accepted = "database setting"
			if c.want != "" {
				obstacles := s.cutOver()
				_, statement, _ := strings.Cut(obstacles, named(c.want))
				if _, statement, _ = strings.Cut(statement, "Run there: "); statement == "" {
					t.Fatalf("got %q, want %s", obstacles, c.want)
				}
				s.must((&ddl.Resolver{Ledger: s.ledger()}).TakeBack(t.Context(), s.facts(), s.comparer))
				target.run(strings.Split(statement, "\n")[0])
			}
			if obstacles := s.cutOver(); strings.Contains(obstacles, "privileges on") || strings.Contains(obstacles, "owner ") {
				t.Fatal(obstacles)
			} else if c.query != "" {
				s.same(named(c.query))
			}
		})
	}
}

func TestPostgresOwnerNeedsNoPrivilegeToCreate(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres).ownedByUser()
	named := roles(source, target)
	source.run(named("CREATE TABLE t (id serial PRIMARY KEY); ALTER TABLE t OWNER TO app@"))
	target.run(named("GRANT app@ TO owner_of_" + target.name()))
	s := newPGSchemas(t, source, target)
	s.finish()
	s.same(named("SELECT concat(tableowner, has_schema_privilege('app@', 'public', 'CREATE')) FROM pg_tables WHERE tablename = 't'"))
}

func TestPostgresRoleThatALoginBecomesIsListed(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, otherPostgres)
	named := roles(source, target)
	for _, d := range []database{source, target} {
		d.run(named("GRANT migrator@ TO app@"))
	}
	source.run(named("CREATE TABLE t (); ALTER ROLE app@ SET role = migrator@"))
	s := newPGSchemas(t, source, target)
	if obstacles := s.cutOver(); obstacles != "" {
		t.Fatalf("the role has nothing in this database, but: %s", obstacles)
	}
	source.run(named("ALTER TABLE t OWNER TO migrator@"))
	obstacles := s.cutOver()
	hasParts(t, obstacles, named("role setting app@.role: "), named(`SET role = "migrator@"`))
	_, statement, _ := strings.Cut(obstacles, "Run there: ")
	target.run(statement)
	s.finish()
}
