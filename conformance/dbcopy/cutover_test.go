package dbcopy

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// cutoverServer is for the tests that hold a transaction open or make the server read-only, which concerns all of its databases. They
// run one after the other.
var cutoverServer = rig.BinlogServer()

const plainOrders = "CREATE TABLE orders (id int PRIMARY KEY)"

func TestCutoverOfMySQL(t *testing.T) {
	t.Parallel()
	t.Run("without PROCESS", func(t *testing.T) {
		source, _, c := pair(t, cutoverServer, nil)
		user := "u" + source.name()
		source.run(plainOrders, "CREATE USER "+user, "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user)
		as(user, c, cutoverServer)
		if run := c.Run(); run.Printed("GRANT PROCESS") != 1 {
			t.Error("no warning at the start")
		}
		says(t, c.Do("finish"), 1, "GRANT PROCESS", "--accept open-transactions")
		says(t, c.Do("finish", "--accept", "open-transactions"), 1, "grant it TRIGGER")
		says(t, c.Do("finish", "--accept", "open-transactions", "--accept", source.name()), 0)
	})
	t.Run("open transactions", func(t *testing.T) {
		source, target, c := pair(t, cutoverServer, nil)
		source.run(plainOrders)
		c.Run()
		elsewhere, table := create(t, cutoverServer), source.name()+".orders"
		elsewhere.run("BEGIN", "INSERT INTO "+table+" VALUES (1)")
		says(t, c.Do("finish", "--timeout", "0"), 1, "still open: connection")
		elsewhere.run("COMMIT", "XA START 'x'", "INSERT INTO "+table+" VALUES (2)", "XA END 'x'", "XA PREPARE 'x'")
		var id string
		if err := elsewhere.session().QueryRowContext(t.Context(), "SELECT connection_id()").Scan(&id); err != nil {
			t.Fatal(err)
		}
		source.run("KILL " + id)
		source.await("SELECT count(*) FROM information_schema.processlist WHERE id = "+id, "0")
		says(t, c.Do("finish", "--timeout", "0"), 1, "XA RECOVER")
		source.run("XA COMMIT 'x'", "SET GLOBAL read_only = 1")
		says(t, c.Do("finish"), 0)
		source.run("SET GLOBAL read_only = 0")
		target.has("SELECT id FROM orders ORDER BY id", "1,2")
	})
}

func TestCutoverSeesTheWritersOfPostgreSQL(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(plainOrders, "CREATE TABLE other (id int)")
	c.Run("-T", "other")
	source.run("INSERT INTO orders VALUES (2)")
	target.await("SELECT count(*) FROM orders", "1") // an open transaction would hold up the slot's creation
	source.run("BEGIN", "CREATE TABLE late (id int PRIMARY KEY)")
	says(t, c.Do("finish", "--timeout", "0"), 1, "still open: process")
	source.run("ROLLBACK", "BEGIN", "INSERT INTO orders VALUES (1)", "PREPARE TRANSACTION '"+source.name()+"'")
	r := c.Do("finish", "--timeout", "0")
	source.run("COMMIT PREPARED '"+source.name()+"'", "BEGIN", "INSERT INTO other VALUES (1)")
	says(t, r, 1, "pg_prepared_xacts")
	says(t, c.Do("finish"), 0, "not part of the copy: public.other")
	source.run("COMMIT")
	target.has("SELECT sum(id) FROM orders", "3")
}

// The creation of a slot waits for the transactions of all databases, so this has a server of its own.
func TestCutoverNamesWhatHoldsUpTheSlot(t *testing.T) {
	t.Parallel()
	source, _, c := pair(t, blockedPostgres, nil)
	source.run(plainOrders)
	other := create(t, blockedPostgres)
	other.run("BEGIN", plainOrders)
	blocker := "process " + source.value("SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction' AND backend_xid IS NOT NULL")
	run := c.Run()
	says(t, c.Do("finish", "--timeout", "1s"), 1, "the source is not being read", blocker, "open since", "Commit or roll back")
	rig.Wait(t, "run to name the transaction", func() bool { return run.Printed(blocker) > 0 })
	other.run("ROLLBACK")
	says(t, c.Do("verify"), 0)
	says(t, c.Do("finish"), 0)
}

func TestCutoverOfAReadOnlySource(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, mysql)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)", "ALTER DATABASE "+source.name()+" SET default_transaction_read_only = on")
	target.run(plainOrders, "CREATE TRIGGER audit AFTER INSERT ON orders FOR EACH ROW SET @seen = 1")
	c.Run("--triggers", "suspend")
	says(t, c.Do("finish"), 0, "1 row")
	target.has("SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = database()", "audit")
	source.has("SELECT count(*) FROM pg_publication", "0")
}

func TestRemoveCleansTheTargetWithoutTheSource(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, mysql)
	source.run(plainOrders)
	target.run(plainOrders, "CREATE TRIGGER audit AFTER INSERT ON orders FOR EACH ROW SET @seen = 1")
	run := c.Run("--triggers", "suspend")
	says(t, c.Do("verify"), 0)
	run.Stop()
	admin := create(t, postgres)
	admin.run("ALTER DATABASE " + source.name() + " ALLOW_CONNECTIONS false")
	says(t, c.Do("remove"), 1, "not currently accepting connections", "restored the triggers audit")
	target.has("SELECT table_name FROM information_schema.tables WHERE table_schema = database()", "orders")
	admin.run("ALTER DATABASE " + source.name() + " ALLOW_CONNECTIONS true")
	says(t, c.Do("remove"), 0)
	source.has("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()", "0")
}

