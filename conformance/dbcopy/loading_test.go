package dbcopy

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// holdLoad keeps the load of a table of the target from ending, until release is called. No other table reaches the sink before.
func holdLoad(target database, table string) (release func()) {
	t := target.t
	conn, err := target.Conn(t.Context())
	lock, unlock := "BEGIN; LOCK "+table+" IN SHARE MODE", "COMMIT"
	if target.IsMySQL() {
		lock, unlock = "LOCK TABLES "+table+" READ", "UNLOCK TABLES"
	}
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
		_, err = conn.ExecContext(t.Context(), lock)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if _, err := conn.ExecContext(t.Context(), unlock); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitEqual fails if the copy has a problem, even one that leaves it equal.
func awaitEqual(t *testing.T, c *copycmd.Copy, rows string) {
	t.Helper()
	var status copycmd.Status
	rig.Wait(t, "the end of the first copy", func() bool {
		status = c.Status()
		return status.State == "following" && status.LagSeconds < 3 || status.State == "failing"
	})
	says(t, c.Do("verify"), 0, rows)
	if status = c.Status(); len(status.Problems) > 0 {
		t.Errorf("%+v", status.Problems)
	}
}

func TestLoadSurvivesAKillAndChanges(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		const columns = " (id int PRIMARY KEY, v int UNIQUE)"
		early := []string{"left_alone", "is_changed", "is_truncated", "is_rewritten"}
		for _, table := range append(early, "is_late") {
			source.run("CREATE TABLE "+table+columns, "INSERT INTO "+table+" VALUES (1, 10), (2, 20), (3, 30)")
		}
		target.run("CREATE TABLE is_late" + columns)
		release := holdLoad(target, "is_late")
		run := c.Run()
		for _, table := range early {
			target.await("SELECT count(*) FROM "+table, "3")
		}
		if state := c.Status().State; state != "copying" {
			t.Errorf("the state is %s", state)
		}
		target.run("UPDATE left_alone SET v = 11 WHERE id = 1") // a row that came again would undo this
		for _, table := range []string{"is_changed", "is_late"} {
			source.run("UPDATE "+table+" SET id = 4 WHERE id = 1", "DELETE FROM "+table+" WHERE id = 2", "INSERT INTO "+table+" VALUES (1, 20)")
		}
		source.run("TRUNCATE is_truncated", "INSERT INTO is_truncated VALUES (7, 10)")
		run.Kill()
		says(t, c.Do("verify"), 1, "does not have all rows of", "weir copy run")
		if server == postgres {
			source.run("ALTER TABLE is_rewritten ALTER id TYPE int USING id + 2")
		} else {
			source.run("CREATE TABLE next_one"+columns, "INSERT INTO next_one SELECT id + 2, v FROM is_rewritten",
				"RENAME TABLE is_rewritten TO last_one, next_one TO is_rewritten", "DROP TABLE last_one")
		}
		release()

		c.Run()
		target.await("SELECT min(id) FROM is_rewritten", "3")
		target.await("SELECT count(*) FROM is_truncated", "1")
		target.has("SELECT v FROM left_alone WHERE id = 1", "11")
		target.run("UPDATE left_alone SET v = 10 WHERE id = 1")
		awaitEqual(t, c, "13 rows in 5 tables")
		says(t, c.Do("finish"), 0)
		if _, err := target.ExecContext(t.Context(), "SELECT * FROM weir_loads"); err == nil {
			t.Error("the table of the progress is left")
		}
	})
}

func TestFinishCompletesALoad(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	// The source reads a long value from the table, where the row is gone by then. So it is when the load gets there.
	const jobs = "CREATE TABLE jobs (id int PRIMARY KEY, done bool, payload text NOT NULL)"
	source.run(jobs, "ALTER TABLE jobs ALTER payload SET STORAGE EXTERNAL", "INSERT INTO jobs SELECT n, false, repeat('x', 9000) FROM generate_series(1, 4) n",
		orders, "INSERT INTO orders (id) VALUES (1)")
	target.run(jobs)
	release := holdLoad(target, "jobs")
	run := c.Run()
	target.await("SELECT count(*) FROM orders", "1")
	run.Kill()
	source.run("UPDATE jobs SET done = true", "DELETE FROM jobs WHERE id = 1", "UPDATE jobs SET id = 5 WHERE id = 2", "UPDATE jobs SET id = 6 WHERE id = 5")
	release()
	r := c.Do("finish")
	says(t, r, 0, "4 rows in 2 tables")
	if strings.Contains(r.Err, "jobs: copied") {
		t.Errorf("the table was set aside:\n%s", r.Err)
	}
}

// The sink has no record of such a table that could name its copy.
func TestLoadedRowsLeaveWithoutRecords(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		source.run(orders, "INSERT INTO orders (id) VALUES (1), (2)")
		removal := "DELETE FROM orders WHERE id = 1"
		if server == postgres {
			removal = "TRUNCATE all_items"
			source.run("CREATE TABLE order_items (id int PRIMARY KEY, o int) PARTITION BY RANGE (id)", "CREATE TABLE all_items PARTITION OF order_items DEFAULT")
		} else {
			source.run("CREATE TABLE order_items (id int PRIMARY KEY, o int, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE)")
		}
		source.run("INSERT INTO order_items VALUES (1, 1), (2, 1)")
		c.Run()
		awaitEqual(t, c, "4 rows in 2 tables")
		source.run(removal)
		target.await("SELECT count(*) FROM order_items", "0")
	})
}

