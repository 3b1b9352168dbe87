package mysql

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestSnapshotHandsOverToTheStream(t *testing.T) {
	d := open(t)
	d.run("CREATE TABLE a (v int)", "CREATE TABLE b (v int PRIMARY KEY)", "CREATE TABLE c (v int)",
		"INSERT INTO a VALUES (1), (1), (1)", "INSERT INTO b VALUES (4), (5)")
	task := d.task(config{"max.batch.size": 1}).MustStart()
	d.run("INSERT INTO b VALUES (6)")
	records := task.Next(1)
	if len(records) != 3 {
		t.Fatalf("an offset was stored after %d rows of a table without a key", len(records))
	}
	var got []string
	for _, r := range append(records, task.Next(3)...) {
		got = append(got, cdc.Field(r, "after.v")+" "+cdc.Field(r, "source.snapshot"))
	}
	cdc.Equal(t, got, "1 first", "1 true", "1 last_in_data_collection", "4 first_in_data_collection", "5 last", "6 false")
}

func TestSnapshotResumesExactly(t *testing.T) {
	for _, mode := range []string{"initial", "initial_only"} {
		t.Run(mode, func(t *testing.T) {
			d := open(t)
			d.createTens("a", "b", "c")
			m := d.mirror(config{"snapshot.mode": mode})
			m.read(8)
			m.Stop()
			for _, name := range []string{"a", "b", "c"} {
				d.run("BEGIN", "UPDATE "+name+" SET v = v + 1", "UPDATE "+name+" SET id = 5 WHERE id = 50", "UPDATE "+name+" SET id = 70 WHERE id = 10",
					"DELETE FROM "+name+" WHERE id IN (20, 40)", "INSERT INTO "+name+" VALUES (15, 15), (45, 45)", "COMMIT")
			}
			d.createTens("aa")
			d.run("ALTER TABLE a ADD x int", "ALTER TABLE c ADD x int")
			for range 3 { // also within transactions, while catching up
				m.read(5)
				m.Stop()
			}
			m.wantEqual("a", "aa", "b", "c")
		})
	}
}

func TestResumedSnapshotKeepsOutboxEvents(t *testing.T) {
	d := open(t)
	d.createTens("a")
	d.run("CREATE TABLE outbox LIKE a", "INSERT INTO outbox VALUES (1, 1), (2, 2)")
	m := d.mirror(nil)
	m.read(2)
	m.Stop()
	d.run("BEGIN", "INSERT INTO outbox VALUES (3, 3), (4, 4)", "DELETE FROM outbox WHERE id IN (1, 3)", "COMMIT")
	if m.wantEqual("a", "outbox"); m.count != 12 {
		t.Errorf("got %d records, want six rows, each of four events once, and two deletes", m.count)
	}
}

