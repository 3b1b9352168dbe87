package dbcopy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/across"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// translator drives the comparer for different kinds without a copy, so no rows arrive.
type translator struct {
	t              *testing.T
	source, target database
	sourceURL      string
	selection      sqldb.Selection
	ledger         ddl.Ledger
	resolved       []string // the statements of the last call of converge
}

func newTranslator(t *testing.T, from, to *rig.Server) *translator {
	t.Helper()
	r := &translator{t: t, source: create(t, from), target: create(t, to)}
	r.sourceURL, r.ledger = r.source.URL, ddl.Ledger{DB: r.open(r.target.URL, sqldb.Write), Connector: "test"}
	if to == nil {
		r.target.run("PRAGMA foreign_keys = ON")
	}
	return r
}

func (r *translator) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *translator) open(url string, access sqldb.Access) *sqldb.DB {
	r.t.Helper()
	endpoint, err := sqldb.Parse(url)
	r.must(err)
	db, err := sqldb.Open(r.t.Context(), endpoint, access)
	r.must(err)
	r.t.Cleanup(func() { db.Close(context.Background()) })
	return db
}

func (r *translator) Facts(ctx context.Context) (ddl.Facts, error) { return r.ledger.Read(ctx) }

func (r *translator) Followed(context.Context) (func(sqldb.Name) bool, error) {
	return func(sqldb.Name) bool { return true }, nil
}

func (r *translator) SendRow(context.Context, *sqldb.Table) error { return nil }

// converge resolves the differences up to a phase until none is left, and returns the obstacles without the source's schema.
func (r *translator) converge(phase ddl.Phase) string {
	r.t.Helper()
	ctx, source := r.t.Context(), r.open(r.sourceURL, sqldb.Read)
	defer source.Close(ctx)
	comparer := across.New(source, r.ledger.DB, r.selection, r)
	resolver := &ddl.Resolver{Ledger: r.ledger, Recreate: func(_ context.Context, _ sqldb.Name, resolve func() error) error { return resolve() }}
	r.resolved = nil
	for round := 0; ; round++ {
		facts, err := r.ledger.Read(ctx)
		r.must(err)
		comparison, err := comparer.Compare(ctx)
		r.must(err)
		r.must(r.ledger.Note(ctx, facts, comparison.Objects...))
		choice := ddl.Choose(comparison.Differences, facts, ddl.Everything(phase, true))
		if len(choice.Due) == 0 {
			return r.names(choice.Blocked)
		} else if round == 3 {
			r.t.Fatalf("these stay: %+v", choice.Due)
		}
		outcome, err := resolver.Resolve(ctx, facts, choice.Due)
		if r.must(err); len(outcome.Failures) > 0 {
			r.t.Fatal(outcome.Failures)
		}
		for _, d := range choice.Due {
			r.resolved = append(r.resolved, d.Statements...)
		}
	}
}

func (r *translator) takeBack() {
	r.t.Helper()
	facts, err := r.ledger.Read(r.t.Context())
	r.must(err)
	r.must((&ddl.Resolver{Ledger: r.ledger}).TakeBack(r.t.Context(), facts, across.New(r.open(r.sourceURL, sqldb.Read), r.ledger.DB, r.selection, r)))
}

