package postgres

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"strconv"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// startDedicatedServer starts a server for a test that restores or promotes it.
func startDedicatedServer(t *testing.T, settings ...string) *rig.Server {
	t.Helper()
	testkit.Soak(t, "starts servers of its own")
	return logicalServer(append(settings, "wal_keep_size=128MB")...).Start(t)
}

func (d *database) version() int {
	n, _ := strconv.Atoi(d.list("SHOW server_version_num")[0])
	return n / 10000
}

// connectOn connects to the same database on another server, or on the same server after a restart.
func (d *database) connectOn(s *rig.Server) *database { return connectTo(d.t, s, d.name) }

// moveTo points the task at another server.
func (t *task) moveTo(s *rig.Server) *database {
	t.Values["database.port"] = s.Port
	return t.d.connectOn(s)
}

// started creates table a with row 1, and returns a running task that has read that row.
func (d *database) started(more config) *task {
	d.t.Helper()
	d.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
	c := config{"status.update.interval.ms": 100}
	maps.Copy(c, more)
	x := d.task(c).mustStart()
	cdc.Equal(d.t, cdc.Summaries(x.Next(1)), rows(1)...)
	return x
}

func created(id int) string { return fmt.Sprintf("Struct{id=%d} c after Struct{id=%d}", id, id) }

// wantInsert inserts a row into table a and checks that it is the next record.
func (t *task) wantInsert(db *database, id int) {
	db.t.Helper()
	db.run(fmt.Sprintf("INSERT INTO a VALUES (%d)", id))
	cdc.Equal(db.t, cdc.Summaries(t.Next(1)), created(id))
}

// recoverBySnapshot applies the first remedy for a gap, to a table that must not be repaired: all rows of table a are sent again, and then
// its changes.
func (t *task) recoverBySnapshot(db *database) {
	db.t.Helper()
	t.Values["snapshot.mode"], t.Values["skipped.operations"] = "when_needed", "t"
	if t.Source == nil {
		t.mustStart()
	}
	want := db.list("SELECT format('Struct{id=%s} r after Struct{id=%1$s}', id) FROM a ORDER BY id")
	cdc.Equal(db.t, cdc.Summaries(t.Next(len(want))), want...)
	t.wantInsert(db, 1000)
	t.Stop()
	t.mustStart().wantInsert(db, 1001) // the snapshot is not repeated
	t.Stop()
	delete(t.Values, "snapshot.mode")
}

// recoverBySkipping applies the second remedy for a gap, and returns the started task.
func (t *task) recoverBySkipping() *task {
	t.Offset, t.Values["snapshot.mode"] = nil, "no_data"
	return t.mustStart()
}

// whileStoppedAndRunning runs a test twice: with a task that is stopped before an event, and with one that is running
// during it. The test calls before and after around the event.
func whileStoppedAndRunning(t *testing.T, test func(t *testing.T, before, after func(*task))) {
	t.Parallel()
	t.Run("stopped", func(t *testing.T) { test(t, (*task).Stop, func(*task) {}) })
	t.Run("running", func(t *testing.T) {
		test(t, func(*task) {}, func(x *task) {
			if err := x.Failure(); err == nil || err == context.DeadlineExceeded { //nolint:errorlint // Read does not wrap it
				t.Fatalf("the task has not noticed: %v", err)
			}
		})
	})
}

