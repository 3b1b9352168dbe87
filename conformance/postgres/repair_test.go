package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// follower keeps the rows that the topics with a prefix have, by table and key. A table without a key has each row that was sent since its
// last truncation.
type follower struct {
	t       *testing.T
	w       *cdc.Worker
	reader  *cdc.Reader
	prefix  string
	rows    map[string]map[string]string
	records map[string]int
}

func follow(t *testing.T, w *cdc.Worker, prefix string, tables ...string) *follower {
	t.Helper()
	f := &follower{t: t, w: w, prefix: prefix + ".public.", rows: map[string]map[string]string{}, records: map[string]int{}}
	var topics []string
	for _, name := range tables {
		topics, f.rows[name] = append(topics, f.prefix+name), map[string]string{}
	}
	f.reader = w.Reader(topics...)
	return f
}

func (f *follower) apply(r *kgo.Record) {
	var c change
	if r.Value != nil {
		if err := json.Unmarshal(r.Value, &c); err != nil {
			f.t.Fatal(err)
		}
	}
	table, key := strings.TrimPrefix(r.Topic, f.prefix), string(r.Key)
	if f.records[table]++; r.Key == nil {
		key = fmt.Sprint(r.Partition, r.Offset)
	}
	maps.DeleteFunc(c.After, func(_ string, v any) bool { return v == nil }) // an older record lacks a new column
	switch row, _ := json.Marshal(c.After); {
	case c.Op == "t":
		clear(f.rows[table])
	case c.After == nil:
		delete(f.rows[table], key)
	default:
		f.rows[table][key] = string(row)
	}
}

func (f *follower) table(name string) string {
	return strings.Join(slices.Sorted(maps.Values(f.rows[name])), " ")
}

// await reads until differs returns "".
func (f *follower) await(differs func() string) {
	f.t.Helper()
	for end := time.Now().Add(2 * time.Minute); differs() != ""; {
		if time.Now().After(end) {
			f.t.Fatalf("%s\n%s", differs(), f.w.Status("cdc"))
		}
		ctx, stop := context.WithTimeout(f.t.Context(), 100*time.Millisecond)
		f.reader.PollFetches(ctx).EachRecord(f.apply)
		f.reader.ForceMetadataRefresh()
		stop()
	}
}

// awaitEqual waits until the topics have the rows that the server's own JSON has, which suits integers and text.
func (f *follower) awaitEqual(db *database) {
	f.t.Helper()
	want := map[string]string{}
	for name := range f.rows {
		var rows []string
		for _, text := range db.list("SELECT jsonb_strip_nulls(to_jsonb(t))::text FROM " + name + " t") {
			var row map[string]any
			if err := json.Unmarshal([]byte(text), &row); err != nil {
				f.t.Fatal(err)
			}
			sorted, _ := json.Marshal(row) // it was JSON
			rows = append(rows, string(sorted))
		}
		want[name] = strings.Join(slices.Sorted(slices.Values(rows)), " ")
	}
	f.awaitTables(func(name string) string { return want[name] })
}

func (f *follower) awaitTables(want func(name string) string) {
	f.t.Helper()
	f.await(func() (differences string) {
		for name := range f.rows {
			if got := f.table(name); got != want(name) {
				differences += fmt.Sprintf("%s: got %.300s, want %.300s\n", name, got, want(name))
			}
		}
		return differences
	})
}

func (f *follower) awaitStatus(texts ...string) {
	f.t.Helper()
	for _, text := range texts {
		rig.Wait(f.t, text+" in the status", func() bool { return strings.Contains(f.w.Status("cdc"), text) })
	}
}

// repairing starts a connector without signals, and waits for the rows of some tables.
func (d *database) repairing(more config, tables ...string) (*follower, config) {
	d.t.Helper()
	w, c := cdc.StartWorker(d.t), d.source(more)
	c["status.update.interval.ms"] = 200
	w.Create("cdc", c)
	d.awaitStreams(1)
	return follow(d.t, w, d.name, tables...), c
}

