package dbcopy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// awaitAside waits until exactly some tables are set aside, and returns the remedy for each.
func awaitAside(t *testing.T, c *copycmd.Copy, want ...string) map[string]string {
	t.Helper()
	var remedies map[string]string
	rig.Wait(t, fmt.Sprint("the tables ", want, " to be set aside"), func() bool {
		var names []string
		remedies = map[string]string{}
		for _, a := range c.Status().Aside {
			_, name, _ := strings.Cut(a.Table, ".")
			names, remedies[name] = append(names, name), a.Remedy
		}
		return slices.Equal(names, want)
	})
	return remedies
}

func TestTableWithoutAKeyIsCopiedByFinish(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run(orders, "CREATE TABLE tags (post int, tag varchar(9))", "INSERT INTO tags VALUES (1, 'a'), (1, 'a'), (2, NULL)",
			"CREATE TABLE later (id int)", "INSERT INTO later VALUES (7), (7)")
		run := c.Run()
		remedies := awaitAside(t, c, "later", "tags")
		if run.Printed("is copied during weir copy finish, because it has no key") != 2 || c.Status().Aside[0].Bytes == 0 {
			t.Error("the tables are not listed with their sizes")
		}
		says(t, c.Do("verify"), 1, "still to be copied", "the tables that are followed are equal")

		source.run("UPDATE tags SET tag = 'b' WHERE post = 2", remedies["later"], "CREATE TABLE fresh (n int)", "INSERT INTO fresh VALUES (1)")
		target.await("SELECT count(DISTINCT row_id) FROM later", "2")
		awaitAside(t, c, "fresh", "tags")

		// The first attempt fills the tables, and fails on another.
		target.run("INSERT INTO orders (id) VALUES (1)")
		accept := []string{"--accept", "later.row_id"} // only MySQL has invisible columns
		says(t, c.Do("finish", accept...), 1, "tags: copied 3 rows")
		target.run("DELETE FROM orders")
		source.run("DELETE FROM tags WHERE post = 2", "INSERT INTO tags VALUES (1, 'a')")
		says(t, c.Do("finish", accept...), 0, "6 rows in 4 tables")
		target.has("SELECT tag FROM tags", "a,a,a")
	})
}

func TestDatabaseWithoutAnyKey(t *testing.T) {
	t.Parallel()
	for name, server := range map[string]*rig.Server{"postgres": postgres, "mysql": mysql} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, server, nil)
			source.run("CREATE TABLE log (line text)", "INSERT INTO log VALUES ('a')")
			run := c.Run()
			rig.Wait(t, "the copy", func() bool { return c.Status().State == "following" })
			if problems := c.Status().Problems; len(problems) > 0 {
				t.Error(problems)
			}
			run.Kill()
			c.Run().Stop()
			source.run("UPDATE log SET line = 'b'")
			says(t, c.Do("finish"), 0, "1 row in 1 table")
			target.has("SELECT line FROM log", "b")
		})
	}
}

func TestTableWithoutAReplicaIdentityIsNeverPublished(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(orders, "CREATE TABLE codes (id int NOT NULL UNIQUE, n int)", "CREATE UNLOGGED TABLE cache (id int PRIMARY KEY, n int)",
		"CREATE TABLE parts (id int NOT NULL UNIQUE, n int) PARTITION BY RANGE (id)", "CREATE TABLE part1 PARTITION OF parts FOR VALUES FROM (0) TO (10)",
		"ALTER TABLE part1 REPLICA IDENTITY FULL", "CREATE TABLE lost (id int PRIMARY KEY, n int)",
		"CREATE TABLE hits (id int PRIMARY KEY, n int) PARTITION BY RANGE (id)", "CREATE UNLOGGED TABLE hits1 PARTITION OF hits DEFAULT")
	all := []string{"cache", "codes", "hits", "lost", "parts"}
	each := func(format string) {
		for _, table := range all {
			rig.Wait(t, "writes to "+table, func() bool {
				_, err := source.ExecContext(t.Context(), fmt.Sprintf(format, table))
				return err == nil
			})
		}
	}
	each("INSERT INTO %s VALUES (1, 0), (2, 0), (3, 0)")
	c.Run()
	awaitAside(t, c, "cache", "codes", "hits")
	target.await("SELECT count(*) FROM lost", "3")
	const published = "SELECT prrelid::regclass::text FROM pg_publication_rel ORDER BY 1"
	source.has(published, "lost,orders,parts")

	source.run("ALTER TABLE lost REPLICA IDENTITY NOTHING", "CREATE TABLE part2 PARTITION OF parts FOR VALUES FROM (10) TO (20)")
	each("INSERT INTO %s VALUES (11, 0)")
	each("UPDATE %s SET n = 1")
	each("DELETE FROM %s WHERE id = 2")
	remedies := awaitAside(t, c, all...)
	source.has(published, "orders")
	source.has("SELECT relreplident::text FROM pg_class WHERE relname IN ('codes', 'lost', 'part2') ORDER BY relname", "d,n,d")
	source.run("INSERT INTO orders (id) VALUES (1)")
	target.await("SELECT count(*) FROM orders", "1")

	for _, table := range all {
		source.run(remedies[table])
	}
	each("UPDATE %s SET n = 2 WHERE id = 3")
	for _, table := range all {
		target.await("SELECT string_agg(id || '=' || n, ' ' ORDER BY id) FROM "+table, "1=1 3=2 11=1")
	}
	says(t, c.Do("verify"), 0, "16 rows in 6 tables")
}

