package dbcopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl/across"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

func TestPatternForObjectsAcceptsNoRows(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)", "CREATE VIEW totals AS SELECT count(*) FROM orders")
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("DELETE FROM orders")
	says(t, c.Do("finish", "--accept", "*"), 1, "--accept: rows:public.orders")
	says(t, c.Do("verify", "--repair", "--yes"), 0)
	source.run("BEGIN", "INSERT INTO orders VALUES (2)")
	says(t, c.Do("finish", "--accept", "*", "--timeout", "1s"), 1, "is still open")
	source.run("COMMIT")
	says(t, c.Do("finish", "--accept", "*"), 0, "2 rows")
}

// The source gets a table with the name of one that the target's user has, and later drops it.
func TestTableThatNeverJoinedStaysAsItIs(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		source.run(plainOrders)
		target.run("CREATE TABLE notes (id int PRIMARY KEY, at timestamp(0) NOT NULL)", "INSERT INTO notes VALUES (1, '2020-01-02 03:04:05')")
		const query = "SELECT concat(at, '') FROM notes"
		c.Run()
		says(t, c.Do("verify"), 0)
		source.run("CREATE TABLE notes (id int PRIMARY KEY, at date)")
		awaitProblem(t, c, "notes")
		says(t, c.Do("finish"), 1, "--allow-existing-rows")
		target.has(query, "2020-01-02 03:04:05")
		source.run("DROP TABLE notes")
		says(t, c.Do("finish"), 0, "keeps what only it has")
		target.has(query, "2020-01-02 03:04:05")
	})
}

func TestTableThatIsSetAsideKeepsTheColumnsThatAreNotCopied(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)", "CREATE TABLE carts (id int PRIMARY KEY)")
	target.run("CREATE TABLE orders (id int PRIMARY KEY, remark text)")
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("UPDATE orders SET remark = 'only here'")
	source.run("ALTER TABLE orders REPLICA IDENTITY NOTHING")
	awaitAside(t, c, "orders")
	says(t, c.Do("finish"), 1, "column remark")
	source.run("ALTER TABLE orders REPLICA IDENTITY DEFAULT")
	rig.Wait(t, "the reason", func() bool { aside := c.Status().Aside; return len(aside) == 0 || aside[0].Remedy == "" })
	target.has("SELECT remark FROM orders", "only here")
	target.run("UPDATE orders SET remark = NULL")
	says(t, c.Do("finish"), 0, "1 row")
}

func TestTableIsNotCreatedAgainOverTheUsersValues(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, n int NOT NULL)", "INSERT INTO orders VALUES (1, 2)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	target.run("ALTER TABLE orders ADD remark text", "UPDATE orders SET remark = 'only here'")
	source.run("ALTER TABLE orders DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (n)")
	rig.Wait(t, "the decision", func() bool { return run.Printed("column remark")+run.Printed("creating its copy again") > 0 })
	says(t, c.Do("finish"), 1)
	target.has("SELECT remark FROM orders", "only here")
	target.run("ALTER TABLE orders DROP remark")
	says(t, c.Do("finish"), 0, "1 row")
}

func TestRowsFromBeforeTheCopyKeepTheirValues(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		source.run("CREATE TABLE orders (id int PRIMARY KEY, rate decimal(5,2))", "CREATE TABLE notes (n int)", "INSERT INTO notes VALUES (1)")
		target.run("CREATE TABLE orders (id int PRIMARY KEY, rate decimal(9,4))", "CREATE TABLE notes (n int)",
			"INSERT INTO orders VALUES (7, 1.2345)", "INSERT INTO notes VALUES (7)")
		c.Run("--allow-existing-rows")
		says(t, c.Do("finish"), 1, "orders.rate", "may be rounded")
		accept := []string{"--accept", "orders.rate", "--accept", "rows:orders"}
		says(t, c.Do("finish", accept...), 1, "the rows that the target had before")
		target.has("SELECT n FROM notes", "7")
		target.run("DELETE FROM notes")
		says(t, c.Do("finish", accept...), 0)
		target.has("SELECT n FROM notes", "1")
		target.has("SELECT rate FROM orders", "1.2345")
	})
}