func (r *translator) names(differences []ddl.Difference) string {
	var names []string
	for _, d := range differences {
		names = append(names, strings.NewReplacer("public.", "", r.source.name()+".", "", r.source.name(), "db").Replace(d.String()))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// lacks converges, and checks the obstacles.
func (r *translator) lacks(want ...string) {
	r.t.Helper()
	if got, want := r.converge(ddl.Cutover), strings.Join(slices.Sorted(slices.Values(want)), ", "); got != want {
		r.t.Errorf("the obstacles are\n%s, want\n%s", got, want)
	}
}

// agree runs statements in both databases. Each must fail in both, or have the same result in both.
func agree(source, target database, statements ...string) {
	source.t.Helper()
	for _, statement := range statements {
		ours, _ := source.outcome(statement)
		if theirs, err := target.outcome(statement); ours != theirs {
			source.t.Errorf("%s: the source has %s, the target %s (%v)", statement, ours, theirs, err)
		}
	}
}

func (d database) outcome(statement string) (string, error) {
	if !d.IsMySQL() {
		statement = strings.ReplaceAll(statement, "`", `"`)
	}
	rows, err := d.session().QueryContext(d.t.Context(), statement)
	if err != nil {
		return "an error", err
	}
	defer rows.Close()
	var values []string
	for rows.Next() {
		var value *string
		if err := rows.Scan(&value); err != nil {
			d.t.Fatalf("%s: %v", statement, err)
		}
		if value == nil {
			value = new("NULL")
		}
		values = append(values, *value)
	}
	if rows.Err() != nil {
		return "an error", rows.Err()
	}
	return fmt.Sprint(values), nil
}

// counted returns a query for the number of users that meet a condition.
func usersWith(condition string) string {
	return "SELECT count(*) FROM users WHERE " + condition
}

func eachOtherPair(t *testing.T, test func(t *testing.T, from, to *rig.Server)) {
	t.Helper()
	for _, name := range []string{"postgres-mysql", "postgres-sqlite", "mysql-postgres", "mysql-sqlite"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to, _ := strings.Cut(name, "-")
			test(t, servers[from], servers[to])
		})
	}
}

// either returns the text for a database's kind.
func (d database) either(forPostgres, forMySQL string) string {
	if d.IsPostgres() {
		return forPostgres
	}
	return forMySQL
}

// exactTables makes the texts of MySQL's new tables compare as PostgreSQL's do.
func (d database) exactTables() {
	if d.IsMySQL() {
		d.run("ALTER DATABASE " + d.name() + " CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")
	}
}