func TestResumedSnapshotContinuesTheHistoryOfADeletedRow(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	m := d.mirror(nil)
	m.read(2)
	m.Stop()
	d.run("UPDATE b SET v = 11 WHERE id = 10", "DELETE FROM b WHERE id IN (10, 20, 60)", "INSERT INTO b VALUES (10, 12)")
	m.read(8)
	m.Stop()
	d.run("UPDATE b SET v = 13 WHERE id = 10", "UPDATE b SET id = 60 WHERE id = 50", "INSERT INTO b VALUES (20, 21)", "UPDATE b SET id = 25 WHERE id = 20")
	m.wantEqual("a", "b")
	got := strings.Join(slices.DeleteFunc(m.ops, func(op string) bool { return op[0] != 'b' }), " ")
	if want := "br11 bd br20 bd br60 bd bc12 bu13 bc50 bc21 bd br21 br30 br40"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The snapshot skips a row that the stream has sent, so it must read the table again if such a row changes without an event.
func TestResumedSnapshotReadsStreamedRowsAfterDDL(t *testing.T) {
	d := open(t)
	d.createTens("a", "b")
	m := d.mirror(nil)
	m.read(2)
	m.Stop()
	d.run("CREATE TABLE _new LIKE b", "INSERT INTO _new SELECT id, -v FROM b", "DELETE FROM b WHERE id = 10", "INSERT INTO b VALUES (10, 12)",
		"RENAME TABLE b TO _old, _new TO b")
	m.exact = false
	m.wantEqual("a", "b")
}

func TestSnapshotWithWritersAndRestarts(t *testing.T) {
	d := open(t)
	d.createTens("a", "b", "c")
	m := d.mirror(nil)
	stop := d.churn(5*time.Millisecond, "a", "b", "c")
	for !m.snapshotsDone() {
		cursor := func() string { return fmt.Sprint(m.Offset["snapshot_key"], m.Offset["snapshot_finished"]) }
		before := cursor()
		m.until(func() bool { return cursor() != before || m.snapshotsDone() })
		m.Stop()
	}
	stop()
	m.wantEqual("a", "b", "c")
}

// The snapshot has finished a, is within b, and has not reached c or d.
func TestSnapshotSurvivesDDL(t *testing.T) {
	alterFinished := byFlavor("ALTER TABLE a ADD x int; ", "") // on MariaDB it would wait for the snapshot
	swap := func(table string) string {
		return strings.ReplaceAll("INSERT INTO _new SELECT * FROM @; INSERT INTO _new VALUES (1, 1); RENAME TABLE @ TO _old, _new TO @", "@", table)
	}
	for name, c := range map[string]struct {
		statements, tables string
		running            bool
	}{
		"unread table sorts first": {"RENAME TABLE c TO aa", "a aa b d", false},
		"current table renamed":    {"DELETE FROM b WHERE id = 30; RENAME TABLE b TO aa", "a aa c", false},
		"current table swapped":    {swap("b") + "; DELETE FROM b WHERE id = 10", "a b c", false},
		"finished table swapped":   {"UPDATE c SET v = -v; RENAME TABLE a TO _old, c TO a, _old TO c; DELETE FROM a WHERE id = 10", "a b c", false},
		"key retyped":              {"INSERT INTO b VALUES (100, 100); ALTER TABLE b MODIFY id varchar(9); DELETE FROM b WHERE id = '20'", "b", false},
		"truncated":                {"TRUNCATE b; INSERT INTO b VALUES (1, 1), (99, 99)", "a b c", false},
		"partition exchanged": {
			"UPDATE c SET v = -v; ALTER TABLE a PARTITION BY HASH (id) PARTITIONS 1; ALTER TABLE a EXCHANGE PARTITION p0 WITH TABLE c", "a b c", false,
		},
		"swapped under the view": {swap("c"), "a b c d", true},
		"renamed under the view": {"RENAME TABLE c TO aa; DROP TABLE d", "a aa b", true},
		"altered under the view": {alterFinished + "UPDATE c SET v = -v; ALTER TABLE c ADD x int FIRST", "a b c d", true},
		"rebuilt under the view": {"OPTIMIZE TABLE c", "a b c d", true},
	} {
		t.Run(name, func(t *testing.T) {
			d := open(t)
			d.createTens("a", "b", "c", "d")
			d.run("CREATE TABLE _new LIKE a")
			m := d.mirror(nil)
			m.read(8)
			if m.exact = c.running; !c.running {
				m.Stop()
			}
			d.run(strings.Split(c.statements, "; ")...)
			m.wantEqual(strings.Fields(c.tables)...)
		})
	}
}

// Some applications run CREATE TABLE IF NOT EXISTS for each request, and MySQL logs it although the table exists.
func TestSnapshotsIgnoreCreateIfNotExists(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b")
	m := d.mirror(nil)
	m.read(2)
	m.Stop()
	create := func() error {
		_, errA := d.Exec("CREATE TABLE IF NOT EXISTS a (id int)")
		_, errB := d.Exec("CREATE TABLE IF NOT EXISTS b LIKE a")
		return errors.Join(errA, errB)
	}
	if err := create(); err != nil {
		t.Fatal(err)
	}
	var application sync.WaitGroup
	t.Cleanup(application.Wait)
	application.Go(func() {
		for t.Context().Err() == nil {
			if err := create(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	m.until(func() bool { return m.snapshotsDone() || strings.Contains(m.Log.String(), "new view") })
	if !m.snapshotsDone() {
		t.Fatalf("the snapshot gave up its view:\n%s", m.Log)
	}
	m.wantEqual("a", "b")
	clear(m.tables)
	m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
	m.wantEqual("a")
}

func TestSnapshotReleasesFinishedTables(t *testing.T) {
	if !rig.IsMySQL() {
		t.Skip("MariaDB keeps the locks until the snapshot ends, as docs/connect/mysql.md states")
	}
	d := open(t)
	d.createTens("a", "b")
	m := d.mirror(nil)
	m.read(8)
	d.run("SET lock_wait_timeout = 5", "ALTER TABLE a ADD x int", "UPDATE a SET v = -v", "UPDATE b SET v = -v")
	m.wantEqual("a", "b")
}

// Each key type sorts differently from its text, or loses precision in it.
func TestSnapshotCursorFollowsKeyOrder(t *testing.T) {
	types := map[string]string{
		"varchar(9) COLLATE utf8mb4_general_ci": "'a';'B';'c';'É';'Z'",
		"char(3) COLLATE latin1_swedish_ci":     `'a\t';'a';'z';'å';'ä'`,
		"enum('z','y','3','1','a')":             "1;2;3;4;5",
		"set('z','y','a')":                      "0;1;2;3;4",
		"float":                                 "-1.1;0.1;0.10000001;16777216;1e30",
		"bigint unsigned":                       "1;9223372036854775808;9223372036854775809;18446744073709551614;18446744073709551615",
		"decimal(30,20)":                        "-1;9.00000000000000000001;9.00000000000000000002;10;11",
		"time(1)":                               "'-20:00:00';'-10:00:00.5';'-01:00:00';'20:00:00';'100:00:00'",
		"timestamp(3)":                          "0;'2020-01-01';'2020-01-01 00:00:00.001';'2021-01-01';'2030-01-01'",
		"varbinary(3)":                          "'';0x00;0x0000;0x20;0xff",
		"bit(9)":                                "0;2;10;256;300",
	}
	if !rig.IsMySQL() {
		types["uuid"] = strings.ReplaceAll("'5@1';'4@2';'3@3';'2@4';'1@5'", "@", "0000000-0000-1000-8000-00000000000")
		types["year(2)"] = "'0000';1970;1999;2000;2024"
	}
	for kind, keys := range types {
		t.Run(kind, func(t *testing.T) {
			d := open(t)
			d.run("CREATE TABLE a (k " + kind + " NOT NULL, n int, v int, PRIMARY KEY (k, n))")
			for i, key := range strings.Split(keys, ";") {
				d.run("SET sql_mode = ''", fmt.Sprintf("INSERT INTO a VALUES (%[1]s, 1, %[2]d1), (%[1]s, 2, %[2]d2)", key, i))
			}
			m := d.mirror(config{"max.batch.size": 3, "incremental.snapshot.chunk.size": 1, "bigint.unsigned.handling.mode": "precise"})
			m.read(3)
			m.Stop()
			d.run("SET sql_mode = ''", "UPDATE a SET v = v + 100")
			m.exact = kind != "uuid" // its order depends on the version that created the column, so all changes are emitted
			m.wantEqual("a")
			m.exact = true
			clear(m.tables)
			m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
			m.wantEqual("a")
		})
	}
}

func TestSnapshotOverrides(t *testing.T) {
	d := open(t)
	d.createTens("a", "b", "c")
	d.run("ALTER TABLE a ADD note text")
	const key = "snapshot.select.statement.overrides"
	a, b := d.name+".a", d.name+".b"
	m := d.mirror(config{key: a, key + "." + a: "SELECT missing FROM " + a, "snapshot.include.collection.list": a + "," + b})
	cdc.WantError(t, m.Failure(), "missing", key+"."+a)
	m.Values[key+"."+a] = "SELECT v FROM " + a
	cdc.WantError(t, m.Failure(), "key column id", key+"."+a)
	m.Values[key+"."+a] = "SELECT v, id FROM " + a + " WHERE v < 50 -- comment"
	m.read(2)
	m.Stop()
	d.run("INSERT INTO a VALUES (70, 70, '')", "INSERT INTO c VALUES (1, 1)")
	m.wantEqual("b")
	m.wantValues("a", "10", "20", "30", "40", "70")
	m.wantValues("c", "1")
	m.wantLog("`note`")

	ordered := d.task(config{key: b, key + "." + b: "SELECT * FROM " + b + " ORDER BY v DESC", "table.include.list": b}).MustStart()
	cdc.Equal(t, []string{cdc.Field(ordered.Next(6)[0], "after.v")}, "60")
}

func TestSnapshotOfMyISAM(t *testing.T) {
	d := open(t)
	d.createTens("a", "b", "c")
	d.run("ALTER TABLE b ENGINE = MyISAM", "ALTER TABLE a ENGINE = "+byFlavor("MEMORY", "Aria"))
	m := d.mirror(config{"snapshot.locking.mode": "minimal"})
	m.read(2)
	m.exact = false
	d.run("UPDATE b SET id = id + 1, v = -v", "DELETE FROM b WHERE id < 30")
	m.wantEqual("a", "b", "c")
	m.wantLog("not an InnoDB table")
}

func TestSnapshotLocksMyISAMUntilItIsRead(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b", "c")
	d.run("ALTER TABLE b ENGINE = MyISAM", "ALTER TABLE c ENGINE = MyISAM",
		"CREATE USER reader@'127.0.0.1'", "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1'")
	cdc.WantError(t, d.task(config{"database.user": "reader"}).Failure(), "own.b", "LOCK TABLES", "snapshot.locking.mode=minimal")
	d.run("GRANT LOCK TABLES ON *.* TO reader@'127.0.0.1'")
	for _, user := range []string{"reader", d.server.Admin} { // table locks, then the global lock
		m := d.mirror(config{"database.user": user})
		m.read(2)
		d.run("UPDATE a SET v = v + 1")
		written := make(chan error, 1)
		go func() { _, err := d.Exec("UPDATE c SET v = v + 1"); written <- err }()
		rig.Wait(t, "blocked writer", func() bool {
			return d.value("SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for%lock'") != ""
		})
		m.read(12) // a is still being read
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		m.wantEqual("a", "b", "c")
		m.Stop()
	}
}

func TestSnapshotModes(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a")
	cdc.WantError(t, d.task(config{"snapshot.mode": "recovery"}).Failure(), "needs a stored offset")
	never := d.mirror(config{"snapshot.mode": "never"})
	never.wantEqual("a")
	never.Stop()

	m := d.mirror(config{"snapshot.mode": "no_data"})
	m.until(m.snapshotsDone)
	m.Stop()
	d.run("INSERT INTO a VALUES (1, 1)")
	m.wantEqual()
	m.wantValues("a", "1")
	m.Stop()

	m.Values["snapshot.mode"], m.exact = "always", false
	d.run("DELETE FROM a WHERE id = 1")
	m.wantEqual("a")
	m.Stop()

	m.read(2) // of another snapshot
	m.Stop()
	abandoned := d.mirror(config{"snapshot.mode": "no_data"})
	abandoned.Offset = maps.Clone(m.Offset)
	abandoned.wantEqual()
	abandoned.wantValues("a")
	abandoned.wantLog("abandoned")
	abandoned.Stop()

	d.run("UPDATE a SET v = -v", "FLUSH BINARY LOGS")
	rig.Wait(t, "purge", func() bool {
		d.run("FLUSH BINARY LOGS", "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
		_, err := d.Exec(fmt.Sprintf("SHOW BINLOG EVENTS IN '%s' LIMIT 1", m.Offset["file"]))
		return err != nil
	})
	m.Values["snapshot.mode"] = "initial"
	cdc.WantError(t, m.Failure(), "when_needed", "snapshot is unfinished")
	m.Values["snapshot.mode"] = "when_needed"
	m.MustStart()
	m.wantEqual("a")
	m.wantLog("changes are missing")
}

func TestSnapshotOfDebeziumIsRepeated(t *testing.T) {
	d := open(t)
	d.createTens("a")
	m := d.mirror(nil)
	m.read(4)
	m.Stop()
	m.Offset, m.exact = map[string]any{"file": m.Offset["file"], "pos": m.Offset["pos"], "snapshot": "INITIAL", "ts_sec": int64(1)}, false
	d.run("DELETE FROM a WHERE id = 10")
	m.wantEqual("a")
}

func TestSnapshotLocks(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a")
	d.run("CREATE USER reader@'127.0.0.1'", "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1'")
	extended := config{"database.user": "reader", "snapshot.locking.mode": "extended", "snapshot.lock.timeout.ms": 1000}
	cdc.WantError(t, d.task(extended).Failure(), "grant RELOAD or LOCK TABLES")
	d.run("GRANT LOCK TABLES ON *.* TO reader@'127.0.0.1'")
	writer := d.session()
	writer("BEGIN", "UPDATE a SET v = 1 WHERE id = 10")
	cdc.WantError(t, d.task(extended).Failure(), "snapshot.lock.timeout.ms")
	writer("COMMIT")

	extended["snapshot.lock.timeout.ms"] = 60_000
	for _, user := range []string{"reader", d.server.Admin} { // table locks, then the global lock
		extended["database.user"] = user
		m := d.mirror(extended)
		m.read(2)
		written := make(chan error, 1)
		go func() { _, err := d.Exec("UPDATE a SET v = v + 1"); written <- err }()
		rig.Wait(t, "blocked writer", func() bool {
			return d.value("SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for%lock'") != ""
		})
		m.until(m.snapshotsDone)
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		m.wantEqual("a")
		m.Stop()
	}

	m := d.mirror(nil)
	writer("XA START 'x'", "UPDATE a SET v = 0 WHERE id = 60", "XA END 'x'", "XA PREPARE 'x'")
	if !rig.IsMySQL() {
		cdc.WantError(t, d.task(config{"snapshot.locking.mode": "none"}).Failure(), "XA RECOVER", "snapshot.locking.mode=minimal")
	}
	m.wantEqual("a")
	clear(m.tables)
	m.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
	m.read(4) // on MariaDB with row locks
	m.exact = false
	writer("XA COMMIT 'x'")
	m.wantEqual("a")
}

// A semisynchronous primary without a replica sends a commit to the connector, but does not show it to queries.
func TestSnapshotsWithInvisibleCommit(t *testing.T) {
	t.Parallel()
	servers := map[string][]string{"GTIDs": {"--rpl-semi-sync-master-wait-point=AFTER_SYNC"}}
	if plugin := "--plugin-load-add=semisync_source.so"; rig.IsMySQL() {
		servers = map[string][]string{"GTIDs": {plugin}, "files": {plugin, "--gtid-mode=OFF"}}
	}
	for name, settings := range servers {
		t.Run(name, func(t *testing.T) {
			d := openOn(t, startServer(t, settings...))
			d.createTens("a")
			initial, incremental := d.mirror(config{"snapshot.locking.mode": "none"}), d.mirror(config{"snapshot.mode": "no_data"})
			initial.exact, incremental.exact = false, false
			incremental.MustStart()
			incremental.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
			set := "SET GLOBAL rpl_semi_sync_" + byFlavor("source", "master")
			d.run(set+"_timeout = 2500", set+"_enabled = ON")
			committed := make(chan error, 1)
			go func() { _, err := d.Exec("UPDATE a SET v = 0 WHERE id = 60"); committed <- err }()
			incremental.until(func() bool { return incremental.tables["a"]["Struct{id=60}"] == "0" })
			started := make(chan error, 1)
			go func() { started <- initial.Start() }()
			incremental.until(incremental.snapshotsDone)
			if err := errors.Join(<-started, <-committed); err != nil {
				t.Fatal(err)
			}
			defer initial.Stop()
			incremental.wantEqual("a")
			initial.wantEqual("a")
		})
	}
}

func TestSnapshotResumesOnReplica(t *testing.T) {
	t.Parallel()
	primary := startServer(t)
	replica := startReplica(t, primary)
	d := openOn(t, primary)
	d.createTens("a", "b")
	m := d.mirror(nil)
	catchUp(t, replica, primary)
	standby := connectTo(t, replica, d.name)
	standby.run("STOP REPLICA")
	d.run("UPDATE a SET v = v + 1")
	m.read(2)
	m.Stop()
	d.run("UPDATE a SET v = v + 1", "RENAME TABLE b TO A0")
	m.Values["database.port"] = replica.Port
	cdc.WantError(t, m.Failure(), "GTIDs")
	standby.run("START REPLICA")
	catchUp(t, replica, primary)
	m.until(m.snapshotsDone)
	m.wantEqual("a", "A0")
}

// One session keeps the server from showing an exact position, so the snapshot takes a lock while others write.
func TestSnapshotOfBusyServer(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b", "_other")
	d.run("CREATE USER reader@'127.0.0.1'", "GRANT SELECT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1'")
	mirrors := []*mirror{d.mirror(nil), d.mirror(config{"database.user": "reader"})}
	if rig.IsMySQL() {
		d.session()("SET gtid_next = '11111111-1111-1111-1111-111111111111:1'")
		unlocked := d.mirror(config{"snapshot.locking.mode": "none"})
		unlocked.exact, mirrors = false, append(mirrors, unlocked)
		defer unlocked.wantLog("the server is busy")
	} else {
		d.session()("XA START 'x'", "DELETE FROM _other", "XA END 'x'", "XA PREPARE 'x'")
	}
	for _, m := range mirrors {
		stop := d.churn(5*time.Millisecond, "a", "b")
		m.read(2)
		m.Stop()
		m.until(m.snapshotsDone)
		stop()
		m.wantEqual("a", "b")
		m.Stop()
	}
}

// Loading a dump adds GTIDs to the server that no event of the binlog carries.
func TestSnapshotsWithGTIDsOfADump(t *testing.T) {
	if !rig.IsMySQL() {
		t.Skip("needs MySQL")
	}
	t.Parallel()
	d := openOn(t, startServer(t))
	d.createTens("a", "b")
	initial, incremental := d.mirror(nil), d.mirror(config{"snapshot.mode": "no_data"})
	initial.read(2)
	incremental.MustStart()
	d.run("SET GLOBAL gtid_purged = '+11111111-1111-1111-1111-111111111111:1-5'")
	initial.until(initial.snapshotsDone)
	initial.wantValues("b", d.column("SELECT v FROM b")...)
	cdc.WantError(t, initial.Failure(), "purged")
	incremental.signal("execute-snapshot", `{"data-collections": ["DB.a"]}`)
	incremental.wantEqual("a")
}
