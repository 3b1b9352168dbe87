package dbcopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
)

// An upgrade of the C library can change a collation under an index. A search for the keys after one key then skips rows.
func TestFinishReadsTheRowsThatAnIndexHides(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(`CREATE TABLE t (k text COLLATE "C" PRIMARY KEY)`, "INSERT INTO t VALUES ('A'), ('B'), ('a'), ('b')",
		"ALTER DATABASE "+source.name()+" SET enable_seqscan = off", "ALTER DATABASE "+source.name()+" SET enable_sort = off")
	c.Run()
	says(t, c.Do("verify"), 0)
	const other = "(SELECT oid FROM pg_collation WHERE collname = 'und-x-icu')"
	source.run("UPDATE pg_index SET indcollation = "+other+"::text::oidvector WHERE indrelid = 't'::regclass",
		"UPDATE pg_attribute SET attcollation = "+other+" WHERE attrelid IN ('t'::regclass, 't_pkey'::regclass) AND attnum = 1")
	target.run("DELETE FROM t WHERE k >= 'a'")
	says(t, c.Do("finish", "--rate", "8"), 1, "k='a': missing from the copy", "k='b': missing from the copy")
	target.run("INSERT INTO t VALUES ('a'), ('b')")
	says(t, c.Do("finish", "--rate", "8"), 0, "4 rows in 1 table")
}

// PostgreSQL has no operator for a domain over an enum and a literal. At this rate, the table has two pages.
func TestVerifyOfAKeyThatNoLiteralCanBeComparedWith(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	for _, db := range []database{source, target} {
		db.run("CREATE TYPE mood AS ENUM ('sad', 'ok')", "CREATE DOMAIN feeling AS mood", "CREATE TABLE t (k feeling, n int, PRIMARY KEY (k, n))",
			"INSERT INTO t SELECT 'ok', generate_series(1, 150)")
	}
	says(t, copyOf(t, source, target).Do("verify", "--rate", "400"), 0, "150 rows")
}

func TestRepairOfAKeyThatTheSourceCannotHold(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run("CREATE TABLE t (id uuid PRIMARY KEY)", "INSERT INTO t VALUES (gen_random_uuid())",
		"CREATE TABLE b (id bytea PRIMARY KEY)", "INSERT INTO b VALUES ('a')")
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("UPDATE t SET id = 'test'", "INSERT INTO b VALUES ('test'), (5)")
	says(t, c.Do("verify", "--repair", "--yes", "--max-lag", "10s"), 0, "2 rows in 2 tables")
	target.has("SELECT hex(id) FROM b", "61")
}

func TestRepairFindsEachKeyOfMySQL(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	keys := map[string][4]string{
		"bits": {"bit(12)", "0", "49", "300"}, "floats": {"float", "0", "0.1", "0.2"}, "enums": {"enum('2', '3', '1')", "'1'", "'2'", "'3'"},
		"years": {"year", "2000", "0", "2001"}, "times": {"time", "'00:00'", "'-100:00'", "'100:00'"},
	}
	for table, key := range keys {
		source.run("CREATE TABLE "+table+" (k "+key[0]+" PRIMARY KEY)", "INSERT INTO "+table+" VALUES ("+key[1]+"), ("+key[2]+")")
	}
	c.Run()
	says(t, c.Do("verify"), 0)
	for table, key := range keys {
		target.run("DELETE FROM "+table, "INSERT INTO "+table+" VALUES ("+key[1]+"), ("+key[3]+")")
	}
	r := c.Do("verify", "--repair", "--yes")
	for table := range keys {
		says(t, r, 0, table+": delete 1 row from the copy, and send")
		haveAlike(source, target, "SELECT k + 0 FROM "+table+" ORDER BY 1")
	}
}

// PostgreSQL's time cannot hold a duration, so the user creates such a column as an interval.
func TestTimeOfMySQLEqualsAnInterval(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, postgres)
	source.run("CREATE TABLE keyed (id int PRIMARY KEY, took time(3))", "INSERT INTO keyed VALUES (1, '838:59:59'), (2, '-01:02:03.5'), (3, '00:00')",
		"CREATE TABLE keyless AS SELECT * FROM keyed")
	target.run("CREATE TABLE keyed (id int PRIMARY KEY, took interval)", "CREATE TABLE keyless (id int NOT NULL, took interval)")
	c.Run()
	says(t, c.Do("finish"), 0, "6 rows in 2 tables")
	target.has("SELECT extract(epoch FROM took)::float8::text FROM keyed ORDER BY id", "3020399,-3723.5,0")
}

