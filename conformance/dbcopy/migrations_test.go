package dbcopy

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

const columnsOfOrders = "SELECT string_agg(column_name, ',' ORDER BY column_name) FROM information_schema.columns WHERE table_name = 'orders'"

func awaitProblem(t *testing.T, c *copycmd.Copy, text string) {
	t.Helper()
	rig.Wait(t, "the problem "+text, func() bool {
		for _, p := range c.Status().Problems {
			if strings.Contains(p.Text, text) {
				return true
			}
		}
		return false
	})
}

func TestRestoredSourceDropsNothingUnasked(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, note text)", "INSERT INTO orders VALUES (1, 'only here')", "CREATE TABLE carts (id int PRIMARY KEY)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	run.Stop()
	const slots = " FROM pg_replication_slots WHERE database = current_database()"
	source.await("SELECT count(*)"+slots+" AND active", "0")
	source.run("SELECT pg_drop_replication_slot(slot_name)"+slots, "ALTER TABLE orders DROP note", "DROP TABLE carts")
	c.Run()
	awaitProblem(t, c, "column public.orders.note")
	says(t, c.Do("finish"), 1, "column public.orders.note", "table public.carts", "as after a restore")
	target.has("SELECT note FROM orders", "only here")
	says(t, c.Do("verify", "--repair", "--yes"), 0)
	says(t, c.Do("finish"), 0)
	target.has(columnsOfOrders+" UNION ALL SELECT tablename FROM pg_tables WHERE tablename = 'carts'", "id")
}

func TestEmptySourceDropsNothing(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)")
	c.Run()
	says(t, c.Do("verify"), 0)
	source.run("DROP TABLE orders")
	says(t, c.Do("finish"), 1, "table "+source.name()+".orders", "is empty")
	target.has("SELECT table_name FROM information_schema.tables WHERE table_schema = database() AND table_name = 'orders'", "orders")
}

// TestOnlyTheSourcesColumnsAreDropped has a column that the source has only while weir copy run is stopped.
func TestOnlyTheSourcesColumnsAreDropped(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	source.run("CREATE TABLE orders (id int PRIMARY KEY, old int)")
	run := c.Run()
	says(t, c.Do("verify"), 0)
	run.Stop()
	target.run("ALTER TABLE orders ADD source text", "CREATE TABLE own (id int)")
	source.run("ALTER TABLE orders ADD brief int", "INSERT INTO orders VALUES (1, 1, 1)", "ALTER TABLE orders DROP brief, DROP old")
	c.Run()
	target.await(columnsOfOrders, "id,source")
	says(t, c.Do("finish"), 0, "keeps what only it has", "public.orders.source", "public.own")
}

func TestFailingObjectStopsNoOther(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	user := "u" + target.name()
	source.run("CREATE TABLE orders (id int PRIMARY KEY, n int CHECK (n < 10))")
	target.run("CREATE USER "+user, "ALTER DATABASE "+target.name()+" OWNER TO "+user)
	c.Target = strings.Replace(c.Target, postgres.Admin+"@", user+"@", 1)
	run := c.Run()
	says(t, c.Do("verify"), 0)
	run.Stop()
	target.run("INSERT INTO orders VALUES (8, 5)")
	source.run("CREATE FUNCTION absolute(int) RETURNS int LANGUAGE internal AS 'int4abs'", // only a superuser may
		"ALTER TABLE orders DROP CONSTRAINT orders_n_check", "INSERT INTO orders VALUES (1, 50), (2, 5)",
		"CREATE UNIQUE INDEX first ON orders (n)", "CREATE UNIQUE INDEX second ON orders (n, id)")
	c.Run()
	target.await("SELECT sum(n) FROM orders, pg_indexes WHERE indexname = 'second'", "60")
	awaitProblem(t, c, "first")
	early := c.Do("finish")
	if says(t, early, 1, "function public.absolute(integer)", "--accept"); strings.Contains(early.Err, "is quiet") {
		t.Error("finish has waited before it refused")
	}
	accepted := []string{"--accept", "public.absolute(integer)", "--accept", "rows:orders"}
	says(t, c.Do("finish", accepted...), 1, "first: ", "could not create unique index")
	says(t, c.Do("finish", append(accepted, "--accept", "*first")...), 0, "accepted: function public.absolute(integer)")
}

// TestTableThatIsSetAsideFollowsMigrations has rows from a refused cutover, which the new columns do not allow.
func TestTableThatIsSetAsideFollowsMigrations(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, from, to *rig.Server) {
		source, target, c := pair(t, from, to)
		source.run(plainOrders, "CREATE TABLE notes (n varchar(5), old int NOT NULL)", "INSERT INTO notes VALUES ('x', 1)")
		c.Run()
		target.await("SELECT count(*) FROM orders", "0")
		rig.Wait(t, "the copy to follow", func() bool { return c.Status().State == "following" })
		target.run("INSERT INTO orders VALUES (1)")
		says(t, c.Do("finish"), 1, "notes: copied 1 row", "not proven equal")
		target.run("DELETE FROM orders")
		retype := "MODIFY n int"
		if source.IsPostgres() {
			retype = "ALTER n TYPE int USING n::int"
		}
		source.run("UPDATE notes SET n = '7'", "ALTER TABLE notes DROP old, ADD fresh int NOT NULL DEFAULT 3, "+retype)
		says(t, c.Do("finish"), 0)
		target.has("SELECT n + fresh FROM notes", "10")
	})
}
