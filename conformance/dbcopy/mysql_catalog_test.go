package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/across"
	mysqlddl "github.com/weirstream/weir/internal/tools/dbcopy/ddl/mysql"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// These tests drive the comparer of two MySQL databases, without a copy.

func loadMySQLSchema(d database) {
	d.t.Helper()
	text, err := os.ReadFile("testdata/schema_mysql.sql")
	if err != nil {
		d.t.Fatal(err)
	}
	for statement := range strings.SplitSeq(strings.TrimSuffix(string(text), ";;\n"), ";;\n") {
		d.run(statement)
	}
}

type mysqlCatalogs struct {
	*mysqlddl.Comparer
	t      *testing.T
	target *sqldb.DB
	facts  ddl.Facts
}

func compareMySQL(t *testing.T, source, target string, selection sqldb.Selection) *mysqlCatalogs {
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
		t.Cleanup(func() { db.Close(t.Context()) })
		return db
	}
	c, from, to := &mysqlCatalogs{t: t, target: open(target), facts: ddl.Facts{}}, open(source), open(target)
	c.Comparer = mysqlddl.New(from, to, selection, across.New(from, to, selection, c))
	return c
}

func (c *mysqlCatalogs) Facts(context.Context) (ddl.Facts, error) { return c.facts, nil }

func (*mysqlCatalogs) Followed(context.Context) (func(sqldb.Name) bool, error) {
	return func(sqldb.Name) bool { return false }, nil
}

func (*mysqlCatalogs) SendRow(context.Context, *sqldb.Table) error { return errors.ErrUnsupported }

func (c *mysqlCatalogs) choose(phase ddl.Phase) ddl.Choice {
	c.t.Helper()
	found, err := c.Compare(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, o := range found.Objects {
		c.facts[o] = ddl.Fact{Created: true}
	}
	return ddl.Choose(found.Differences, c.facts, ddl.Everything(phase, true))
}

// reach resolves the differences up to a phase, and returns the obstacles. Only a few rounds may be needed, and no statement may fail.
func (c *mysqlCatalogs) reach(phase ddl.Phase) (obstacles []string) {
	c.t.Helper()
	for round := 0; ; round++ {
		choice := c.choose(phase)
		if len(choice.Due) == 0 {
			for _, d := range choice.Blocked {
				obstacles = append(obstacles, d.String()+": "+d.Obstacle)
			}
			return obstacles
		}
		for _, d := range choice.Due {
			if round == 2 {
				c.t.Fatalf("%s stays after %q", d.Object, d.Statements)
			}
			if err := c.target.Exec(c.t.Context(), d.Statements...); err != nil {
				c.t.Fatalf("%s: %v", d.Object, err)
			}
		}
	}
}

// complete goes through the phases, of which none may have an obstacle.
func (c *mysqlCatalogs) complete() {
	c.t.Helper()
	for phase := ddl.Open; phase <= ddl.Cutover; phase++ {
		if obstacles := c.reach(phase); obstacles != nil {
			c.t.Fatal(obstacles)
		}
	}
}

const (
	indexesOfUsers = "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = database() AND table_name = 'users' ORDER BY 1"
	activeObjects  = `SELECT (SELECT count(*) FROM information_schema.triggers WHERE trigger_schema = database()) +
		(SELECT count(*) FROM information_schema.events WHERE event_schema = database()) +
		(SELECT count(*) FROM information_schema.referential_constraints WHERE constraint_schema = database())`
)

func TestMySQLSchemaArrivesByPhase(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	loadMySQLSchema(source)
	c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
	c.reach(ddl.Open)
	target.has(indexesOfUsers, "PRIMARY")
	c.reach(ddl.Loaded)
	target.has("SELECT count(*) FROM ("+indexesOfUsers+") x", "4")
	c.reach(ddl.Current)
	target.has(activeObjects, "0")

	cutover := c.choose(ddl.Cutover).Due
	c.reach(ddl.Cutover)
	for _, d := range slices.Backward(cutover) {
		if err := c.target.Exec(t.Context(), d.Undo...); err != nil {
			t.Fatal(err)
		}
	}
	target.has(activeObjects, "0")
	c.reach(ddl.Cutover)
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)

	target.run("INSERT INTO users (email, nick) VALUES ('new', 'n')", "INSERT INTO users (email, mood) VALUES ('glad', '👍')")
	target.has("SELECT concat_ws(' ', nick, mood, greeting) FROM users ORDER BY id", "n123 👎 hi 👋,👍 hi 👋")
	target.has("SELECT what FROM audit ORDER BY id", `\new,\glad`)
}

