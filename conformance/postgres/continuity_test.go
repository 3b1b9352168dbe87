package postgres

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/connect/connectors/postgres"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestAbortKeepsTheSlot closes a task whose records were not committed, as the worker does before it reads them again.
func TestAbortKeepsTheSlot(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(config{"slot.drop.on.stop": true})
	db.run("INSERT INTO a VALUES (2)")
	for read := 0; read == 0; {
		b, err := x.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		read = len(b.Records)
	}
	x.Stop()
	cdc.Equal(t, cdc.Summaries(x.mustStart().Next(1)), created(2))
	x.Stop()
	cdc.Equal(t, db.list("SELECT slot_name FROM pg_replication_slots WHERE slot_name = '"+db.name+"'"))
}

// TestSlotThatRewinds resets the slot to its initial position at each stage of reading, as a server crash can. The WAL
// is unchanged, so the task must continue.
func TestSlotThatRewinds(t *testing.T) {
	t.Parallel()
	testkit.Soak(t, "starts the task many times")
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE other (id int PRIMARY KEY)", "INSERT INTO a VALUES (1), (2), (3)")
	x := db.task(config{"max.batch.size": 1, "status.update.interval.ms": 100, "table.include.list": "public.a"}).mustStart()
	db.run("SELECT pg_copy_logical_replication_slot('" + db.name + "', '" + db.name + "_first', false)")
	next := func(want string) {
		t.Helper()
		cdc.Equal(t, cdc.Summaries(x.Next(1)), want)
		db.run("INSERT INTO other SELECT coalesce(max(id), 0) + 1 FROM other", "ANALYZE other",
			"SELECT pg_logical_emit_message(false, 'unread', '')")
		x.Stop()
		db.dropSlot()
		db.run("SELECT pg_copy_logical_replication_slot('" + db.name + "_first', '" + db.name + "', false)")
		x.mustStart()
	}
	x.Stop()
	x.Values["message.prefix.exclude.list"] = "unread"
	x.mustStart()
	for id := 1; id <= 3; id++ {
		next(fmt.Sprintf("Struct{id=%d} r after Struct{id=%d}", id, id))
	}
	db.run("INSERT INTO a VALUES (4), (5), (6)", "ALTER TABLE other ADD n int", "INSERT INTO a VALUES (7)")
	for id := 4; id <= 7; id++ {
		next(created(id))
	}
	x.WantNoRecords()
	db.run("INSERT INTO a VALUES (8)")
	next(created(8))
	x.wantInsert(db, 9)
}

// TestCleanupOfASharedPublication removes the connector that created a publication while another one needs it.
func TestCleanupOfASharedPublication(t *testing.T) {
	t.Parallel()
	db := open(t)
	first := db.started(nil)
	first.Stop()
	clean := func(x *task) {
		t.Helper()
		c := postgres.Source()
		if err := c.Clean(t.Context(), plugin.NewConfig(c.Keys, x.Values)); err != nil {
			t.Fatal(err)
		}
	}
	second := db.task(config{"slot.name": "second_" + db.name, "snapshot.mode": "no_data"}).mustStart()
	clean(first)
	second.wantInsert(db, 2)
	second.Stop()
	clean(first)
	second.mustStart().wantInsert(db, 3)
	if db.version() >= 14 { // pg_stat_activity shows the command of a replication stream
		second.Stop()
		db.run("CREATE PUBLICATION another FOR ALL TABLES")
		db.task(config{"slot.name": "second" + db.name[len("test"):], "publication.name": "another", "snapshot.mode": "no_data"}).mustStart()
		clean(second) // it has the same name as the first
		cdc.Equal(t, db.list("SELECT pubname FROM pg_publication"), "another")
	}
}

// TestSwappedTable replaces a table with one that was filled under another name.
func TestSwappedTable(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(config{"table.include.list": "public.a"})
	db.run("CREATE TABLE staging (id int PRIMARY KEY); INSERT INTO staging VALUES (2); DROP TABLE a; ALTER TABLE staging RENAME TO a")
	x.awaitNote("public.a (another table had its name")
	x.wantInsert(db, 3)
}