func TestTranslatedTablesBehaveAsTheirSource(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		r := newTranslator(t, from, to)
		s, long := r.source, strings.Repeat("x", 62)
		if s.exactTables(); s.IsPostgres() {
			s.run("CREATE TYPE mood AS ENUM ('ok', 'it''s')", "CREATE DOMAIN score AS int DEFAULT 7 CHECK (VALUE BETWEEN -1 AND 9)")
		}
		s.run("CREATE TABLE users (id "+s.either("bigserial", "bigint unsigned AUTO_INCREMENT")+" PRIMARY KEY, email "+s.either("text", "varchar(90)")+` NOT NULL UNIQUE,
			role varchar(9) NOT NULL DEFAULT 'guest', quip varchar(30) DEFAULT 'it''s é, (ok)', blank varchar(3) DEFAULT '', word varchar(9) DEFAULT 'NULL',
			credit decimal(8,2) DEFAULT -1.50, big decimal(30,2) DEFAULT 5, ratio float DEFAULT 0.5, active boolean DEFAULT true, born date DEFAULT '2000-01-31',
			opens time DEFAULT '09:30', bio text DEFAULT ('none'), flag bit(1) DEFAULT b'1', `+s.either(
			`seen timestamp DEFAULT '2020-01-01 10:00', joined timestamptz NOT NULL DEFAULT now(), utc timestamp DEFAULT (now() AT TIME ZONE 'utc'),
			day date DEFAULT CURRENT_DATE, token uuid DEFAULT gen_random_uuid(), mood mood DEFAULT 'ok', score score, doc jsonb DEFAULT '{"b": 1, "a": []}',
			raw bytea DEFAULT 'ab', tags text[] DEFAULT '{}', CHECK (role IN ('guest', 'admin'))`,
			`seen datetime DEFAULT '2020-01-01 10:00', joined timestamp(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), utc datetime DEFAULT (utc_timestamp()),
			day date DEFAULT (curdate()), token char(36) DEFAULT (uuid()), mood enum('ok', 'it''s') DEFAULT 'ok', score int DEFAULT 7, doc json DEFAULT ('{}'),
			raw varbinary(9) DEFAULT 'ab', CONSTRAINT scores CHECK (score BETWEEN -1 AND 9), CHECK (role IN ('guest', 'admin'))`)+
			", CONSTRAINT limits CHECK (big > 0 AND (credit < 100 OR char_length(bio) > 4)))",
			"CREATE TABLE posts (id "+s.either("serial", "int AUTO_INCREMENT")+" PRIMARY KEY, author "+s.either("int", "bigint unsigned")+
				" NOT NULL, answers int, title varchar(20), body text, CONSTRAINT wrote FOREIGN KEY (author) REFERENCES users (id) ON DELETE CASCADE, "+
				"CONSTRAINT reply FOREIGN KEY (answers) REFERENCES posts (id) ON DELETE SET NULL)",
			"CREATE TABLE visits (page varchar(20) DEFAULT '/', n int)",
			"CREATE INDEX by_body ON posts (body"+s.either("", "(50)")+")",
			// In MySQL, the name of an index may be that of a table or of another table's index, and is longer than PostgreSQL allows.
			"CREATE UNIQUE INDEX "+s.either("a", "visits")+" ON posts (title, author)", "CREATE INDEX "+s.either("b", "by_body")+" ON visits (page DESC)",
			"CREATE INDEX "+long+s.either("1", "11")+" ON users (born)", "CREATE INDEX "+long+s.either("2", "12")+" ON users (opens, bio"+s.either("", "(9)")+")")

		r.converge(ddl.Current)
		r.target.run("INSERT INTO posts (id, author) VALUES (9, 99)", "DELETE FROM posts") // the sink writes the tables in any order
		r.lacks(otherZone)
		agree(s, r.target, "INSERT INTO users (email) VALUES ('a'), ('A'), ('b')", "SELECT id FROM users ORDER BY id",
			"SELECT role FROM users", "SELECT quip FROM users", "SELECT blank FROM users", "SELECT word FROM users", "SELECT bio FROM users", "SELECT mood FROM users",
			usersWith("credit = -1.5 AND big + 0 = 5 AND ratio = 0.5 AND born = '2000-01-31' AND opens = '09:30:00' AND seen = '2020-01-01 10:00:00' AND score = 7"),
			usersWith("joined > '2025-01-01' AND utc > '2025-01-01' AND day > '2025-01-01' AND doc IS NOT NULL AND length(raw) = 2 AND flag IS NOT NULL"),
			"SELECT count(DISTINCT token) FROM users", usersWith("active IS NOT NULL"), usersWith("email = 'a'"), usersWith("role = 'GUEST'"),
			"INSERT INTO users (email) VALUES ('a')", "UPDATE users SET role = NULL", "UPDATE users SET role = 'root'", "UPDATE users SET role = 'admin'",
			"UPDATE users SET mood = 'other'", "UPDATE users SET mood = 'it''s'", "UPDATE users SET score = 10", "UPDATE users SET score = -1",
			"UPDATE users SET big = 0.00", "UPDATE users SET credit = 100", "UPDATE users SET credit = 100, bio = 'éééé'", "UPDATE users SET credit = 100, bio = 'longer'",
			"INSERT INTO posts (id, author, title) VALUES (1, 1, 't'), (2, 2, 't')", "INSERT INTO posts (id, author, answers) VALUES (3, 2, 1)",
			"INSERT INTO posts (id, author, title) VALUES (4, 1, 't')", "INSERT INTO posts (id, author) VALUES (5, 77)", "UPDATE users SET id = 50 WHERE id = 2",
			"DELETE FROM users WHERE id = 1", "SELECT coalesce(answers, -id) FROM posts ORDER BY id", "INSERT INTO visits (n) VALUES (1), (1)", "SELECT page FROM visits")
		indexes := map[*rig.Server]string{
			postgres: "SELECT count(*) FROM pg_indexes WHERE tablename = 'users'",
			mysql:    "SELECT count(DISTINCT index_name) FROM information_schema.statistics WHERE table_schema = database() AND table_name = 'users'",
			nil:      "SELECT count(*) + 1 FROM pragma_index_list('users')",
		}
		r.target.has(indexes[to], map[bool]string{false: "4", true: "5"}[to == mysql]) // there, email has one for its hash and one for its prefix

		// The cutover can be taken back with the rows, and repeated.
		r.takeBack()
		r.target.run("INSERT INTO posts (id, author) VALUES (9, 99)", "DELETE FROM posts WHERE id = 9")
		r.lacks(otherZone)
		agree(s, r.target, "INSERT INTO posts (id, author) VALUES (9, 99)", "SELECT id FROM posts ORDER BY id")
	})
}

