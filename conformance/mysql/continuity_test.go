package mysql

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// purgeOldFiles purges all binlog files but the newest. The server keeps one until its readers have gone.
func purgeOldFiles(d *database) {
	d.t.Helper()
	rig.Wait(d.t, "purge", func() bool {
		d.run("FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS", "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
		rows, err := d.Query("SHOW BINARY LOGS")
		if err != nil {
			d.t.Fatal(err)
		}
		defer rows.Close()
		files := 0
		for rows.Next() {
			files++
		}
		return files == 1
	})
}

// setAdvisedOffset checks the error that stops a task, sets the offset that it names, and starts the task.
func setAdvisedOffset(t *testing.T, task *cdc.Task, words ...string) {
	t.Helper()
	err := task.Failure()
	cdc.WantError(t, err, append(words, "--reset", "when_needed")...)
	_, advice, _ := strings.Cut(err.Error(), "with the offset ")
	task.Offset = nil
	if err := json.NewDecoder(strings.NewReader(advice)).Decode(&task.Offset); err != nil {
		t.Fatal(err)
	}
	task.MustStart()
}

// resetBinlog resets the binlog. MariaDB may refuse that while it has readers.
func resetBinlog(d *database) {
	d.t.Helper()
	rig.Wait(d.t, "reset", func() bool {
		_, err := d.Exec(byFlavor("RESET BINARY LOGS AND GTIDS", "RESET MASTER"))
		return err == nil
	})
}

func TestPurgedBinlog(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	task.Stop()
	d.run("FLUSH BINARY LOGS", insertID(1))
	purgeOldFiles(d) // it had nothing new
	wantInserted(t, task.MustStart(), 1)

	task.Stop()
	d.run(insertID(2), "FLUSH BINARY LOGS", insertID(3))
	purgeOldFiles(d)
	other := d.task(config{"snapshot.mode": "when_needed"})
	other.Offset = maps.Clone(task.Offset)
	setAdvisedOffset(t, task, "has purged")
	wantInserted(t, task, 3)
	other.MustStart().ReadUntil("the gap", func() bool { return strings.Contains(other.Conditions, "changes were lost") })
}

func TestResetBinlog(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	task.Stop()
	end := byFlavor("SELECT @@gtid_executed", "SELECT @@gtid_binlog_pos")
	offset, gtids := task.Offset, d.value(end)
	resetBinlog(d)
	for id := 100; d.value(end) != gtids; id++ {
		d.run(insertID(id))
	}
	d.run("FLUSH BINARY LOGS")
	setAdvisedOffset(t, task, "is not the file")
	d.run(insertID(1))
	wantInserted(t, task, 1)

	task.Stop()
	task.Offset = offset
	purgeOldFiles(d) // the purged GTIDs are exactly those of the offset
	setAdvisedOffset(t, task, "the same GTIDs")
	wantInserted(t, task, 1)
}

func TestResetWhileStreaming(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	if _, err := d.Exec(byFlavor("RESET BINARY LOGS AND GTIDS", "RESET MASTER")); err != nil {
		cdc.WantError(t, err, "in use") // newer versions of MariaDB protect their readers
		return
	}
	d.run(insertID(1), "FLUSH BINARY LOGS", insertID(2))
	t.Log(task.Failure())
	cdc.WantError(t, task.Failure(), "is not the file")
}

// copyFrozenServer copies the files of a running server as a snapshot of its disk would, and returns their directory.
func copyFrozenServer(t *testing.T, s *rig.Server) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `kill -STOP "$(cat pid)"; cp -a data backup; kill -CONT "$(cat pid)"`)
	cmd.Dir = s.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return s.Dir + "/backup"
}

func TestRestoredServer(t *testing.T) {
	t.Parallel()
	testkit.Soak(t, "copies a server twice")
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	backup := copyFrozenServer(t, d.server)
	d.run(insertID(1))
	wantInserted(t, task, 1)
	d.server.Restore(t, backup)
	cdc.WantError(t, task.Failure(), "reading the binlog")
	d = connectTo(t, d.server, d.name)
	d.run(insertID(2), insertID(3)) // with the GTID of row 1, and the next
	setAdvisedOffset(t, task, "restored")
	d.run(insertID(4))
	wantInserted(t, task, 4)
}

func TestFailoverByGTIDs(t *testing.T) {
	t.Parallel()
	d := openOn(t, startServer(t))
	task := followIDs(d, config{"max.batch.size": 2})
	replica := startReplica(t, d.server, "--read-only")
	catchUp(t, replica, d.server)
	r := connectTo(t, replica, d.name)
	r.run("STOP REPLICA", "FLUSH BINARY LOGS")
	xa := d.session()
	xa(prepareID("'a'", 5)...)
	d.run("INSERT INTO t (id) VALUES (1), (2), (3), (4)")
	if got := task.Next(2); len(got) != 2 {
		t.Fatalf("got %q, want half of the transaction", cdc.Summaries(got))
	}
	task.Stop()
	xa("XA COMMIT 'a'")
	task.Values["database.port"] = replica.Port
	cdc.WantError(t, task.Failure(), "once the server has caught up")
	r.run("START REPLICA")
	catchUp(t, replica, d.server)
	wantInserted(t, task.MustStart(), 3, 4, 5)

	task.Stop()
	promote(t, replica)
	r.run("SET GLOBAL read_only = OFF", insertID(7), insertID(8))
	d.run(byFlavor("DO 0", "SET GLOBAL gtid_strict_mode = ON"), insertID(6))
	task.Values["database.port"] = d.server.Port
	wantInserted(t, task.MustStart(), 6)
	task.Stop()
	task.Values["database.port"] = replica.Port
	setAdvisedOffset(t, task, "promoted before")
	wantInserted(t, task, 7, 8)

	task.Stop()
	task.Values["database.port"] = open(t).server.Port
	cdc.WantError(t, task.Failure(), "it is another server")
}