// Both databases reach the same rows through a foreign partition.
func TestRowsOfAForeignPartitionAreNotWritten(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	archive := create(t, postgres)
	archive.run("CREATE TABLE old (id int PRIMARY KEY)", "CREATE TABLE items (id int REFERENCES old ON DELETE CASCADE)",
		"INSERT INTO old VALUES (1)", "INSERT INTO items VALUES (1)")
	source.run(plainOrders, "CREATE EXTENSION postgres_fdw",
		fmt.Sprintf("CREATE SERVER archive FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '%s', dbname '%s')", postgres.Port, archive.name()),
		"CREATE USER MAPPING FOR PUBLIC SERVER archive OPTIONS (user '"+postgres.Admin+"')",
		"CREATE TABLE days (id int) PARTITION BY RANGE (id)", "CREATE TABLE recent PARTITION OF days DEFAULT",
		"CREATE FOREIGN TABLE old PARTITION OF days FOR VALUES FROM (0) TO (10) SERVER archive", "INSERT INTO days VALUES (11)")
	c.Run()
	says(t, c.Do("finish"), 0, "can take over")
	target.has("SELECT id FROM days ORDER BY 1", "1,11")
	archive.has("SELECT id FROM items", "1")
}

// An administrator ends idle sessions, and weir copy run takes the cutover for one that was killed.
func TestCutoverThatLosesItsLockRefuses(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(plainOrders, "CREATE TABLE items (id int PRIMARY KEY REFERENCES orders)",
		"CREATE MATERIALIZED VIEW slow AS SELECT pg_advisory_xact_lock_shared(7)::text")
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("SELECT pg_advisory_lock(7)")
	poll := c.Start("finish")
	const locks = " FROM pg_locks JOIN pg_database d ON d.oid = database WHERE datname = current_database() AND locktype = 'advisory'"
	const keys = "SELECT count(*) FROM pg_constraint WHERE contype = 'f'"
	target.await("SELECT count(*)"+locks+" AND NOT granted", "1")
	target.run("SELECT pg_terminate_backend(pid)" + locks + " AND objid <> 7")
	target.await(keys, "0")
	target.run("SELECT pg_advisory_unlock(7)")
	var r copycmd.Result
	rig.Wait(t, "the end of finish", func() (ended bool) { r, ended = poll(); return ended })
	says(t, r, 1, "lost its lock")
	says(t, c.Do("finish"), 0)
	target.has(keys, "1")
}

// The application writes after the rows have been verified.
func TestCutoverSeesALateWrite(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"orders", "notes"} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, postgres)
			source.run(plainOrders, "CREATE TABLE notes (id int)", "CREATE MATERIALIZED VIEW slow AS SELECT pg_advisory_xact_lock_shared(7)::text")
			c.Run()
			says(t, c.Do("verify", "-t", "orders"), 0)
			target.run("SELECT pg_advisory_lock(7)")
			poll := c.Start("finish")
			target.await("SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database WHERE datname = current_database() AND objid = 7 AND NOT granted", "1")
			source.run("INSERT INTO " + table + " VALUES (1)")
			target.run("SELECT pg_advisory_unlock(7)")
			var r copycmd.Result
			rig.Wait(t, "the end of finish", func() (ended bool) { r, ended = poll(); return ended })
			says(t, r, 1, "written to during the cutover", "changes in public."+table)
			says(t, c.Do("finish"), 0, "1 row")
		})
	}
}

// PostgreSQL 18 refuses updates in a published table whose replica identity has a generated column that is not published.
func TestGeneratedColumnsNeverBlockTheSource(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	if source.value("SELECT current_setting('server_version_num')::int >= 180000") != "true" {
		t.Skip("it needs PostgreSQL 18")
	}
	all := []string{"early", "late", "stored"}
	for _, table := range all {
		source.run("CREATE TABLE "+table+" (id int PRIMARY KEY, n int)", "ALTER TABLE "+table+" REPLICA IDENTITY FULL", "INSERT INTO "+table+" VALUES (1, 1)")
	}
	const generated = " ADD twice int GENERATED ALWAYS AS (2 * n)"
	source.run("CREATE TABLE plain (id int PRIMARY KEY, n int)", "ALTER TABLE plain"+generated+" STORED", "INSERT INTO plain VALUES (1, 1)", "ALTER TABLE early"+generated)
	c.Run()
	target.await("SELECT count(*) FROM late, stored", "1")
	source.run("ALTER TABLE late"+generated, "ALTER TABLE stored"+generated+" STORED")
	for _, table := range append(all, "plain") {
		rig.Wait(t, "updates in "+table, func() bool {
			_, err := source.ExecContext(t.Context(), "UPDATE "+table+" SET n = 2")
			return err == nil
		})
	}
	source.run(awaitAside(t, c, "early", "late")["early"])
	target.await("SELECT early.twice + stored.twice + plain.twice FROM early, stored, plain", "12")
	says(t, c.Do("finish"), 0, "4 rows in 4 tables")
}