// TestMigrationsAreRepaired expects each topic to end with the rows of a new snapshot.
func TestMigrationsAreRepaired(t *testing.T) {
	for _, state := range []string{"running", "stopped"} {
		t.Run(state, func(t *testing.T) {
			db, all := open(t), migrations()
			delete(all, "keyless")
			delete(all, "new_label_renamed")
			for name, m := range all {
				db.script(name, m.setup)
			}
			tables := slices.Sorted(maps.Keys(all))
			f, c := db.repairing(config{
				"publish.via.partition.root": true, "table.include.list": "public.(" + strings.Join(tables, "|") + ")", "decimal.handling.mode": "string",
			}, tables...)
			if state == "stopped" {
				f.w.Request("PUT", "/connectors/cdc/stop", nil)
				db.awaitStreams(0)
			}
			for name, m := range all {
				db.script(name, m.statements)
			}
			f.w.Request("PUT", "/connectors/cdc/resume", nil)
			c["topic.prefix"], c["slot.name"], c["snapshot.mode"] = "fresh", db.name+"_fresh", "initial_only"
			f.w.Create("fresh", c)
			fresh := follow(t, f.w, "fresh", tables...)
			for _, name := range tables {
				count := db.list("SELECT count(*) FROM " + name)[0]
				fresh.await(func() string {
					return map[bool]string{false: "rows of " + name}[fmt.Sprint(len(fresh.rows[name])) == count]
				})
			}
			f.awaitTables(fresh.table)
		})
	}
}

// TestFalseAlarmSendsNothing rewrites a table. Repairs run in order, so its own has ended when the next table's has.
func TestFalseAlarmSendsNothing(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("", "CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a SELECT n, n FROM generate_series(1, 3000) n; "+
		"CREATE TABLE b (id int PRIMARY KEY, n int); INSERT INTO b VALUES (1, 1)")
	f, _ := db.repairing(nil, "a", "b")
	f.awaitEqual(db)
	db.run("VACUUM FULL a", "ALTER TABLE a ALTER n TYPE int USING CASE id WHEN 2000 THEN 0 ELSE n END; ALTER TABLE b RENAME n TO m")
	f.awaitEqual(db)
	db.run("INSERT INTO a VALUES (0, 0)")
	if f.awaitEqual(db); f.records["a"] != 3002 {
		t.Errorf("got %d records", f.records["a"])
	}
}

// TestFilteredPublicationFollows swaps a table, adds a partitioned one to the list, and creates one that the list names.
func TestFilteredPublicationFollows(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", newTable)
	db.script("parts", partitions)
	db.script("log", "CREATE TABLE @ (n int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1), (1)")
	f, c := db.repairing(config{"publication.autocreate.mode": "filtered", "table.include.list": "public.a"}, "a", "parts", "log", "later")
	db.script("", "CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (2); DROP TABLE a;\nALTER TABLE b RENAME TO a")
	c["table.include.list"] = "public.a,public.parts,public.log,public.later"
	f.w.Create("cdc", c)
	for n := range 20 { // before, during and after its first rows are read
		db.run(fmt.Sprintf("INSERT INTO log SELECT %d FROM pg_sleep(0.1)", n))
	}
	db.script("later", newTable)
	f.awaitEqual(db)
	db.script("a", "CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (3); DROP TABLE a;\nALTER TABLE b RENAME TO a; TRUNCATE parts_1")
	f.awaitEqual(db)
}

// TestTableWithoutAKey expects routine changes to pass, a truncation to stop the task, and the remedy to repair the table.
func TestTableWithoutAKey(t *testing.T) {
	db := open(t) // not parallel, as TestMigrationsWithoutRecords
	db.script("a", "CREATE TABLE @ (n int, s varchar(3)); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1), (1)")
	f, c := db.repairing(nil, "a", "b")
	db.script("", "VACUUM FULL a; ALTER TABLE a ALTER s TYPE text; CREATE TABLE b (n int); INSERT INTO b VALUES (1); INSERT INTO a VALUES (2)")
	f.awaitEqual(db)
	db.script("", "TRUNCATE a; INSERT INTO a VALUES (3), (3)")
	f.awaitStatus("keyless_table_changed")
	c["skipped.operations"] = "none"
	f.w.Create("cdc", c)
	db.run("ALTER TABLE a ALTER n TYPE int USING n * 2")
	f.awaitEqual(db)
}