func TestTranslationFollowsMigrations(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		r := newTranslator(t, from, to)
		s := r.source
		s.exactTables()
		s.run(`CREATE TABLE t (id int PRIMARY KEY, rate decimal(5,2), code varchar(5), a int NOT NULL DEFAULT 1, b int DEFAULT 2, c int, d int, gone int, n int,
			was varchar(9), CONSTRAINT one_c UNIQUE (c))`, "CREATE INDEX by_code ON t (code)", "CREATE INDEX by_n ON t (n)", "CREATE INDEX by_gone ON t (gone)",
			"CREATE TABLE old (id int PRIMARY KEY)", "CREATE TABLE rekeyed (a int NOT NULL, b int NOT NULL, CONSTRAINT k PRIMARY KEY (a))",
			"CREATE TABLE keyless (a int)", "CREATE TABLE retyped (id int PRIMARY KEY, at varchar(9))")
		r.converge(ddl.Current)
		r.target.run("CREATE INDEX own ON t (d)", "ALTER TABLE t ADD mine int", "INSERT INTO t (id, a, d, n, gone) VALUES (0, 0, 0, 5, 5)")
		s.run("INSERT INTO t (id, a, d, n) VALUES (0, 0, 0, 5)", s.either(
			"ALTER TABLE t ALTER id TYPE bigint, ALTER rate TYPE decimal(20,4), ALTER code TYPE text, ALTER a DROP NOT NULL, ALTER a DROP DEFAULT, "+
				"ALTER d SET NOT NULL, DROP CONSTRAINT one_c, ALTER n TYPE text, ALTER was TYPE varchar(4)",
			"ALTER TABLE t MODIFY id bigint, MODIFY rate decimal(20,4), MODIFY code varchar(700), MODIFY a int, MODIFY d int NOT NULL, DROP INDEX one_c, "+
				"MODIFY n varchar(9), MODIFY was varchar(4)"),
			"ALTER TABLE t ALTER b SET DEFAULT 3", "ALTER TABLE t DROP COLUMN gone", "ALTER TABLE t ADD label varchar(9)", "CREATE UNIQUE INDEX one_label ON t (label)",
			"ALTER TABLE t ADD verified int NOT NULL DEFAULT 1", "ALTER TABLE t ALTER verified SET DEFAULT 0", "ALTER TABLE t ADD extra int DEFAULT 4",
			"ALTER TABLE t "+s.either("ALTER extra DROP DEFAULT", "MODIFY extra int"), "DROP TABLE old", "ALTER TABLE rekeyed DROP "+s.either("CONSTRAINT k", "PRIMARY KEY")+", ADD PRIMARY KEY (a, b)",
			"ALTER TABLE keyless ADD PRIMARY KEY (a)", "ALTER TABLE retyped "+s.either("ALTER at TYPE date USING NULL", "MODIFY at date"))
		// The sink has been faster.
		r.target.run("ALTER TABLE t ADD label "+map[bool]string{false: "text", true: "longtext"}[to == mysql], "ALTER TABLE t ADD verified integer DEFAULT 1",
			"ALTER TABLE t ADD extra integer DEFAULT 4")
		r.lacks()
		agree(s, r.target, "INSERT INTO t (id, rate, code, c, d, n, label) VALUES (3000000000, 1234567890123456.2345, 'longer code', 1, 1, 'x', 'l')",
			"INSERT INTO t (id, c, d) VALUES (2, 1, 1)", "INSERT INTO t (id) VALUES (3)", "INSERT INTO t (id, d, label) VALUES (4, 1, 'l')",
			"UPDATE t SET verified = NULL", "SELECT t.gone FROM t", "SELECT id FROM old", "SELECT a FROM t ORDER BY id", "SELECT b FROM t WHERE id > 0",
			"SELECT verified FROM t ORDER BY id", "SELECT extra FROM t ORDER BY id", "SELECT n FROM t ORDER BY id", "SELECT code FROM t ORDER BY id",
			"INSERT INTO rekeyed VALUES (1, 1), (1, 2)", "INSERT INTO rekeyed VALUES (1, 1)", "INSERT INTO keyless VALUES (1), (1)")
		if to != nil { // SQLite has no limits
			agree(s, r.target, "UPDATE t SET was = 'longer'", "SELECT rate FROM t ORDER BY id", "INSERT INTO retyped VALUES (1, 'never')",
				"UPDATE t SET label = 'far too long' WHERE id = 2")
		}
		r.target.run("UPDATE t SET mine = 1", "DROP INDEX own"+map[bool]string{true: " ON t"}[to == mysql])
		r.takeBack()
		r.target.has("SELECT sum(mine) FROM t", "3")
	})
}

