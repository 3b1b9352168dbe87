package databases

import (
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// connectTo connects to the named database on another server.
func (d *database) connectTo(s *rig.Server, name string) *database {
	url := "jdbc:" + s.Scheme + "://127.0.0.1:" + s.Port + "/" + name + "?user=" + s.Admin
	return connect(d.t, &database{t: d.t, kind: d.kind, url: url, server: s, name: name}, s.Driver, s.DSN(s.Admin, name))
}

// TestSourceOnAStandby uses a late-committing transaction whose ID is newer than that of every finished transaction, so
// that a snapshot on the standby does not list it.
func TestSourceOnAStandby(t *testing.T) {
	testkit.Soak(t, "it starts two servers")
	server := rig.PostgreSQL().Start(t)
	primary := (&database{t: t, kind: "postgresql"}).connectTo(server, "postgres")
	primary.run("CREATE TABLE t (id serial PRIMARY KEY, at timestamptz NOT NULL DEFAULT clock_timestamp())", "INSERT INTO t DEFAULT VALUES",
		"CREATE USER reader", "GRANT SELECT ON t TO reader")
	standby := primary.connectTo(server.Standby(t), "postgres")
	standby.poller("mode=timestamp").wantError("timestamp.delay.interval.ms: ")
	const noDelay = "timestamp.delay.interval.ms=0"
	var all []*poller
	for _, mode := range []string{"incrementing", "timestamp", "timestamp+incrementing"} {
		all = append(all, standby.poller("mode="+mode, "transaction.isolation.mode=SERIALIZABLE", noDelay,
			"connection.url=jdbc:postgresql://127.0.0.1:"+standby.server.Port+"/postgres?user=reader"))
	}
	all = append(all, standby.poller("mode=timestamp", "query=SELECT * FROM t", "topic.prefix=x", noDelay))
	each := func(do func(p *poller)) {
		t.Helper()
		for _, p := range all {
			do(p)
		}
	}
	overtake := func(db *database) (commitLate func() error) {
		early, err := db.Begin()
		if err != nil {
			t.Fatal(err)
		}
		late, err := db.Begin()
		if err != nil {
			t.Fatal(err)
		}
		_, first := early.Exec("SELECT txid_current()")
		_, second := late.Exec("INSERT INTO t DEFAULT VALUES")
		_, third := early.Exec("INSERT INTO t DEFAULT VALUES")
		if err := early.Commit(); first != nil || second != nil || third != nil || err != nil {
			t.Fatal(first, second, third, err)
		}
		if db == primary {
			standby.server.CatchUp(t, server)
		}
		each((*poller).idle)
		return late.Commit
	}
	each(func(p *poller) { p.want(false, "1"); p.wantNote("is a standby") })

	if err := overtake(primary)(); err != nil {
		t.Fatal(err)
	}
	each(func(p *poller) { p.want(false, "2", "3") })

	lost := overtake(primary)
	standby.server.Promote(t)
	each(func(p *poller) { p.want(false, "5") })
	if err := lost(); err != nil {
		t.Fatal(err)
	}

	standby.run("ALTER SEQUENCE t_id_seq RESTART 100")
	if err := overtake(standby)(); err != nil {
		t.Fatal(err)
	}
	each(func(p *poller) { p.want(false, "100", "101"); p.wantNote("") })
}

// TestSourceOnAMySQLReplica starts a replica's applier thread, and inserts the rows itself instead of replicating them.
func TestSourceOnAMySQLReplica(t *testing.T) {
	testkit.Soak(t, "it starts a server")
	server := rig.MariaDB().Start(t)
	all := (&database{t: t, kind: "mariadb"}).connectTo(server, "")
	all.run("CREATE DATABASE shop")
	db := all.connectTo(server, "shop")
	db.run("CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
	p := db.poller("mode=incrementing")
	p.want(true, "1")
	p.wantNote("")

	db.run("CREATE TABLE timed (id int, at datetime NOT NULL)", "INSERT INTO timed VALUES (1, '2020-01-01')", "SET GLOBAL time_zone = '+02:00'")
	db.poller("mode=timestamp", "table.whitelist=timed", "db.timezone=").wantError("db.timezone: ")
	db.run("DROP TABLE timed")

	change := "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = "
	if db.isMySQL() {
		change = "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = "
	}
	db.run(change+server.Port, "START REPLICA SQL_THREAD")
	p.wantError("is a replica")
	p.set("timestamp.delay.interval.ms=0").wantNote("set timestamp.delay.interval.ms")

	db.run("INSERT INTO t VALUES (3)")
	p.set("timestamp.delay.interval.ms=3000")
	started := time.Now()
	p.idle()
	db.run("INSERT INTO t VALUES (2)")
	if p.want(false, "2", "3"); time.Since(started) < 3*time.Second {
		t.Error("the rows were read before the delay had passed")
	}
}