// TestRestoredFiles restores a copy of the files, which keeps the system identifier, the timeline and the slot.
func TestRestoredFiles(t *testing.T) {
	whileStoppedAndRunning(t, func(t *testing.T, before, after func(*task)) {
		s := startDedicatedServer(t)
		db := openOn(t, s)
		x := db.started(nil)
		x.Stop()
		backup := s.Backup(t)
		db = db.connectOn(s)
		x.mustStart() // a restart is not a restore
		db.run("INSERT INTO a SELECT generate_series(2, 500)")
		x.Next(499)
		before(x)
		s.Restore(t, backup)
		after(x)
		db = db.connectOn(s)
		cdc.WantError(t, x.Failure(), "beyond the end", "restored from a backup", "snapshot.mode=when_needed", "--reset")

		stored := x.Offset
		x.Offset = map[string]any{"lsn_proc": stored["lsn"], "lsn_commit": stored["lsn"], "lsn": stored["lsn"]}
		cdc.WantError(t, x.Failure(), "beyond the end")
		x.Offset = stored

		db.run("CREATE TABLE filler AS SELECT generate_series(1, 5000) n", "INSERT INTO a VALUES (2)")
		for range 2 { // a failed start must not erase the evidence
			cdc.WantError(t, x.Failure(), "no longer has transaction", "restored from a backup")
		}
		x.Values["table.include.list"] = "public.a"
		cdc.Equal(t, cdc.Summaries(x.recoverBySkipping().Next(1)), created(2))
		x.Stop()

		s.Restore(t, backup)
		db, x.Offset = db.connectOn(s), stored
		db.run("INSERT INTO a SELECT generate_series(2, 900)")
		x.recoverBySnapshot(db)
	})
}

// TestPromotion fails over to a standby that has the slot and everything that the connector has read.
func TestPromotion(t *testing.T) {
	whileStoppedAndRunning(t, func(t *testing.T, before, after func(*task)) {
		s := startDedicatedServer(t)
		db := openOn(t, s)
		x := db.started(nil)
		x.Stop()
		standby := s.StandbyFrom(t, s.Backup(t))
		db = db.connectOn(s)
		x.mustStart().wantInsert(db, 2)
		standby.CatchUp(t, s)
		standby.Promote(t)
		// The old primary writes more WAL, but nothing that becomes a record.
		db.run("CHECKPOINT", "CHECKPOINT")
		end, _ := strconv.ParseFloat(db.list("SELECT (pg_current_wal_flush_lsn() - '0/0')::text")[0], 64)
		x.ReadUntil("position past the fork", func() bool { return x.Offset["lsn"].(int64) >= int64(end) })
		before(x)
		if err := s.Restart(); err != nil {
			t.Fatal(err)
		}
		after(x)
		db = x.moveTo(standby)
		db.run("INSERT INTO a VALUES (3)")
		cdc.Equal(t, cdc.Summaries(x.mustStart().Next(1)), created(3))
		x.Stop()
		x.mustStart().wantInsert(db, 4)
		x.Stop()
		x.moveTo(s)
		cdc.WantError(t, x.Failure(), "timeline 2", "former primary")
	})
}

// TestRecoveryToAnEarlierTime starts a new timeline before changes that the connector has read.
func TestRecoveryToAnEarlierTime(t *testing.T) {
	whileStoppedAndRunning(t, func(t *testing.T, before, after func(*task)) {
		s := startDedicatedServer(t)
		db := openOn(t, s)
		x := db.started(nil)
		x.Stop()
		recovered := s.StandbyFrom(t, s.Backup(t))
		recovered.Promote(t)
		x.mustStart().wantInsert(db.connectOn(s), 2)
		before(x)
		if err := s.Restart(); err != nil {
			t.Fatal(err)
		}
		after(x)
		db = x.moveTo(recovered)
		db.run("INSERT INTO a SELECT generate_series(3, 500)")
		cdc.WantError(t, x.Failure(), "left timeline 1", "earlier time", "snapshot.mode=when_needed")
		x.recoverBySnapshot(db)
	})
}