func TestMySQLMigrationsArrive(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	loadMySQLSchema(source)
	c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
	c.complete()
	target.run("INSERT INTO digits VALUES (0)", "INSERT INTO readings VALUES (1, '2020-01-01')", "INSERT INTO users (id, email) VALUES (500, '0.0.0')", "TRUNCATE audit")
	for _, migration := range [][]string{
		{"ALTER TABLE digits ADD a int NOT NULL DEFAULT 5 FIRST, ADD b text, ADD c varchar(3) NOT NULL DEFAULT 'é'", "ALTER TABLE digits ALTER a DROP DEFAULT"},
		{"ALTER TABLE digits MODIFY a bigint AFTER b, MODIFY c char(9) CHARACTER SET latin1 DEFAULT 'x', ADD UNIQUE (a, n), ADD KEY (c)"},
		{"ALTER TABLE digits DROP PRIMARY KEY, ADD PRIMARY KEY (n, c), DROP b, COMMENT 'ten', ADD CONSTRAINT small CHECK (n < 99)"},
		{"ALTER TABLE users DROP KEY z_first, ADD KEY z_first (nick), DROP CONSTRAINT cheap, ADD CONSTRAINT cheap CHECK (price < 9), COMMENT '', STATS_PERSISTENT=DEFAULT"},
		{"ALTER TABLE users DROP shout, DROP KEY by_nick, MODIFY mood enum('👍', '👎', 'why?', '🙂') COLLATE utf8mb4_bin NOT NULL DEFAULT '🙂'", "ALTER TABLE users ADD shout int AS (1 + price)"},
		{
			"ALTER TABLE tags DROP FOREIGN KEY tags_ibfk_1", "ALTER TABLE lines_of MODIFY head bigint NOT NULL", "ALTER TABLE tags MODIFY weight bigint",
			"ALTER TABLE tags ADD CONSTRAINT tags_ibfk_1 FOREIGN KEY (weight) REFERENCES lines_of (head)",
		},
		{"ALTER TABLE tags ADD id int AUTO_INCREMENT PRIMARY KEY FIRST", "ALTER TABLE pages CONVERT TO CHARACTER SET utf8mb4"},
		{"ALTER TABLE readings ADD PARTITION (PARTITION p4 VALUES LESS THAN (2024))", "ALTER TABLE readings REORGANIZE PARTITION p1, p2 INTO (PARTITION p2 VALUES LESS THAN (2022))"},
		{"ALTER TABLE spread REMOVE PARTITIONING", "ALTER TABLE audit PARTITION BY KEY (id) PARTITIONS 2", "ALTER TABLE places ENGINE=MyISAM"},
		{"RENAME TABLE digits TO numerals", "DROP VIEW a_top", "CREATE TABLE a_top (id int PRIMARY KEY)", "DROP TABLE spread", "CREATE VIEW spread AS SELECT 1 AS id"},
		{"CREATE OR REPLACE VIEW z_base AS SELECT id FROM users", "DROP FUNCTION half", "DROP PROCEDURE tidy", "CREATE PROCEDURE tidy(n int) DO 1"},
		{"DROP TRIGGER m_between", "CREATE TRIGGER n_now_first BEFORE INSERT ON users FOR EACH ROW PRECEDES z_runs_first DO 1", "ALTER EVENT nightly DISABLE"},
		{"/*M! ALTER SEQUENCE tickets INCREMENT 7 */", "/*M! DO nextval(tickets) */", "/*M! ALTER TABLE prices DROP SYSTEM VERSIONING */", "DROP EVENT nightly"},
	} {
		before, _ := c.Digest(t.Context())
		source.run(migration...)
		if after, err := c.Digest(t.Context()); err != nil || after == before {
			t.Errorf("the digest stays after %q: %v", migration, err)
		}
		c.complete()
		copycmd.CheckSchemasEqual(t, source.URL, target.URL)
		if strings.Contains(migration[0], "ADD a int") {
			target.has("SELECT concat_ws(' ', a, b, c) FROM digits", "5 é")
		}
	}
	target.has("SELECT count(*) FROM readings", "1")

	before, _ := c.Digest(t.Context())
	source.run("INSERT INTO audit (what) VALUES ('x')", "ANALYZE TABLE users")
	if after, _ := compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).Digest(t.Context()); after != before {
		t.Error("the digest changes with the rows")
	}
}