func TestServerWithoutGTIDs(t *testing.T) {
	t.Parallel()
	skipWithoutMySQL(t)
	d := openOn(t, startServer(t, "--gtid-mode=OFF"))
	task := followIDs(d, config{"max.batch.size": 2})
	d.run("FLUSH BINARY LOGS", "INSERT INTO t (id) VALUES (1), (2), (3)")
	task.Next(2)
	task.Stop()
	task.Values["database.port"] = open(t).server.Port
	cdc.WantError(t, task.Failure(), "a failover needs GTIDs")
	task.Values["database.port"] = d.server.Port
	wantInserted(t, task.MustStart(), 3)
	for i, mode := range []string{"OFF_PERMISSIVE", "ON_PERMISSIVE", "ON", "ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF"} {
		task.Stop()
		d.run("SET GLOBAL gtid_mode = "+mode, insertID(10+i))
		wantInserted(t, task.MustStart(), 10+i)
		if _, has := task.Offset["gtids"]; has != (mode == "ON") {
			t.Errorf("gtid_mode=%s: the offset is %v", mode, task.Offset)
		}
	}
}

// A record's source.pos is the position of its rows, which lies inside their transaction.
func TestOffsetInsideATransaction(t *testing.T) {
	t.Parallel()
	d := open(t)
	task := followIDs(d, nil)
	start := task.Offset
	d.run(insertID(1), insertID(2))
	first := task.Next(2)[0]
	task.Stop()
	task.Offset = map[string]any{"file": cdc.Field(first, "source.file"), "pos": json.Number(cdc.Field(first, "source.pos"))}
	cdc.WantError(t, task.Failure(), "the start of a transaction")
	task.Offset["log"] = start["log"] // as if the stored offset had been edited
	cdc.WantError(t, task.Failure(), "the start of a transaction")
	if !rig.IsMySQL() { // whose GTID stands for all before it
		task.Offset["gtids"] = cdc.Field(first, "source.gtid")
		wantInserted(t, task.MustStart(), 2)
		task.Stop()
	}
	task.Offset = map[string]any{"file": start["file"], "pos": start["pos"]}
	wantInserted(t, task.MustStart(), 1, 2)
}

// MariaDB does not truncate a file after a crash, and rejects a request that leads to its incomplete last event.
func TestCrashWithinAnEvent(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL truncates the file")
	}
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	task.Stop()
	name := fmt.Sprint(d.server.Dir, "/data/", task.Offset["file"])
	events, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(name, append(events, "part"...), 0), d.server.Restart()); err != nil {
		t.Fatal(err)
	}
	connectTo(t, d.server, d.name).run(insertID(1))
	wantInserted(t, task.MustStart(), 1)
}

// The output of mariadb-binlog sets gtid_seq_no, so a recovery that replays it logs old GTIDs again.
func TestRepeatedMariaDBGTIDs(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL skips a transaction whose GTID it has")
	}
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	replay := func(number, id int) { d.run(fmt.Sprint("SET gtid_seq_no = ", 100+number), insertID(id)) }
	for id := 1; id <= 3; id++ {
		replay(id, id)
		wantInserted(t, task, id)
	}
	task.Stop()
	replay(1, 4)
	wantInserted(t, task.MustStart(), 4)
	reopenTask(task)
	d.run(insertID(5))
	wantInserted(t, task, 5)
}

func TestFailoverNeedsStrictGTIDs(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL skips a transaction whose GTID it has")
	}
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	task.Stop()
	replica := startReplica(t, d.server, "--skip-gtid-strict-mode")
	d.run(insertID(1))
	catchUp(t, replica, d.server)
	task.Values["database.port"] = replica.Port
	setAdvisedOffset(t, task, "gtid_strict_mode=ON")
	wantInserted(t, task, 1)
}

func TestMariaDBDomains(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("MySQL has no domains")
	}
	d := openOn(t, startServer(t))
	task := followIDs(d, nil)
	for i, setting := range []string{"gtid_domain_id = 7", "gtid_seq_no = 1000", "server_id = 999, gtid_seq_no = 20", "gtid_domain_id = 0"} {
		d.run("SET "+setting, insertID(i+1))
		wantInserted(t, task, i+1)
		reopenTask(task)
	}
	cdc.Equal(t, []string{fmt.Sprint(task.Offset["gtids"])}, d.value("SELECT @@gtid_binlog_pos"))

	d.task(config{"database.server.id": task.Values["database.server.id"], "snapshot.mode": "no_data"}).MustStart()
	cdc.WantError(t, task.Failure(), "database.server.id")
	task.Offset = map[string]any{"file": task.Offset["file"], "pos": 7}
	cdc.WantError(t, task.Failure(), "no event starts")
}