// The application has created its schema in both databases.
func TestEquivalentSchemaIsNoDifference(t *testing.T) {
	t.Parallel()
	eachOtherPair(t, func(t *testing.T, from, to *rig.Server) {
		r := newTranslator(t, from, to)
		for i, d := range []database{r.source, r.target} {
			d.exactTables()
			counter, big, token := d.either("bigserial", "bigint unsigned AUTO_INCREMENT"), d.either("bigint", "bigint unsigned"), d.either("uuid", "char(36)")
			if d.Server == nil {
				counter, big = "integer", "integer"
			}
			d.run(fmt.Sprintf(`CREATE TABLE USERS (ID %s PRIMARY KEY, EMAIL varchar(50) NOT NULL, CREDIT decimal(8,2) DEFAULT %s, TOKEN %s, ACTIVE boolean DEFAULT true,
				SEEN %s DEFAULT CURRENT_TIMESTAMP, CONSTRAINT one%d UNIQUE (EMAIL), CONSTRAINT some%[5]d CHECK (CREDIT >= 0))`,
				counter, []string{"1.5", "1.50"}[i], token, d.either("timestamp(0)", "datetime"), i),
				fmt.Sprintf("CREATE TABLE POSTS (ID int PRIMARY KEY, AUTHOR %s, CONSTRAINT fk%d FOREIGN KEY (AUTHOR) REFERENCES USERS (ID) ON DELETE CASCADE)", big, i),
				fmt.Sprintf("CREATE INDEX by%d ON POSTS (AUTHOR%s)", i, []string{"", ", ID"}[i]), "CREATE VIEW EMAILS AS SELECT EMAIL FROM USERS")
		}
		if r.lacks(otherZone); len(r.resolved) > 0 {
			t.Errorf("the target was changed: %q", r.resolved)
		}
		r.source.run("ALTER TABLE POSTS DROP "+r.source.either("CONSTRAINT", "FOREIGN KEY")+" fk0", "ALTER TABLE USERS DROP CONSTRAINT one0")
		if to == nil {
			if got := r.converge(ddl.Cutover); !strings.Contains(got, "foreign key on") || !strings.Contains(got, "unique index on") {
				t.Errorf("the obstacles are %s", got)
			}
			return
		}
		r.lacks(otherZone)
		agree(r.source, r.target, "INSERT INTO POSTS VALUES (1, 77)", "INSERT INTO USERS (EMAIL) VALUES ('a'), ('a')")
	})
}