func TestNewTablesAreLoaded(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		source.run(orders, "CREATE TABLE vacant (id int PRIMARY KEY)", "CREATE TABLE wider (id int PRIMARY KEY)", "INSERT INTO wider VALUES (1)")
		target.run("CREATE TABLE wider (id bigint PRIMARY KEY)")
		run := c.Run()
		awaitEqual(t, c, "1 row in 3 tables")
		run.Stop()

		const held = "CREATE TABLE held (id int PRIMARY KEY)"
		source.run(held, "INSERT INTO held VALUES (1)", "CREATE TABLE added (id int PRIMARY KEY, v int)", "INSERT INTO added VALUES (1, 10), (2, 20)",
			"CREATE TABLE used (id int PRIMARY KEY)", "INSERT INTO used VALUES (1), (2)")
		target.run(held, "CREATE TABLE used (id int PRIMARY KEY, own int)", "INSERT INTO used VALUES (1, 7)")
		release := holdLoad(target, "held")
		c.Run("--allow-existing-rows")
		target.await("SELECT count(*) FROM added", "2")
		target.run("UPDATE added SET v = 11 WHERE id = 1") // a row that came again would undo this
		source.run("INSERT INTO orders (id) VALUES (1)", "DELETE FROM added WHERE id = 2")
		target.await("SELECT count(*) FROM orders", "1") // the other tables go on
		release()
		target.await("SELECT sum(v) FROM added", "11")
		target.run("UPDATE added SET v = 10")
		awaitEqual(t, c, "6 rows in 6 tables")
		target.has("SELECT own FROM used WHERE id = 1", "7")
	})
}

func TestLoadBypassesNoMask(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', 'hidden')")
	c.Run("--source-config", "column.mask.with.3.chars=public.orders.secret")
	target.await("SELECT count(*) FROM orders", "1")
	target.has("SELECT secret FROM orders", "***")
}

func TestTableThatRefusesTheLoadGoesThroughTheSink(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	// The sink waits for a unique value, which the load cannot.
	source.run("CREATE TABLE t (id int PRIMARY KEY, v int)", "INSERT INTO t VALUES (1, 5), (2, 5)")
	target.run("CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE)")
	run := c.Run()
	target.await("SELECT count(*) FROM t", "1")
	if run.Printed("its rows go through the connectors") != 1 {
		t.Error("the command has not said so")
	}
	source.run("UPDATE t SET v = id")
	target.await("SELECT sum(v) FROM t", "3")
}

func TestRemoveEndsALoad(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	const held = "CREATE TABLE held (id int PRIMARY KEY)"
	source.run(orders, "INSERT INTO orders (id) VALUES (1)", held, "INSERT INTO held VALUES (1)")
	target.run(held)
	release := holdLoad(target, "held")
	run := c.Run()
	target.await("SELECT count(*) FROM orders", "1")
	says(t, c.Do("remove"), 0)
	release()
	rig.Wait(t, "the end of weir copy run", run.HasExited)
	target.has("SELECT count(*) FROM held", "0")
	target.has("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'weir%'", "0")
}

// The sink has had no record of these tables, so it cannot tell how they have changed.
func TestMigrationsDuringAndAfterALoad(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		source, target, c := pair(t, server, server)
		migrations := map[string][2]string{ // for PostgreSQL, and if it differs for MySQL
			"rekeyed": {"ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (v, id)", "ALTER TABLE @ DROP PRIMARY KEY, ADD PRIMARY KEY (v, id)"},
			"retyped": {"ALTER TABLE @ ALTER v TYPE text USING 'v' || v", "ALTER TABLE @ MODIFY v varchar(9) NOT NULL"},
			"renamed": {"ALTER TABLE @ RENAME COLUMN v TO w"},
			"widened": {"ALTER TABLE @ ADD w int NOT NULL DEFAULT 7"},
			"swapped": {"DROP TABLE @; CREATE TABLE @ (v int, id int PRIMARY KEY); INSERT INTO @ VALUES (5, 2), (6, 3)"},
		}
		migrate := func(suffix string) {
			for _, name := range slices.Sorted(maps.Keys(migrations)) {
				script := migrations[name][0]
				if source.IsMySQL() {
					script = cmp.Or(migrations[name][1], script)
				}
				source.run(strings.Split(strings.ReplaceAll(script, "@", name+suffix), "; ")...)
			}
		}
		const held = "CREATE TABLE zz_held (id int PRIMARY KEY)"
		source.run(held, "INSERT INTO zz_held VALUES (1)")
		target.run(held)
		var tables []string
		for name := range migrations {
			tables = append(tables, name+"_during", name+"_after")
		}
		for _, table := range tables {
			source.run("CREATE TABLE "+table+" (id int PRIMARY KEY, v int NOT NULL)", "INSERT INTO "+table+" VALUES (1, 10), (2, 20)")
		}
		release := holdLoad(target, "zz_held")
		run := c.Run()
		for _, table := range tables {
			target.await("SELECT count(*) FROM "+table, "2")
		}
		migrate("_during")
		release()
		rig.Wait(t, "the end of the load", func() bool { return run.Printed("following the changes") > 0 })
		migrate("_after")
		for _, suffix := range []string{"_during", "_after"} {
			target.await("SELECT sum(v) FROM swapped"+suffix, "11")
			target.await("SELECT sum(w) FROM widened"+suffix, "14")
			target.await("SELECT sum(w) FROM renamed"+suffix, "30")
		}
		says(t, c.Do("finish"), 0, "21 rows in 11 tables")
		if run.Printed("set aside") > 0 {
			t.Error("a table was set aside")
		}
	})
}
