package dbcopy

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// haveAlike checks that a query has the same result in both databases.
func haveAlike(source, target database, queries ...string) {
	target.t.Helper()
	for _, query := range queries {
		target.has(query, source.value(query))
	}
}

func TestMySQLCutoverCompletesTheTarget(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"empty", "dump"} {
		t.Run(start, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, mysql, mysql)
			loadMySQLSchema(source)
			var flags []string
			if start == "dump" {
				loadMySQLSchema(target)
				target.run("DELETE FROM pages", "DELETE FROM lines_of", "DELETE FROM users", "DELETE FROM legacy", "DELETE FROM digits", "/*M! DELETE FROM desks */",
					"CREATE TABLE mine (id int)", "CREATE TRIGGER my_own AFTER DELETE ON digits FOR EACH ROW INSERT INTO mine VALUES (OLD.n)")
				flags = []string{"--triggers", "suspend"}
			}
			c.Run(flags...)
			target.await("SELECT count(*) FROM users", "1331")
			target.has("SELECT count(*) FROM information_schema.events WHERE event_schema = database()", "0")

			source.run("ALTER TABLE users ADD verified bool NOT NULL DEFAULT true AFTER id, ADD size enum('s', 'm') NOT NULL DEFAULT 'm', ADD code varchar(20)",
				"ALTER TABLE users ALTER verified SET DEFAULT false", "INSERT INTO users (email, size, nick) VALUES ('later', 'm', 'n')",
				"ALTER TABLE digits ADD quiet int NOT NULL DEFAULT 4", "ALTER TABLE digits ALTER quiet DROP DEFAULT", "ALTER TABLE places ADD name char(3) DEFAULT 'x'",
				"DROP TRIGGER m_between", "CREATE VIEW sizes AS SELECT size FROM users", "INSERT INTO legacy (head) VALUES (2)")
			source.run("/*M! INSERT INTO prices VALUES (1, 1), (2, 2) */", "/*M! UPDATE prices SET n = 3 WHERE id = 1 */")
			target.await("SELECT sum(quiet) FROM digits", "44")
			target.await("SELECT count(name) FROM places, sizes", "0")
			c.Must("finish")

			if start == "dump" {
				target.run("DROP TRIGGER my_own", "DROP TABLE mine")
			}
			copycmd.CheckSchemasEqual(t, source.URL, target.URL)
			for _, d := range []database{source, target} {
				d.run("INSERT INTO users (email, nick) VALUES ('last', 'l')", "INSERT INTO legacy (head) VALUES (2)", "DELETE FROM users WHERE id = 500")
			}
			haveAlike(source, target, "SELECT concat_ws(' ', id, nick, verified, size, mood, born, secret) FROM users WHERE id > 1820 ORDER BY id",
				"SELECT what FROM audit ORDER BY id", "SELECT count(*) FROM pages", "SELECT concat(head, n) FROM legacy ORDER BY 1")
			if !rig.IsMySQL() {
				haveAlike(source, target, "SELECT concat_ws(' ', id, n, row_start, row_end) FROM prices FOR SYSTEM_TIME ALL ORDER BY 1")
			}
		})
	}
}

// The sink has seen no record of these tables, so it knows nothing of their former shapes.
func TestMySQLMigrationsReachQuietTables(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	migrations := map[string]string{
		"renamed": "RENAME COLUMN n TO m", "retyped": "MODIFY n varchar(9)", "narrowed": "DROP n", "rekeyed": "DROP PRIMARY KEY, ADD PRIMARY KEY (n, id)",
		"numbered": "DROP PRIMARY KEY, ADD k int AUTO_INCREMENT PRIMARY KEY", "stamped": "ADD at datetime(6) NOT NULL DEFAULT now(6), ADD doc json",
	}
	for name := range migrations {
		source.run("CREATE TABLE "+name+" (id int PRIMARY KEY, n int NOT NULL)", "INSERT INTO "+name+" VALUES (1, 10), (2, 20)")
	}
	c.Run()
	rig.Wait(t, "the copy follows", func() bool { return c.Status().State == "following" })
	for name, clause := range migrations {
		source.run("ALTER TABLE " + name + " " + clause)
	}
	source.run("INSERT INTO retyped VALUES (3, 'x')", "INSERT INTO narrowed VALUES (3)", "INSERT INTO rekeyed VALUES (1, 11)", "INSERT INTO numbered (id, n) VALUES (1, 11)")
	c.Must("finish")
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)
}

func TestMySQLRemoveGivesADumpItsObjectsBack(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	for _, d := range []database{source, target} {
		d.run("CREATE TABLE t (id int PRIMARY KEY) ENGINE=MyISAM", "CREATE TRIGGER twice BEFORE INSERT ON t FOR EACH ROW SET NEW.id = 2 * NEW.id",
			"CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM t")
	}
	c.Run("--triggers", "suspend")
	source.run("INSERT INTO t VALUES (1)")
	target.await("SELECT id FROM t", "2")
	target.has(activeObjects, "0")
	c.Must("remove")
	copycmd.CheckSchemasEqual(t, source.URL, target.URL)
}

// The rows of the first copy and those of later changes take different ways.
func TestMySQLValuesKeepTheirText(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	source.run("SET sql_mode = ''", `CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, day date, at datetime(3) NOT NULL DEFAULT '0000-00-00 00:00:00',
		stamp timestamp NULL, name varchar(9) CHARACTER SET cp932, doc json)`)
	random := rand.New(rand.NewPCG(1, 2))
	insert := func() {
		var doubles []string
		for range 200 {
			doubles = append(doubles, fmt.Sprintf("%.16e", random.Float64()*100))
		}
		source.run(`INSERT INTO t (day, stamp, name, doc) VALUES ('0000-00-00', 0, x'ED4041', json_array(` + strings.Join(doubles, ", ") + `)),
			('2020-00-00', NULL, x'FA5C', json_object('a?"', 1.50, 'b', json_array(timestamp'2026-01-02 03:04:05', date'2026-01-03', time'-10:00:00', '2026-01-04'))),
			(NULL, NULL, 'plain', json_object('exact', 0.1234567890123456789012345, 'n', 7))`)
	}
	insert()
	c.Run()
	target.await("SELECT count(*) FROM t", "3")
	insert()
	source.run(`UPDATE t SET doc = json_set(doc, '$.c', date'2026-01-05') WHERE id = 5`)
	target.await("SELECT count(*) FROM t WHERE doc LIKE '%2026-01-05%'", "1") // the table is followed
	c.Must("finish")
	haveAlike(source, target, "SELECT concat_ws(' ', day, at, stamp, hex(name), doc) FROM t ORDER BY id")
	if rig.IsMySQL() {
		for _, path := range []string{`$."a?\\""`, "$.b[0]", "$.b[1]", "$.b[2]", "$.b[3]", "$.c", "$.exact"} {
			haveAlike(source, target, "SELECT coalesce(json_type(json_extract(doc, '"+path+"')), '') FROM t ORDER BY id")
		}
	}
}