// TestFailoverSlot resumes from the slot that a standby has synchronized.
func TestFailoverSlot(t *testing.T) {
	t.Parallel()
	s := startDedicatedServer(t)
	db := openOn(t, s)
	if db.version() < 17 {
		x := db.task(config{"slot.failover": true})
		cdc.WantError(t, x.Start(), "PostgreSQL 17", "set it to false")
		return
	}
	db.run("SELECT pg_create_physical_replication_slot('standby', true)")
	standby := s.Standby(t, "primary_slot_name=standby", "hot_standby_feedback=on", "primary_conninfo="+s.DSN(s.Admin, "postgres"))
	x := db.started(config{"slot.failover": true})
	x.wantInsert(db, 2)
	standby.CatchUp(t, s)
	x.ReadUntil("synchronized slot", func() bool {
		db.run("SELECT pg_log_standby_snapshot()")
		standby.CatchUp(t, s)
		standby.QueryValue(t, "SELECT pg_sync_replication_slots()::text")
		return standby.QueryValue(t, "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary") == "1"
	})
	x.wantInsert(db, 3) // the standby's slot is behind this
	x.Stop()
	db.run("INSERT INTO a VALUES (4)")
	standby.CatchUp(t, s)
	db = x.moveTo(standby)
	cdc.WantError(t, x.Failure(), "after a promotion")
	standby.Promote(t)
	cdc.Equal(t, cdc.Summaries(x.mustStart().Next(1)), created(4))
	x.wantInsert(db, 5)
}

// TestStandby reads from a standby, including during its promotion.
func TestStandby(t *testing.T) {
	t.Parallel()
	s := startDedicatedServer(t)
	db := openOn(t, s)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
	standby := s.Standby(t, "hot_standby_feedback=on")
	x := db.connectOn(standby).task(config{"status.update.interval.ms": 100})
	cdc.WantError(t, x.Start(), "on the primary")
	db.run("CREATE PUBLICATION own FOR ALL TABLES")
	standby.CatchUp(t, s)
	if db.version() < 16 {
		cdc.WantError(t, x.Start(), "PostgreSQL 16", "the primary")
		return
	}
	started := make(chan error, 1)
	go func() { started <- x.Start() }()
	rig.Wait(t, "slot on the standby", func() bool {
		db.run("SELECT pg_log_standby_snapshot()")
		return len(started) > 0
	})
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	cdc.Equal(t, cdc.Summaries(x.Next(1)), rows(1)...)
	x.wantInsert(db, 2)
	x.Stop()

	stored := x.Offset
	x.Offset = map[string]any{"lsn": stored["lsn"].(int64) + 1<<30}
	cdc.WantError(t, x.Failure(), "standby is behind", "caught up")
	x.Offset = stored

	x.mustStart().wantInsert(db, 3)
	standby.Promote(t)
	db = db.connectOn(standby)
	x.wantInsert(db, 4)
	if x.Offset["timeline"] != int64(2) {
		t.Errorf("the offset is %v", x.Offset)
	}
	x.Stop()
	x.mustStart().wantInsert(db, 5)
}

// TestOtherSystem moves the database to a new cluster that has a slot of the same name and at least as much WAL.
func TestOtherSystem(t *testing.T) {
	t.Parallel()
	old, next := startDedicatedServer(t), startDedicatedServer(t)
	db, copied := openOn(t, old), openOn(t, next)
	db.run("SELECT pg_switch_wal()")
	x := db.started(nil)
	x.Stop()
	dump := exec.CommandContext(t.Context(), "sh", "-c", `"$0"pg_dump "$1" | "$0"psql -q "$2"`,
		rig.PostgresBin(), old.DSN(old.Admin, "own"), next.DSN(next.Admin, "own"))
	if out, err := dump.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	copied.run("SELECT pg_create_logical_replication_slot('own', 'pgoutput')", "INSERT INTO a VALUES (2)",
		"SELECT pg_switch_wal()", "INSERT INTO a VALUES (3)", "SELECT pg_switch_wal()")
	x.moveTo(next)
	x.Values["offset.mismatch.strategy"] = "trust_slot"
	cdc.WantError(t, x.Failure(), "another server", "dump", "snapshot.mode=when_needed", "snapshot.mode=no_data")
	stored := x.Offset
	cdc.Equal(t, cdc.Summaries(x.recoverBySkipping().Next(2)), created(2), created(3))
	x.Stop()
	x.Offset = stored
	x.recoverBySnapshot(copied)
}