// TestKeyFromTheConfiguration repairs a table that has no index.
func TestKeyFromTheConfiguration(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", "CREATE TABLE @ (x int, y int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1, 1), (1, 2), (2, 1)")
	f, _ := db.repairing(config{"message.key.columns": "public.a:x,y", "incremental.snapshot.chunk.size": 2}, "a")
	db.run("ALTER TABLE a ALTER y TYPE int USING y + 1")
	f.awaitEqual(db)
	db.run("INSERT INTO a VALUES (NULL, 1); ALTER TABLE a ALTER y TYPE int USING y + 1")
	f.awaitStatus("has nulls or duplicates")
}

// TestLostSlotIsRepairedOnlyOnRequest deletes a row while there is no slot.
func TestLostSlotIsRepairedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", newTable+"INSERT INTO @ VALUES (2)")
	f, c := db.repairing(nil, "a")
	f.awaitEqual(db)
	f.w.Request("PUT", "/connectors/cdc/stop", nil)
	db.awaitStreams(0)
	db.dropSlot()
	db.run("DELETE FROM a WHERE id = 1")
	f.w.Request("PUT", "/connectors/cdc/resume", nil)
	f.awaitStatus("changes_lost")
	c["snapshot.mode"] = "always"
	f.w.Create("cdc", c)
	f.awaitStatus("snapshot.mode is not when_needed")
	db.run("ALTER TABLE a ALTER id TYPE int USING id + 0", "INSERT INTO a VALUES (3)")
	f.awaitTables(func(string) string { return `{"id":1} {"id":2} {"id":3}` })
	c["snapshot.mode"] = "when_needed"
	f.w.Create("cdc", c)
	f.awaitEqual(db)
	rig.Wait(t, "end of the condition", func() bool { return !strings.Contains(f.w.Status("cdc"), "copy_differs") })
}

// TestLostSlotSendsOnlyDifferences lets the connector recover by itself.
func TestLostSlotSendsOnlyDifferences(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", newTable+"INSERT INTO @ VALUES (2)")
	f, _ := db.repairing(config{"snapshot.mode": "when_needed"}, "a")
	f.awaitEqual(db)
	f.w.Request("PUT", "/connectors/cdc/stop", nil)
	db.awaitStreams(0)
	db.dropSlot()
	db.run("UPDATE a SET id = 3 WHERE id = 1")
	f.w.Request("PUT", "/connectors/cdc/resume", nil)
	f.awaitEqual(db)
	db.run("INSERT INTO a VALUES (4)")
	if f.awaitEqual(db); f.records["a"] != 6 { // four rows, a delete and its tombstone
		t.Errorf("got %d records", f.records["a"])
	}
}

// TestNameOfAFormerTableIsReused creates tables whose topics have the rows of others: of one that was renamed before the slot was lost,
// and of two that no check saw under their first names.
func TestNameOfAFormerTableIsReused(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", newTable)
	f, _ := db.repairing(config{"snapshot.mode": "when_needed"}, "a", "b", "c", "z")
	const rename, reuse = "ALTER TABLE @ RENAME TO @_old;\n", "CREATE TABLE @ (id int PRIMARY KEY);\nINSERT INTO @ VALUES (2);\n"
	rows := map[string]string{"a": `{"id":1}`}
	await := func() { f.awaitTables(func(name string) string { return rows[name] }) }
	await()
	db.script("a", "ALTER TABLE @ RENAME TO z")
	rows["z"] = `{"id":1}`
	await()
	f.w.Request("PUT", "/connectors/cdc/stop", nil)
	db.awaitStreams(0)
	db.dropSlot()
	f.w.Request("PUT", "/connectors/cdc/resume", nil)
	db.awaitStreams(1)
	db.script("b", newTable+rename)
	db.script("c", newTable+rename+reuse)
	db.script("a", reuse)
	f.await(func() string { return map[bool]string{true: "the row of b"}[f.records["b"] == 0] })
	db.script("b", reuse)
	rows["a"], rows["b"], rows["c"] = `{"id":2}`, `{"id":2}`, `{"id":2}`
	await()
}