// While a table is published, PostgreSQL refuses SET UNLOGGED, and updates without a replica identity. The manual has this way out.
func TestTableLeavesThePublicationByHand(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(orders, "CREATE TABLE cache (id int PRIMARY KEY)", "CREATE TABLE lost (id int PRIMARY KEY)", "INSERT INTO cache VALUES (1)", "INSERT INTO lost VALUES (1)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	leave := "ALTER PUBLICATION " + source.value("SELECT pubname FROM pg_publication") + " DROP TABLE "
	source.run("BEGIN", leave+"cache", "ALTER TABLE cache SET UNLOGGED", "COMMIT", "UPDATE cache SET id = 2")
	awaitAside(t, c, "cache")
	run.Stop()
	source.run("ALTER TABLE lost DROP CONSTRAINT lost_pkey", leave+"lost", "UPDATE lost SET id = 3")
	c.Run()
	awaitAside(t, c, "cache", "lost")
	says(t, c.Do("finish"), 0)
	target.has("SELECT id FROM cache UNION ALL SELECT id FROM lost", "2,3")
}

func TestTableThatLosesItsKeyInMySQL(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	source.run(orders, "CREATE TABLE lost (id int PRIMARY KEY)", "INSERT INTO lost VALUES (1), (2)")
	c.Run()
	target.await("SELECT count(*) FROM lost", "2")
	source.run("ALTER TABLE lost DROP PRIMARY KEY", "INSERT INTO lost VALUES (1)", "INSERT INTO orders (id) VALUES (1)")
	awaitAside(t, c, "lost")
	target.await("SELECT count(*) FROM orders", "1")
	says(t, c.Do("finish"), 0, "4 rows in 2 tables")
}

// Each value is written while its table is followed.
func TestWhateverADumpCopiesArrives(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	const stopping = 4 // of these, the first may stop their tables
	values := [][2]string{
		{"numeric", "'NaN'"},
		{"int[]", "'{{1,2},{3,4}}'"},
		{"timestamp", "'294276-12-31 23:59:59'"},
		{"text", fmt.Sprintf("repeat('\"', %d)", 80<<20)},
		{"numeric", "19.90"},
		{"numeric[]", "'{100.00,1}'"},
		{"timetz", "'09:00+02'"},
		{"timetz[]", "'{09:00+02}'"},
		{"int[]", "'[0:1]={7,8}'"},
		{"box[]", "'{(1,1),(0,0);(3,3),(2,2)}'"},
		{"text", "'__debezium_unavailable_value'"},
		{"float8", "'-0'"},
		{"jsonb", `'{"a": 1.50}'`},
	}
	for i, v := range values {
		source.run(fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, v %s)", i, v[0]), fmt.Sprintf("INSERT INTO t%d VALUES (1), (2)", i))
	}
	source.run(orders)
	run := c.Run()
	says(t, c.Do("verify"), 0)
	for i, v := range values {
		source.run(fmt.Sprintf("UPDATE t%d SET v = %s WHERE id = 1", i, v[1]), fmt.Sprintf("DELETE FROM t%d WHERE id = 2", i))
	}
	source.run("INSERT INTO orders (id) VALUES (1)")
	rig.Wait(t, "the first problem", func() bool { return run.Printed("public.t0 is set aside, because a change cannot be copied") > 0 })
	run.Stop() // finish sets aside the others
	finish := c.Do("finish")
	says(t, finish, 0, "t0: copied 1 row", fmt.Sprint(len(values)+1, " rows"))
	for i := range values {
		if i >= stopping && strings.Contains(finish.Err, fmt.Sprintf("t%d: copied 1 row", i)) {
			t.Errorf("%s was not followed", values[i])
		}
		query := fmt.Sprint("SELECT md5(v::text) FROM t", i)
		target.has(query, source.value(query))
	}
}

func TestMigrationSetsNoTableAside(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TYPE mood AS ENUM ('sad')", "CREATE TABLE t (id int PRIMARY KEY, m mood, n int CONSTRAINT small CHECK (n < 10))")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	source.run("ALTER TYPE mood ADD VALUE 'ok'", "ALTER TABLE t DROP CONSTRAINT small", "INSERT INTO t VALUES (1, 'ok', 10)")
	target.await("SELECT count(*) FROM t", "1")
	if says(t, c.Do("verify"), 0); run.Printed("set aside") > 0 {
		t.Error("the table was set aside")
	}
}

// The verification compares the two kinds of table with their sources, and so with each other.
func TestEachTypeIsCopiedWithoutAKey(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		types := slices.DeleteFunc(slices.Clone(map[*rig.Server][]typeCase{postgres: postgresTypes, mysql: mysqlTypes}[from]), func(c typeCase) bool {
			return c.only == "same" && from != to || c.only == "not mysql" && to == mysql
		})
		source, target, c := pair(t, from, to)
		plant(source, create(t, from), types)
		source.run("CREATE TABLE keyless AS SELECT * FROM kinds", "DROP TABLE kinds")
		c.Run()
		says(t, c.Do("finish", acceptZone(source, target)...), 0, "keyless: copied")
	})
}