// TestUpgrade runs pg_upgrade, which changes the system identifier. Since PostgreSQL 17 it keeps the slot.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	s := startDedicatedServer(t)
	db := openOn(t, s)
	x := db.started(nil)
	x.wantInsert(db, 2)
	x.Stop()
	s.Upgrade(t)
	db = db.connectOn(s)
	cdc.WantError(t, x.Failure(), "pg_upgrade", "snapshot.mode=no_data")
	x.recoverBySkipping().wantInsert(db, 3)
}

// TestRecreatedDatabase re-creates the database and its slot under the same names.
func TestRecreatedDatabase(t *testing.T) {
	whileStoppedAndRunning(t, func(t *testing.T, before, after func(*task)) {
		db := open(t)
		x := db.started(nil)
		before(x)
		admin := connect(t, "")
		rig.Wait(t, "database removal", func() bool {
			admin.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + db.name + "'")
			_, err := admin.Exec("DROP DATABASE " + db.name + " WITH (FORCE)")
			return err == nil
		})
		after(x)
		admin.run("CREATE DATABASE " + db.name)
		db = db.connectOn(server)
		db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (7)",
			"SELECT pg_create_logical_replication_slot('"+db.name+"', 'pgoutput')")
		cdc.WantError(t, x.Failure(), "another database", "snapshot.mode=when_needed")
		x.recoverBySnapshot(db)
	})
}

// TestForeignOffsets resumes from offsets without a server identity, which get one immediately, and from an offset that
// a user has edited.
func TestForeignOffsets(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(nil)
	for i, fields := range [][]string{{"lsn"}, {"lsn", "lsn_proc", "lsn_commit"}} {
		x.Stop()
		lsn := x.Offset["lsn"]
		x.Offset = map[string]any{}
		for _, name := range fields {
			x.Offset[name] = lsn
		}
		x.mustStart().ReadUntil("identity", func() bool { return x.Offset["system_id"] != nil })
		x.wantInsert(db, 2+i)
	}
	x.Stop()
	db.run("INSERT INTO a VALUES (4)")
	x.Offset["lsn_commit"], _ = strconv.ParseFloat(db.list("SELECT (pg_current_wal_flush_lsn() - '0/0')::text")[0], 64)
	x.mustStart().wantInsert(db, 5)
}

// TestSlotThatIsDroppedDuringTheSnapshot drops the slot while no stream is using it.
func TestSlotThatIsDroppedDuringTheSnapshot(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1), (2)")
	x := db.task(config{"max.batch.size": 1}).mustStart()
	x.Next(1)
	db.dropSlot()
	cdc.WantError(t, x.Failure(), db.name)
	cdc.WantError(t, x.Failure(), "is gone", "snapshot.mode=when_needed")
	x.recoverBySnapshot(db)
}

// TestIdleSlot has the server invalidate an idle slot.
func TestIdleSlot(t *testing.T) {
	t.Parallel()
	if open(t).version() < 18 {
		t.Skip("idle_replication_slot_timeout needs PostgreSQL 18")
	}
	db := openOn(t, startDedicatedServer(t, "idle_replication_slot_timeout=1s"))
	x := db.started(nil)
	x.Stop()
	rig.Wait(t, "invalid slot", func() bool {
		db.run("CHECKPOINT")
		return len(db.list("SELECT slot_name FROM pg_replication_slots WHERE invalidation_reason IS NOT NULL")) == 1
	})
	cdc.WantError(t, x.Failure(), "idle_replication_slot_timeout", "snapshot.mode=when_needed")
	x.recoverBySkipping().wantInsert(db, 2)
}