func TestWhenNeededLosesNoEventOfAnOutbox(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text)", "INSERT INTO a VALUES (1, 'order', '7', 'sent')")
	f, _ := db.repairing(config{"snapshot.mode": "when_needed", "transforms": "x", "transforms.x.type": "io.debezium.transforms.outbox.EventRouter"}, "a")
	reader := f.w.Reader("outbox.event.order")
	records := reader.Next(1)
	f.w.Request("PUT", "/connectors/cdc/stop", nil)
	db.awaitStreams(0)
	db.dropSlot()
	db.run("INSERT INTO a VALUES (2, 'order', '7', 'lost')")
	f.w.Request("PUT", "/connectors/cdc/resume", nil)
	var got []string
	for _, r := range append(records, reader.Next(2)...) {
		got = append(got, string(r.Value))
	}
	cdc.Equal(t, got, `"sent"`, `"sent"`, `"lost"`)
	f.awaitStatus("copy_differs")
}

// TestPublicationWithoutDeletesIsAnArchive rewrites a table whose deleted row the topic must keep.
func TestPublicationWithoutDeletesIsAnArchive(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", newTable+"CREATE PUBLICATION "+db.name+" FOR TABLE @ WITH (publish = 'insert, update')")
	f, _ := db.repairing(nil, "a")
	f.awaitEqual(db)
	db.script("a", "DELETE FROM @; ALTER TABLE @ ALTER id TYPE bigint")
	f.awaitStatus("omits some operations")
	db.run("INSERT INTO a VALUES (2)")
	f.awaitTables(func(string) string { return `{"id":1} {"id":2}` })
}