func TestWhatPostgresHasAlone(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"mysql": mysql, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTranslator(t, postgres, to)
			r.source.run("CREATE SEQUENCE tickets INCREMENT 5 START 100", "CREATE SEQUENCE spare",
				`CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval('tickets'), name text CHECK (name ~ '^a'), salt text DEFAULT md5(random()::text), doc jsonb, gone date,
					twice int GENERATED ALWAYS AS (2 * id) STORED, place int UNIQUE DEFERRABLE, up int REFERENCES t DEFERRABLE INITIALLY DEFERRED, secret int UNIQUE)`,
				"CREATE TABLE u (id int PRIMARY KEY DEFAULT nextval('tickets'))", "CREATE TABLE child () INHERITS (u)", "CREATE TABLE skipped (id serial PRIMARY KEY)",
				"ALTER TABLE u ADD other int REFERENCES skipped", "CREATE UNIQUE INDEX folded ON t (lower(name))", "CREATE INDEX docs ON t USING gin (doc)",
				"CREATE UNIQUE INDEX living ON t (name) WHERE gone IS NULL", "CREATE INDEX ON t (up) WHERE name LIKE 'a%'", "CREATE VIEW names AS SELECT name FROM t",
				"CREATE MATERIALIZED VIEW frozen AS SELECT 1", "CREATE VIEW inner_view AS SELECT * FROM skipped", "CREATE VIEW outer_view AS SELECT * FROM inner_view",
				"CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'", "CREATE FUNCTION noop() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
				"CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION noop()", "CREATE POLICY mine ON t USING (true)",
				"CREATE TABLE files (id int PRIMARY KEY, content oid)", "SELECT lo_create(0)", "CREATE TABLE days (id int PRIMARY KEY, n int) PARTITION BY RANGE (id)",
				"CREATE TABLE early PARTITION OF days (UNIQUE (n)) DEFAULT", "CREATE UNIQUE INDEX inherited ON days (id, n)", "CREATE UNIQUE INDEX local ON early (n)")
			r.selection = sqldb.Selection{ExcludeTables: []string{"skipped"}, ExcludeColumns: []string{"t.secret"}}
			want := []string{
				"check t.t_name_check", "generated column t.twice", "deferrable key t.t_place_key", "child table u.child", "index t.docs", "materialized view frozen",
				"function one", "trigger t.touch", "policy t.mine", "large objects db", "partition constraint days.early_n_key", "partition constraint days.local",
			}
			hasSequences := to != nil && !rig.IsMySQL()
			if !hasSequences {
				want = append(want, "sequence tickets", "sequence spare")
			}
			if to == nil {
				want = append(want, "counter child.id")
			} else {
				want = append(want, "index t.living", "deferred foreign key t.t_up_fkey")
			}
			r.lacks(append(want, "default t.salt", "index t.folded", "view names")...)
			if hasSequences {
				agree(r.source, r.target, "INSERT INTO t (name) VALUES ('a')", "INSERT INTO u (other) VALUES (NULL)", "SELECT id FROM t UNION ALL SELECT id FROM u")
			}

			r.target.run("CREATE VIEW NAMES AS SELECT name FROM t", "CREATE UNIQUE INDEX folded ON t (place, id)")
			if to == nil {
				want = append(want, "default t.salt")
				agree(r.source, r.target, "INSERT INTO t (id, name, gone) VALUES (1, 'a', NULL)", "INSERT INTO t (id, name) VALUES (2, 'a')")
			} else {
				r.target.run("ALTER TABLE t MODIFY salt longtext DEFAULT (md5(uuid()))")
			}
			r.lacks(want...)
		})
	}
}

func TestWhatMySQLHasAlone(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]*rig.Server{"postgres": postgres, "sqlite": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTranslator(t, mysql, to)
			r.source.run("SET sql_mode = ''", `CREATE TABLE t (id int PRIMARY KEY, n int, email varchar(50) COLLATE utf8mb4_general_ci, url text COLLATE utf8mb4_bin,
				posted datetime DEFAULT '0000-00-00 00:00:00', changed datetime DEFAULT '2000-01-01' ON UPDATE CURRENT_TIMESTAMP, twice int AS (2 * n),
				hidden int INVISIBLE, up int, UNIQUE KEY (email), UNIQUE KEY (url(3)), FULLTEXT KEY words (email), KEY (n),
				CONSTRAINT loose FOREIGN KEY (up) REFERENCES t (id) ON DELETE CASCADE)`,
				"CREATE VIEW emails AS SELECT email FROM t", "CREATE PROCEDURE tidy() DELETE FROM t", "CREATE TRIGGER stamp BEFORE INSERT ON t FOR EACH ROW SET @a = 1",
				"CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO CALL tidy()")
			want := []string{"default t.posted", "generated column t.twice", "invisible column t.hidden", "index t.words", "view emails", otherZone}
			others := []string{"procedure tidy", "trigger t.stamp", "event nightly"}

			// MariaDB hides the triggers and the actions of foreign keys from a user who can only read.
			reader := "reader_" + r.source.name()
			r.source.run("CREATE USER "+reader+"@'127.0.0.1'", "GRANT SELECT ON "+r.source.name()+".* TO "+reader+"@'127.0.0.1'")
			r.sourceURL = strings.Replace(r.source.URL, mysql.Admin+"@", reader+"@", 1)
			first := []string{"triggers of db", "events of db", "routines of db"}
			if to == nil {
				first = append(first, "case-insensitive key t.email")
			}
			r.lacks(append(want, first...)...)
			r.sourceURL = r.source.URL
			r.target.run("CREATE UNIQUE INDEX mine ON t (lower(email))")
			r.lacks(append(want, others...)...)

			const touched = "SELECT id FROM t WHERE changed > '2025-01-01' ORDER BY id"
			agree(r.source, r.target, "INSERT INTO t (id, n, url) VALUES (1, 1, 'abcd'), (2, 1, NULL), (3, 1, NULL)", "INSERT INTO t (id, url) VALUES (9, 'abce')",
				"UPDATE t SET n = id WHERE id < 3", "UPDATE t SET n = 5, changed = '2001-01-01' WHERE id = 3", touched,
				"INSERT INTO t (id, up) VALUES (4, 1)", "DELETE FROM t WHERE id = 1", "SELECT id FROM t ORDER BY id")
			if to != nil {
				agree(r.source, r.target, "UPDATE t SET n = 6, changed = changed WHERE id = 3", touched, "UPDATE t SET n = 7 WHERE id = 3", touched)
			}
		})
	}
}