func TestOwnerOfTheTargetIsNoSuperuser(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	user := "u" + target.name()
	source.run(plainOrders, "CREATE TABLE lines (id serial PRIMARY KEY, o int REFERENCES orders)", "INSERT INTO orders VALUES (1)", "INSERT INTO lines (o) VALUES (1)")
	target.run("CREATE USER "+user, "ALTER DATABASE "+target.name()+" OWNER TO "+user,
		"SET ROLE "+user, plainOrders, "CREATE TABLE notes (o int REFERENCES orders)")
	c.Target = strings.Replace(c.Target, postgres.Admin+"@", user+"@", 1)
	says(t, c.Do("run"), 1, "GRANT SET ON PARAMETER session_replication_role")
	target.run("DROP TABLE notes, orders")
	c.Run()
	says(t, c.Do("verify"), 0)
	source.run("INSERT INTO orders VALUES (2)", "UPDATE lines SET o = 2", "DELETE FROM orders WHERE id = 1")
	target.run("INSERT INTO orders VALUES (9)")
	says(t, c.Do("verify", "--repair", "--yes"), 0, "delete 1 row")
	says(t, c.Do("finish"), 0)
	target.has("SELECT id FROM orders", "2")
}

func TestChangesOfAParentLeaveTheTablesThatInherit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"owner-early", "owner-late", "superuser-early", "superuser-late"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, postgres), create(t, postgres)
			to, early := target, strings.HasSuffix(name, "early")
			if strings.HasPrefix(name, "owner") {
				to = target.ownedByUser()
			}
			c := copycmd.New(t, source.URL, to.URL)
			const child = "CREATE TABLE refunds (PRIMARY KEY (id)) INHERITS (orders); INSERT INTO refunds VALUES (1, 0), (2, 0), (3, 0)"
			source.run("CREATE TABLE orders (id int PRIMARY KEY, n int)", "INSERT INTO orders VALUES (1, 0), (2, 0), (3, 0)",
				"CREATE TABLE events (n int)", "CREATE TABLE team_events () INHERITS (events)", "INSERT INTO team_events VALUES (1)")
			if early {
				source.run(child)
			}
			c.Run()
			source.run("INSERT INTO orders VALUES (4, 0)")
			if target.await("SELECT count(*) FROM ONLY orders", "4"); !early {
				source.run(child)
			}
			const refunds = "SELECT string_agg((id, n)::text, '' ORDER BY id) FROM refunds"
			target.await(refunds, "(1,0)(2,0)(3,0)")

			target.run("ALTER TABLE orders ADD own int") // so that a new key is an update
			source.run("DELETE FROM ONLY orders WHERE id = 1", "UPDATE ONLY orders SET n = 1", "UPDATE ONLY orders SET id = 5 WHERE id = 3")
			target.await("SELECT sum(id) FROM ONLY orders", "11")
			target.has(refunds, "(1,0)(2,0)(3,0)")
			source.run("TRUNCATE ONLY orders")
			target.await("SELECT count(*) FROM ONLY orders", "0")
			target.has(refunds, "(1,0)(2,0)(3,0)")
			says(t, c.Do("finish"), 0, "can take over")
			target.has("SELECT n FROM team_events", "1")
		})
	}
}

func TestURLOptionsReachEveryConnection(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, postgres)
	user := "u" + source.name()
	source.run("CREATE USER "+user+" REPLICATION NOINHERIT", "CREATE ROLE o"+user+" REPLICATION ROLE "+user)
	for _, d := range []database{source, target} { // the user can do nothing but take the role
		d.run("ALTER DATABASE "+d.name()+" OWNER TO o"+user, "SET ROLE o"+user)
	}
	source.run(plainOrders, "INSERT INTO orders VALUES (1)")
	as(user, c, postgres)
	options := "?options=-c%20role%3Do" + user + "&connect_timeout=20&application_name=shop&channel_binding="
	c.Source, c.Target = c.Source+options+"prefer", c.Target+options+"prefer"
	says(t, c.Do("run", "--dry-run"), 0, `"database.channelBinding": "prefer"`, "channel_binding=prefer")
	c.Run()
	source.run("INSERT INTO orders VALUES (2)")
	says(t, c.Do("finish"), 0, "2 rows")
}

func TestFinishAcceptsRowsByName(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(plainOrders, "CREATE TABLE carts (id int PRIMARY KEY)")
	c.Run()
	says(t, c.Do("verify"), 0)
	target.run("INSERT INTO orders VALUES (1)", "INSERT INTO carts VALUES (1)")
	says(t, c.Do("finish", "--accept", "rows:ord*"), 1, "--accept: rows:public.carts\n")
	says(t, c.Do("finish", "--accept", "rows:ord*", "--accept", "rows:public.carts"), 0, "can take over")
}