// TestGeneratedColumnOfAnInvisibleCommit streams a transaction that waits for a synchronous standby, so queries do not see it yet.
func TestGeneratedColumnOfAnInvisibleCommit(t *testing.T) {
	t.Parallel()
	db := openOn(t, startDedicatedServer(t))
	db.script("a", "CREATE TABLE @ (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED); INSERT INTO @ VALUES (1, 1)")
	f, _ := db.repairing(nil, "a")
	f.awaitEqual(db)
	db.run("ALTER SYSTEM SET synchronous_standby_names = 'absent'", "SELECT pg_reload_conf()")
	rig.Wait(t, "the setting", func() bool { return db.list("SHOW synchronous_standby_names")[0] != "" })
	committed := make(chan error, 1)
	go func() {
		_, err := db.Exec("SELECT pg_sleep(0.2); UPDATE a SET n = 2") // the checkpointer has to pass the setting on
		committed <- err
	}()
	f.await(func() string { return map[bool]string{true: "the update"}[f.records["a"] < 2] })
	db.run("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	f.awaitEqual(db)
}

// TestLongValueWithoutThePrivilege expects a stop in place of a placeholder.
func TestLongValueWithoutThePrivilege(t *testing.T) {
	t.Parallel()
	db := open(t)
	user := db.name + "_reader"
	db.script(user, "CREATE TABLE a (id int PRIMARY KEY, s text); ALTER TABLE a ALTER s SET STORAGE EXTERNAL; INSERT INTO a VALUES (1, repeat('x', 9000)); "+
		"CREATE USER @ REPLICATION PASSWORD 'p'; CREATE PUBLICATION "+db.name+" FOR TABLE a")
	x := db.task(config{"database.user": user, "database.password": "p", "snapshot.mode": "no_data"}).mustStart()
	db.run("UPDATE a SET id = 1")
	cdc.WantError(t, x.Failure(), "permission denied", "unavailable.value.read=false")
}

// TestRepairWaitsForAPrivilege expects a condition while the table cannot be read, and the repair without a restart.
func TestRepairWaitsForAPrivilege(t *testing.T) {
	t.Parallel()
	db := open(t)
	user := db.name + "_reader"
	db.script("a", newTable)
	db.script(user, "CREATE USER @ REPLICATION PASSWORD 'p'; GRANT SELECT ON a TO @; CREATE PUBLICATION "+db.name+" FOR TABLE a")
	f, _ := db.repairing(config{"database.user": user, "database.password": "p"}, "a")
	f.awaitEqual(db)
	db.script(user, "REVOKE SELECT ON a FROM @; TRUNCATE a")
	f.awaitStatus("permission denied")
	db.script(user, "GRANT SELECT ON a TO @")
	f.awaitEqual(db)
}

// TestOmittedValuesAreRead changes rows with long values and generated columns, also just before a migration.
func TestOmittedValuesAreRead(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", "CREATE TABLE @ (id int PRIMARY KEY, twice int NOT NULL GENERATED ALWAYS AS (2 * n) STORED, n int, s text); "+
		"ALTER TABLE @ ALTER s SET STORAGE EXTERNAL; INSERT INTO @ (id, n, s) VALUES (1, 1, repeat('x', 9000))")
	f, _ := db.repairing(nil, "a")
	for _, statements := range []string{
		"UPDATE a SET n = 2; INSERT INTO a (id, n) VALUES (2, 5), (3, 6); DELETE FROM a WHERE id = 3",
		"UPDATE a SET id = 4, n = 3 WHERE id = 1",
		"UPDATE a SET n = 7;\nALTER TABLE a ALTER s TYPE varchar",
		"UPDATE a SET n = 8;\nALTER TABLE a RENAME twice TO doubled",
		"ALTER TABLE a ADD thrice int GENERATED ALWAYS AS (3 * n) STORED",
	} {
		db.script("", statements)
		f.awaitEqual(db)
	}
}

// TestOmittedValuesObeyTheRowFilter reads a backlog in which one row gets a secret after it has left the filter.
func TestOmittedValuesObeyTheRowFilter(t *testing.T) {
	t.Parallel()
	db := open(t)
	if db.version() < 15 {
		t.Skip("row filters need PostgreSQL 15")
	}
	db.script(db.name, "CREATE TABLE a (id int PRIMARY KEY, shown bool, s text, head text GENERATED ALWAYS AS (left(s, 6)) STORED); "+
		"CREATE UNIQUE INDEX i ON a (id, shown); ALTER TABLE a ALTER shown SET NOT NULL, REPLICA IDENTITY USING INDEX i, ALTER s SET STORAGE EXTERNAL; "+
		"INSERT INTO a SELECT n, true, repeat('row ' || n, 3000) FROM generate_series(1, 3) n; CREATE PUBLICATION @ FOR TABLE a WHERE (shown)")
	x := db.task(config{"snapshot.mode": "no_data"}).mustStart()
	x.Stop()
	db.run("UPDATE a SET shown = true", "UPDATE a SET shown = false, s = 'secret' WHERE id = 2")
	var got []string
	for _, r := range x.mustStart().Next(4)[:4] {
		got = append(got, fmt.Sprintf("%s %.5s %.5s", cdc.Field(r, "op"), cdc.Field(r, "after.s"), cdc.Field(r, "after.head")))
	}
	cdc.Equal(t, got, "u row 1 row 1", "u __deb null", "u row 3 row 3", "d null null")
}