// Without pg_dump, or between MySQL and MariaDB, this comparer makes the tables.
func TestTranslationWithinOneKind(t *testing.T) {
	t.Parallel()
	for name, server := range map[string]*rig.Server{"postgres": postgres, "mysql": mysql} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newTranslator(t, server, server)
			r.source.run(cdc.Statements(t, "testdata/library_"+name+".sql")...)
			if got := r.converge(ddl.Cutover); !strings.Contains(got, "view titles") || strings.Contains(got, "default") {
				t.Errorf("the obstacles are %s", got)
			}
			r.source.run("CREATE TABLE pages (url text NOT NULL, n int DEFAULT 1, PRIMARY KEY (url" + r.source.either("", "(100)") + "))")
			r.converge(ddl.Cutover)
			agree(r.source, r.target, "INSERT INTO pages (url) VALUES ('/a')", "INSERT INTO pages (url) VALUES ('/a')", "SELECT n FROM pages")
		})
	}
}

func TestTranslationOfManyTables(t *testing.T) {
	t.Parallel()
	for name, from := range map[string]*rig.Server{"postgres": postgres, "mysql": crowded} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, tables := newTranslator(t, from, nil), testkit.Size(20, 5000)
			for i := range tables {
				r.source.run(fmt.Sprintf("CREATE TABLE t%d (id %s PRIMARY KEY, n int DEFAULT 1 UNIQUE, up int, FOREIGN KEY (up) REFERENCES t%d (id))",
					i, r.source.either("serial", "int AUTO_INCREMENT"), i/2))
			}
			comparer := across.New(r.open(r.sourceURL, sqldb.Read), r.ledger.DB, r.selection, r)
			digest := func() string {
				text, err := comparer.Digest(t.Context())
				r.must(err)
				return text
			}
			start, before := time.Now(), digest()
			t.Log("digest:", time.Since(start))
			start = time.Now()
			r.lacks()
			t.Log("cutover:", time.Since(start))
			start = time.Now()
			r.lacks()
			t.Log("comparison:", time.Since(start))

			last := fmt.Sprint("t", tables-1)
			if r.source.run("INSERT INTO "+last+" (n) VALUES (1)", "TRUNCATE "+last, "CREATE TEMPORARY TABLE scratch (n int)"); digest() != before {
				t.Error("the digest has changed without the schema")
			}
			for _, migration := range []string{"ALTER n SET DEFAULT 2", "ADD m int", "ADD UNIQUE (m)", "ADD CHECK (m > 0)", "RENAME TO other"} {
				if r.source.run("ALTER TABLE " + last + " " + migration); digest() == before {
					t.Errorf("the digest has missed %s", migration)
				}
				before = digest()
			}
		})
	}
}
