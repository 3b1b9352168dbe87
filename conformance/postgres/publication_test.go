package postgres

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestRecreatedPublication makes changes while the publication does not exist. PostgreSQL 18 omits them with a warning,
// which the database is configured to suppress.
func TestRecreatedPublication(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"stopped", "running", "when_needed"} {
		t.Run(state, func(t *testing.T) {
			db := open(t)
			db.run("ALTER DATABASE " + db.name + " SET client_min_messages = error")
			x := db.started(config{"snapshot.mode": map[bool]string{false: "initial", true: state}[state == "when_needed"], "skipped.operations": "t"})
			if state == "stopped" {
				x.Stop()
			}
			db.run("DROP PUBLICATION "+db.name, "INSERT INTO a VALUES (2)",
				"CREATE PUBLICATION "+db.name+" FOR ALL TABLES", "INSERT INTO a VALUES (3)")
			if state != "when_needed" {
				cdc.WantError(t, x.Failure(), "did not exist")
				cdc.WantError(t, x.Failure(), "did not exist", "snapshot.mode=when_needed", "pg_drop_replication_slot")
			}
			if state == "running" {
				db.dropSlot()
				x.recoverBySkipping().wantInsert(db, 4)
				return
			}
			x.recoverBySnapshot(db)
		})
	}
}

// TestTableThatLeavesThePublication expects a connector that names the table to stop until it is back, unless it maintains the
// publication. One that must not repair the table stops for good.
func TestTableThatLeavesThePublication(t *testing.T) {
	testkit.Soak(t, "needs six databases")
	whileStoppedAndRunning(t, func(t *testing.T, before, after func(*task)) {
		for name, event := range map[string]string{
			"removed":       "ALTER PUBLICATION p DROP TABLE a",
			"created again": "DROP TABLE a; CREATE TABLE a (id int PRIMARY KEY)",
			"swapped":       "ALTER TABLE a RENAME TO a_old; CREATE TABLE a (id int PRIMARY KEY)",
		} {
			t.Log(name)
			db := open(t)
			mode := map[bool]string{true: "filtered", false: "no_tables"}[name == "created again"]
			x := db.started(config{"table.include.list": "public.a", "publication.name": "p", "publication.autocreate.mode": "filtered"})
			x.Stop()
			x.Values["publication.autocreate.mode"] = mode
			if name == "removed" {
				x.Values["snapshot.mode"] = "no_data"
			}
			before(x.mustStart())
			db.run(event, "INSERT INTO a VALUES (2)")
			if mode != "filtered" {
				after(x)
				err := x.Failure()
				cdc.WantError(t, err, "public.a is no longer in publication p")
				db.run(regexp.MustCompile("ALTER PUBLICATION .*").FindString(err.Error()))
			}
			if name == "removed" {
				cdc.WantError(t, x.Failure(), "was out of publication p", "snapshot.mode=when_needed")
				continue
			}
			if x.Source == nil {
				x.mustStart()
			}
			x.awaitNote("public.a (another table had its name")
			x.wantInsert(db, 3)
		}
	})
}

// TestNewTableWithAnOldName expects a filtered publication to get a new table, although a former member had its name.
func TestNewTableWithAnOldName(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(config{"publication.autocreate.mode": "filtered", "status.update.interval.ms": 100})
	db.run("ALTER TABLE a RENAME TO b")
	x.awaitNote("public.b (")
	db.run("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (2)")
	x.awaitNote("public.a (")
	x.wantInsert(db, 3)
}

// TestPublicationThatChanges expects only a warning for changes that may be intended.
func TestPublicationThatChanges(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE b (id int PRIMARY KEY)", "CREATE TABLE c (id int PRIMARY KEY)", "CREATE PUBLICATION "+db.name+" FOR TABLE b, c")
	x := db.task(config{"status.update.interval.ms": 100, "table.exclude.list": "public.hidden"}).mustStart()
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (0)", "ALTER PUBLICATION "+db.name+" ADD TABLE a")
	x.awaitNote("public.a (it had rows before it was captured)")
	x.wantInsert(db, 1)
	x.Stop()
	db.run("ALTER PUBLICATION " + db.name + " DROP TABLE b")
	x.mustStart().ReadUntil("note in the status", func() bool { return strings.Contains(x.Conditions, "lacks public.b") })
	db.run("ALTER TABLE c RENAME TO hidden", "INSERT INTO hidden VALUES (1)")
	x.WaitForLog("exclude their new names")
	db.run("ALTER PUBLICATION " + db.name + " SET (publish = 'insert, update')")
	x.WaitForLog("sends no deletes")
	x.wantInsert(db, 2)
	db.run("DROP TABLE a")
	x.WaitForLog("were dropped")
}

// TestPartitionMaintenance detaches and drops partitions, which must not lose changes.
func TestPartitionMaintenance(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY) PARTITION BY RANGE (id)", "CREATE PUBLICATION "+db.name+" FOR TABLE a",
		"CREATE TABLE a1 PARTITION OF a FOR VALUES FROM (0) TO (10)", "CREATE TABLE a2 PARTITION OF a FOR VALUES FROM (10) TO (20)")
	x := db.task(config{"table.include.list": "public.a.*"}).mustStart()
	x.wantInsert(db, 1)
	x.Stop()
	db.run("ALTER TABLE a DETACH PARTITION a1", "DROP TABLE a2", "CREATE TABLE a3 PARTITION OF a FOR VALUES FROM (20) TO (30)")
	x.mustStart().wantInsert(db, 21)
}

// TestNotices checks that notices from the server are logged.
func TestNotices(t *testing.T) {
	t.Parallel()
	x := open(t).started(config{"database.initial.statements": "DROP TABLE IF EXISTS nothing"})
	if log := x.Log.String(); strings.Count(log, "does not exist, skipping") != 1 {
		t.Error(log)
	}
}