// TestGeneratedValuesAreReadTogether expects few transactions on the server for the values of many rows.
func TestGeneratedValuesAreReadTogether(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED)")
	x := db.task(nil).mustStart()
	const rows = 2000
	db.run(fmt.Sprintf("INSERT INTO a SELECT generate_series(1, %d)", rows))
	for i, r := range x.Next(rows) {
		if got := cdc.Field(r, "after.twice"); got != fmt.Sprint(2*(i+1)) {
			t.Fatalf("row %d has %s", i+1, got)
		}
	}
	x.Stop()
	const ofDatabase = " WHERE datname = current_database()"
	rig.Wait(t, "the task's statistics", func() bool {
		return len(db.list("SELECT pid FROM pg_stat_activity"+ofDatabase+" AND application_name <> ''")) == 0
	})
	if many := db.list(fmt.Sprintf("SELECT xact_commit FROM pg_stat_database%s AND xact_commit >= %d", ofDatabase, rows)); len(many) > 0 {
		t.Errorf("got %s transactions", many)
	}
}

func TestOmittedValuesCountTowardsABatch(t *testing.T) {
	t.Parallel()
	db := open(t)
	const rows = 30
	db.run("CREATE TABLE a (id int PRIMARY KEY, seen bool, s text)", fmt.Sprintf("INSERT INTO a SELECT generate_series(1, %d), false, repeat('x', 1 << 20)", rows))
	x := db.task(config{"snapshot.mode": "no_data"}).mustStart()
	db.run("UPDATE a SET seen = true")
	for got := 0; got < rows; {
		batch, err := x.Batch(t.Context())
		if got += len(batch); err != nil || len(batch) > 8 {
			t.Fatalf("got %d records of 1 MiB in a batch, and the error %v", len(batch), err)
		}
		for _, r := range batch {
			if n := len(cdc.Field(r, "after.s")); n != 1<<20 {
				t.Fatalf("got a value of %d bytes", n)
			}
		}
	}
}

// TestSignalsSendNoRowWithoutAKeyTwice sends signals before and after the first rows of tables that were added to the list.
func TestSignalsSendNoRowWithoutAKeyTwice(t *testing.T) {
	for skipped, again := range map[string]int{"": 0, "none": 4} {
		t.Run("skipped="+skipped, func(t *testing.T) {
			db := open(t) // not parallel, as TestMigrationsWithoutRecords
			db.run(signalTable, "CREATE TABLE a (n int)", "INSERT INTO a VALUES (1), (1)", "CREATE TABLE b (n int)", "INSERT INTO b VALUES (1), (2)",
				"ALTER TABLE a REPLICA IDENTITY FULL", "ALTER TABLE b REPLICA IDENTITY FULL", "CREATE TABLE c (id serial PRIMARY KEY)", "INSERT INTO c DEFAULT VALUES")
			more := config{"signal.data.collection": "public.signals", "table.include.list": "public.c"}
			if skipped != "" {
				more["skipped.operations"] = skipped
			}
			f, c := db.repairing(more, "a", "b", "c")
			f.await(func() string { return strings.Repeat("no first row", 1-f.records["c"]) })
			signals := func() {
				db.signal("execute-snapshot", `{"data-collections": ["public.a"], "type": "blocking"}`)
				db.signal("execute-snapshot", `{"data-collections": ["public.b"], "surrogate-key": "n"}`)
			}
			settle := func() { // requests run in order, so those before it have ended when a row of c arrives
				before := f.records["c"]
				db.signal("execute-snapshot", `{"data-collections": ["public.c"]}`)
				f.await(func() string { return strings.Repeat("no row of c", before+1-f.records["c"]) })
				db.run("INSERT INTO a VALUES (3)", "INSERT INTO b SELECT max(n) + 1 FROM b")
				f.awaitEqual(db)
			}
			f.w.Request("PUT", "/connectors/cdc/stop", nil)
			db.awaitStreams(0)
			c["table.include.list"] = "public.[a-c]"
			f.w.Create("cdc", c)
			signals()
			f.w.Request("PUT", "/connectors/cdc/resume", nil)
			settle()
			before := f.records["a"]
			signals()
			db.signal("execute-snapshot", `{"data-collections": ["public.b"], "surrogate-key": "n", "additional-condition": "n = 1"}`)
			settle()
			if got := f.records["a"] - before - 1; got != again {
				t.Errorf("the signal has sent %d records, want %d", got, again)
			}
			f.awaitStatus("signal_skipped")
		})
	}
}