func TestMySQLProgramsUseTheTargetsDatabase(t *testing.T) {
	t.Parallel()
	source, target, other := create(t, mysql), create(t, mysql), create(t, mysql)
	named := strings.NewReplacer("$db", source.name(), "$other", other.name()).Replace
	other.run("CREATE TABLE rates (n int)", "INSERT INTO rates VALUES (10)")
	source.run(named("CREATE TABLE $db (id int PRIMARY KEY)"), "CREATE TABLE log (id int)",
		named("CREATE VIEW near AS SELECT $db.id FROM $db"), named("CREATE VIEW far AS SELECT id * n AS v FROM $db, $other.rates"),
		named("CREATE TRIGGER $db.noted AFTER INSERT ON $db.$db FOR EACH ROW INSERT INTO $db.log SELECT $db.id FROM $db"))
	compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).complete()
	target.run(named("INSERT INTO $db VALUES (4)"))
	target.has("SELECT concat_ws(' ', near.id, v, log.id) FROM near, far, log", "4 40 4")
	source.has("SELECT count(*) FROM log", "0")
}

func TestMySQLSelectionLeavesOutWhatDependsOnIt(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	loadMySQLSchema(source)
	lacksTriggers := func(selection sqldb.Selection) {
		c := compareMySQL(t, source.URL, target.URL, selection)
		for phase := ddl.Open; phase <= ddl.Cutover; phase++ {
			obstacles := c.reach(phase)
			if want := map[ddl.Phase]int{ddl.Cutover: 4}[phase]; len(obstacles) != want || strings.Count(strings.Join(obstacles, ""), "excluded or renamed") != want {
				t.Fatal(obstacles)
			}
		}
	}
	lacksTriggers(sqldb.Selection{ExcludeTables: []string{"audit", "lines_of"}, ExcludeColumns: []string{"users.nick"}})
	target.has("SELECT count(*) FROM ("+indexesOfUsers+") x", "4")
	target.has("SELECT routine_name FROM information_schema.routines WHERE routine_schema = database() ORDER BY 1", "early,half")
	target.has("SELECT count(*) FROM information_schema.views WHERE table_schema = database()", "0")
	target.has(activeObjects, "1")
	target.run("INSERT INTO users (email, shout) VALUES ('a', 'B')")

	for _, prefix := range []string{"a_", "b_"} { // beside those
		lacksTriggers(sqldb.Selection{Tables: []string{"users", "pages", "desks"}, TargetName: prefix + "${table}"})
	}
	target.has("SELECT concat(table_name, ' ', referenced_table_name) FROM information_schema.referential_constraints "+
		"WHERE constraint_schema = database() ORDER BY 1", "a_pages a_users,b_pages b_users,pages users")
}