func TestRestoredSourceNarrowsNothingUnasked(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, rate numeric(9,4))", "INSERT INTO orders VALUES (1, 1.2345)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	run.Stop()
	const slots = " FROM pg_replication_slots WHERE database = current_database()"
	source.await("SELECT count(*)"+slots+" AND active", "0")
	source.run("SELECT pg_drop_replication_slot(slot_name)"+slots, "UPDATE orders SET id = 2", "ALTER TABLE orders ALTER rate TYPE numeric(5,2)")
	c.Run()
	target.await("SELECT count(*) FROM orders", "2")
	says(t, c.Do("finish"), 1, "column public.orders.rate", "as after a restore")
	target.has("SELECT rate FROM orders WHERE id = 1", "1.2345")
	says(t, c.Do("verify", "--repair", "--yes"), 0)
	says(t, c.Do("finish"), 0)
}

func TestTranslationHoldsANarrowerTypeAfterARestore(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, postgres)
	r.source.run("CREATE TABLE orders (id int PRIMARY KEY, at datetime)")
	r.converge(ddl.Current)
	r.source.run("ALTER TABLE orders MODIFY at date")
	found, err := across.New(r.open(r.sourceURL, sqldb.Read), r.ledger.DB, r.selection, r).Compare(t.Context())
	r.must(err)
	if choice := ddl.Choose(found.Differences, ddl.Facts{}, ddl.Everything(ddl.Current, false)); r.names(choice.Held) != "type orders.at" {
		t.Errorf("%v are held, and %v due", choice.Held, choice.Due)
	}
}

func TestMySQLHoldsANarrowerTypeAfterARestore(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, rate decimal(5,2), n bigint)")
	target.run("CREATE TABLE orders (id int PRIMARY KEY, rate decimal(9,4), n int)", "INSERT INTO orders VALUES (1, 1.2345, 1)")
	found, err := compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).Compare(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if choice := ddl.Choose(found.Differences, ddl.Facts{}, ddl.Everything(ddl.Current, false)); len(choice.Held) != 1 || len(choice.Due) != 1 {
		t.Errorf("%v are held, and %v due", choice.Held, choice.Due)
	}
}

func TestMySQLTriggerThatCannotBeCopiedIsAnObstacle(t *testing.T) {
	t.Parallel()
	source := create(t, mysql)
	source.run(plainOrders, "CREATE TABLE audit (id int PRIMARY KEY)", "CREATE TRIGGER unneeded BEFORE INSERT ON audit FOR EACH ROW SET NEW.id = 1",
		"CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW BEGIN SET NEW.id = NEW.id + 1; INSERT INTO audit VALUES (NEW.id); END")
	for _, selection := range []sqldb.Selection{{ExcludeTables: []string{"audit"}}, {Tables: []string{"orders"}, TargetName: "old_${table}"}} {
		obstacles := compareMySQL(t, source.URL, create(t, mysql).URL, selection).reach(ddl.Cutover)
		if len(obstacles) != 1 || !strings.Contains(obstacles[0], ".stamp: ") {
			t.Errorf("%+v: the obstacles are %q", selection, obstacles)
		}
	}
}

func TestWhatMySQLHidesIsListedForAnotherKind(t *testing.T) {
	t.Parallel()
	r := newTranslator(t, mysql, nil)
	user := r.source.name() + "_reader"
	r.source.run(plainOrders, "CREATE PROCEDURE tidy() DELETE FROM orders", "CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DISABLE DO CALL tidy()",
		"CREATE USER "+user, "GRANT SELECT, TRIGGER ON "+r.source.name()+".* TO "+user)
	r.sourceURL = strings.Replace(r.sourceURL, mysql.Admin+"@", user+"@", 1)
	r.lacks("events of db", "routines of db")
	r.source.run("GRANT SELECT ON *.* TO "+user, "GRANT EVENT ON "+r.source.name()+".* TO "+user)
	r.lacks("event nightly", "procedure tidy")
}