// The sink and the cutover each write one of the tables.
func TestRareTypesAreCopiedWithAndWithoutAKey(t *testing.T) {
	t.Parallel()
	for name, to := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, to)
			source.run("CREATE EXTENSION hstore", "CREATE TABLE keyed (id int PRIMARY KEY, pairs hstore, lists hstore[], flags bit(12)[], grid bytea[])",
				`INSERT INTO keyed VALUES (1, 'a=>1', ARRAY['a=>1, b=>NULL'::hstore, NULL], '{000100000010,NULL}', '{a,NULL}'), (2, '', '{}', '{}', '{}')`,
				"INSERT INTO keyed (id) VALUES (3)", "CREATE TABLE keyless AS SELECT * FROM keyed", "INSERT INTO keyless (id, grid) VALUES (4, '{{a},{b}}')")
			c.Run("--target-name", "the_${table}")
			says(t, c.Do("finish"), 0, "7 rows in 2 tables")
			const values = "SELECT concat(pairs, lists, flags, grid) FROM the_%s WHERE id < 3 ORDER BY id"
			withoutSpaces := strings.NewReplacer(" ", "").Replace
			if keyed, keyless := target.value(fmt.Sprintf(values, "keyed")), target.value(fmt.Sprintf(values, "keyless")); withoutSpaces(keyed) != withoutSpaces(keyless) {
				t.Errorf("the sink has written %s, and the cutover %s", keyed, keyless)
			}
		})
	}
}

func TestRowsWithoutColumnsAreCounted(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	source.run("CREATE TABLE t ()", "INSERT INTO t DEFAULT VALUES")
	target.run("CREATE TABLE t ()")
	c := copyOf(t, source, target)
	says(t, c.Do("verify", "--max-lag", "0"), 1, "missing from the copy")
	target.run("INSERT INTO t DEFAULT VALUES")
	says(t, c.Do("verify"), 0, "1 row in 1 table")
}

func TestPatternMayMatchATableThatMySQLHides(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	user := "u" + source.name()
	source.run("CREATE TABLE wp_posts (id int PRIMARY KEY)", "CREATE TABLE wp_users (id int PRIMARY KEY)", "CREATE USER "+user,
		"GRANT SELECT ON wp_posts TO "+user, "GRANT SELECT ON "+target.name()+".* TO "+user)
	target.run("CREATE TABLE wp_posts (id int PRIMARY KEY)")
	as(user, c, mysql)
	says(t, c.Do("verify", "-t", "wp_*"), 1, "MySQL hides the tables")
	says(t, c.Do("verify", "-t", "wp_posts"), 0)
}

// A limit that suits an application would end each long read, and each CREATE INDEX. MySQL has none for one user.
func TestSessionsHaveNoTimeLimit(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, _, c := pair(t, server, server)
		user, query := "u"+source.name(), "SELECT 0 /*M! + @@max_statement_time */ /*!80000 + @@max_execution_time */ = 0"
		if source.IsPostgres() {
			query = "SELECT (count(*) = 0)::int FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout') AND setting <> '0'"
			source.run("CREATE USER "+user, `DO $$ BEGIN IF current_setting('server_version_num')::int >= 170000 THEN
				ALTER USER `+user+` SET transaction_timeout = '1min'; END IF; END $$`)
		} else {
			source.run("CREATE USER "+user+" /*M! WITH MAX_STATEMENT_TIME 60 */", "GRANT SELECT ON * TO "+user)
		}
		as(user, c, server)
		endpoint, err := sqldb.Parse(c.Source)
		if err != nil {
			t.Fatal(err)
		}
		db, err := sqldb.Open(t.Context(), endpoint, sqldb.Read)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close(t.Context())
		if got, err := db.Value(t.Context(), query); got != "1" {
			t.Errorf("%s: got %q, %v", query, got, err)
		}
	})
}

// The cutover forces the policy on the copy's own user, and then looks for late changes in the table.
func TestPolicyThatBindsTheOwnerOfATableWithoutAKey(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	user := "u" + source.name()
	source.run("CREATE TABLE log (tenant text)", "INSERT INTO log VALUES ('a')", "ALTER TABLE log ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
		"CREATE POLICY own ON log USING (tenant = current_user)", "CREATE USER "+user, "ALTER DATABASE "+target.name()+" OWNER TO "+user)
	admin := c.Source
	as(user, c, postgres)
	c.Source = admin
	c.Run()
	says(t, c.Do("finish"), 0, "1 row in 1 table")
}

// The target gets the source's search path only in the cutover.
func TestNameOfATableIsComparedWithItsSchema(t *testing.T) {
	t.Parallel()
	source, target := create(t, postgres), create(t, postgres)
	for _, db := range []database{source, target} {
		db.run("CREATE SCHEMA app", "CREATE TABLE app.t ()", "CREATE TABLE t ()", "CREATE TABLE audited (name regclass PRIMARY KEY)", "INSERT INTO audited VALUES ('app.t')")
	}
	source.run("ALTER DATABASE " + source.name() + " SET search_path = app, public")
	c := copyOf(t, source, target)
	says(t, c.Do("verify", "--max-lag", "0"), 0)
	target.run("UPDATE audited SET name = 'public.t'")
	says(t, c.Do("verify", "--max-lag", "0"), 1, "name='app.t': missing from the copy")
}