func TestMySQLHiddenObjectsAreObstacles(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	loadMySQLSchema(source)
	user := source.name() + "_reader"
	source.run("CREATE USER "+user, "GRANT SELECT ON "+source.name()+".* TO "+user)
	url := strings.Replace(source.URL, mysql.Admin+"@", user+"@", 1)
	for round := 0; ; round++ {
		obstacles := compareMySQL(t, url, target.URL, sqldb.Selection{}).reach(ddl.Cutover)
		if obstacles == nil {
			break
		}
		for _, obstacle := range obstacles {
			_, grant, found := strings.Cut(obstacle, "Run there: ")
			if !found || round == 2 {
				t.Fatal(obstacle)
			}
			source.run(grant)
		}
	}
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)

	c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
	c.complete()
	source.run("REVOKE TRIGGER, EVENT ON " + source.name() + ".* FROM " + user)
	blind := compareMySQL(t, url, target.URL, sqldb.Selection{})
	blind.facts = c.facts
	if choice := blind.choose(ddl.Cutover); len(choice.Due) > 0 || len(choice.Blocked) != 2 {
		t.Errorf("without the privileges, %v are due, and %v blocked", choice.Due, choice.Blocked)
	}
}

func TestMySQLAndMariaDBUnderstandEachOther(t *testing.T) {
	if !rig.IsMySQL() {
		t.Skip("it needs MYSQLBIN")
	}
	mine, theirs := create(t, mysql), create(t, mysql)
	loadMySQLSchema(mine)
	t.Setenv("MYSQLBIN", "")
	maria := rig.MariaDB()
	t.Cleanup(func() { _ = maria.Stop() })
	hers, back := create(t, maria), create(t, maria)
	loadMySQLSchema(back)
	for _, p := range []struct {
		source, target database
		obstacles      []string
	}{{mine, hers, []string{"modern.by_case"}}, {back, theirs, []string{"tickets", "history"}}} {
		c := compareMySQL(t, p.source.URL, p.target.URL, sqldb.Selection{})
		obstacles := slices.DeleteFunc(c.reach(ddl.Cutover), func(o string) bool { // each flavor has its own defaults
			_, statement, _ := strings.Cut(o, "Run there: ")
			return strings.HasPrefix(statement, "SET GLOBAL")
		})
		if !slices.EqualFunc(obstacles, p.obstacles, strings.Contains) {
			t.Errorf("got the obstacles %q, want %q", obstacles, p.obstacles)
		}
		p.target.run("INSERT INTO users (email, nick) VALUES ('new', 'a')")
		p.target.has("SELECT count(*) FROM a_top", "1")
		haveAlike(p.source, p.target, "SELECT count(*) FROM information_schema.tables WHERE table_schema = database() AND table_type <> 'SEQUENCE'")
		p.target.has("SELECT concat_ws(' ', shout, mood, greeting, token, twice, secret) FROM users", "A123 👎 hi 👋 tx 3.00 7")
		p.target.has("SELECT column_name FROM information_schema.columns WHERE table_schema = database() AND extra LIKE '%INVISIBLE%'", "secret")
	}
}

func TestMySQLManyTablesCompareQuickly(t *testing.T) {
	t.Parallel()
	source, target := create(t, crowded), create(t, crowded)
	tables := testkit.Size(100, 5000)
	for i := range tables {
		source.run(fmt.Sprintf("CREATE TABLE t%d (id int AUTO_INCREMENT PRIMARY KEY, a varchar(20) DEFAULT 'x', b int, c datetime, d text, KEY (a), KEY (b))", i))
	}
	c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
	if n := len(c.choose(ddl.Cutover).Due); n != tables {
		t.Errorf("%d small tables take %d steps", tables, n)
	}
	c.reach(ddl.Cutover)
	for _, step := range []string{"compare", "digest", "next digest"} {
		start := time.Now()
		if step == "compare" {
			c.choose(ddl.Cutover)
		} else if _, err := c.Digest(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Logf("%d tables: %s takes %v", tables, step, time.Since(start))
	}
}