func TestUUIDsOfMySQLEqualThoseOfPostgreSQL(t *testing.T) {
	t.Parallel()
	const id, compact = "3f08a616-990d-4da3-9617-0f61b73a44b9", "3f08a616990d4da396170f61b73a44b9"
	source, target, c := pair(t, mysql, postgres)
	for table, column := range map[string][2]string{
		"django": {"char(32)", "'" + compact + "'"}, "hibernate": {"binary(16)", "x'" + compact + "'"}, "upper": {"char(36)", "upper('" + id + "')"},
	} {
		source.run(fmt.Sprintf("CREATE TABLE %s_ids (id %s PRIMARY KEY, other %[2]s)", table, column[0]),
			fmt.Sprintf("INSERT INTO %s_ids VALUES (%s, %[2]s)", table, column[1]))
		target.run("CREATE TABLE " + table + "_ids (id uuid PRIMARY KEY, other uuid)")
	}
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("DELETE FROM django_ids", "UPDATE hibernate_ids SET other = NULL", "UPDATE upper_ids SET id = gen_random_uuid()")
	says(t, c.Do("verify", "--repair", "--yes"), 0, "3 rows in 3 tables")
	target.has("SELECT id::text FROM upper_ids", id)
}

func TestThousandsOfTables(t *testing.T) {
	t.Parallel()
	tables := testkit.Size(700, 5000)
	source, target, c := pair(t, crowdedPostgres, nil)
	for i := range tables {
		source.run(fmt.Sprintf("CREATE TABLE account_invoice_line_%04d (id int PRIMARY KEY)", i))
	}
	source.run("INSERT INTO account_invoice_line_0001 VALUES (1)")
	c.Run()
	source.run(orders, "INSERT INTO orders (id) VALUES (1)")
	target.await("SELECT count(*) FROM orders", "1")
	says(t, c.Do("finish"), 0, fmt.Sprintf("2 rows in %d tables", tables+1))
}

func TestLastTableLeavesNoMissingTopic(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, nil)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)")
	run := c.Run()
	target.await("SELECT count(*) FROM orders", "1")
	source.run("ALTER TABLE orders DROP PRIMARY KEY")
	rig.Wait(t, "the table to be set aside", func() bool { return len(c.Status().Aside) == 1 })
	if r := c.Do("finish", "--accept", "open-transactions"); r.Code != 0 || run.Printed(".none") > 0 {
		t.Errorf("run has named the topic %d times; finish exits with %d:\n%s", run.Printed(".none"), r.Code, r.Err)
	}
}
