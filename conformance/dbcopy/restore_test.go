package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// restored returns a running copy whose sink has written the rows of a table, and whose source then had some statements outside of its log.
func restored(t *testing.T, to *rig.Server, statements ...string) (source, target database, c *copycmd.Copy) {
	t.Helper()
	source, target, c = pair(t, postgres, to)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, n int NOT NULL, note text)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	source.run("INSERT INTO orders VALUES (1, 5, 'only here'), (2, 5, 'this too')")
	target.await("SELECT count(*) FROM orders", "2")
	run.Stop()
	const slots = " FROM pg_replication_slots WHERE database = current_database()"
	source.await("SELECT count(*)"+slots+" AND active", "0")
	source.run("SELECT pg_drop_replication_slot(slot_name)"+slots, "DELETE FROM orders", "INSERT INTO orders VALUES (3, 6)")
	source.run(statements...)
	c.Run()
	return source, target, c
}

func TestOnlyARepairDeletesAfterARestore(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"shared key":  "DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (n)",
		"missing key": "DROP CONSTRAINT orders_pkey, ADD k int PRIMARY KEY DEFAULT 7",
		"lost column": "DROP note; INSERT INTO orders VALUES (1, 5)",
	} {
		for kind, to := range servers {
			t.Run(name+" in "+kind, func(t *testing.T) {
				t.Parallel()
				source, target, c := restored(t, to, "ALTER TABLE orders "+change)
				rig.Wait(t, "the sink's decision", func() bool {
					return len(c.Status().Aside) > 0 || target.value("SELECT count(*) FROM orders WHERE id = 3") == "1"
				})
				says(t, c.Do("finish"), 1, "as after a restore")
				target.has("SELECT note FROM orders WHERE id < 3 ORDER BY id", "only here,this too")
				says(t, c.Do("verify", "--repair", "--yes"), 0)
				says(t, c.Do("finish"), 0)
				agree(source, target, "SELECT id FROM orders ORDER BY id", "SELECT note FROM orders WHERE id = 0", "INSERT INTO orders SELECT * FROM orders")
			})
		}
	}
}

func TestNewKeyInTheBacklogNeedsNoRepair(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run("CREATE TABLE orders (id int, n int NOT NULL, CONSTRAINT old PRIMARY KEY (id))")
		run := c.Run()
		says(t, c.Do("verify"), 0)
		source.run("INSERT INTO orders VALUES (1, 5), (2, 5)")
		target.await("SELECT count(*) FROM orders", "2")
		run.Stop()
		source.run("INSERT INTO orders VALUES (3, 6)",
			"ALTER TABLE orders "+source.either("DROP CONSTRAINT old, ADD k serial PRIMARY KEY", "DROP PRIMARY KEY, ADD k int AUTO_INCREMENT PRIMARY KEY"),
			"INSERT INTO orders (id, n) VALUES (1, 7)", "DELETE FROM orders WHERE id = 2")
		run = c.Run()
		says(t, c.Do("verify"), 0, "3 rows")
		says(t, c.Do("finish"), 0, "3 rows")
		if run.Printed("--repair") > 0 {
			t.Error("a repair was advised")
		}
	})
}
