package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/connecttext"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

func (t *task) awaitNoNote(text string) {
	t.d.t.Helper()
	t.readWhile(func() bool { return strings.Contains(t.Conditions, text) })
}

func (t *task) wantNotes(want bool, texts ...string) {
	t.d.t.Helper()
	for _, text := range texts {
		if strings.Contains(t.Conditions, text) != want {
			t.d.t.Errorf("want %q in the status: %v; it is %q", text, want, t.Conditions)
		}
	}
}

// TestLostSlotLeavesAGap expects the condition to outlast the automatic snapshot, which sends no deletes.
func TestLostSlotLeavesAGap(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	x := db.watching(config{"snapshot.mode": "when_needed", "skipped.operations": "t"})
	x.Stop()
	db.run("DELETE FROM a")
	db.dropSlot()
	x.mustStart().Next(1)
	x.drain()
	x.Stop()
	x.mustStart().awaitNote("public.a (changes were lost")
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.awaitNoNote("public.a (")
}

// TestRepeatedSnapshotKeepsATruncation restarts with snapshot.mode=always, after which a copy still has the old rows.
func TestRepeatedSnapshotKeepsATruncation(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	x := db.watching(nil)
	db.run("CREATE TABLE unused (id int PRIMARY KEY)", "TRUNCATE unused", "TRUNCATE a")
	x.readWhile(func() bool { return x.gaps()["a"] == "" })
	x.Stop()
	x.Values["snapshot.mode"] = "always"
	x.mustStart().drain()
	x.wantNotes(true, "public.a (it was truncated")
	x.wantNotes(false, "unused")
}

func TestSnapshotModeOfAConnectorThatTookNone(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	x := db.watching(config{"snapshot.mode": "no_data"})
	x.Stop()
	x.Values["snapshot.mode"] = "initial"
	x.mustStart().awaitNote("public.a (the connector started without a snapshot")
}

func TestOmissions(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("parts", partitions+"; CREATE UNLOGGED TABLE @_2 PARTITION OF @ DEFAULT")
	db.script("", "CREATE UNLOGGED TABLE carts (id int PRIMARY KEY); CREATE UNLOGGED TABLE hidden (id int); "+
		"CREATE TABLE sums (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED); "+
		"CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER far FOREIGN DATA WRAPPER nothing; CREATE FOREIGN TABLE remote (id int) SERVER far")
	x := db.watching(config{"publish.via.partition.root": true, "status.update.interval.ms": 100, "generated.columns.read": false})
	x.wantNotes(true, "public.carts is unlogged", "public.parts_2 is unlogged", "public.remote is a foreign table", "twice of public.sums is generated")
	x.wantNotes(false, "hidden", "parts_1", "lacks")
	db.run("INSERT INTO carts VALUES (1)", "ALTER TABLE carts SET LOGGED")
	x.awaitNote("public.carts (it had rows")
	x.wantNotes(false, "public.carts is unlogged")
}

func TestPublicationWithLists(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	db.script("b", plainTable)
	db.run("CREATE PUBLICATION " + db.name + " FOR TABLE a (id, a, b) WHERE (id > 0)")
	x := db.task(config{"column.exclude.list": "public.a.s", "publish.via.partition.root": true}).mustStart()
	x.wantNotes(true, "lacks column n of public.a", "only some rows of public.a", "publish.via.partition.root is not applied")
	x.wantNotes(false, "column s", "public.b")
}

// TestTruncatedPartitions truncates partitions, for which the server sends nothing under the name of their root.
func TestTruncatedPartitions(t *testing.T) {
	t.Parallel()
	db := open(t)
	const two = partitions + "; CREATE TABLE @_2 PARTITION OF @ DEFAULT"
	for _, name := range []string{"one", "whole", "again"} {
		db.script(name, two)
	}
	x := db.watching(config{"publish.via.partition.root": true, "skipped.operations": "none"})
	x.Stop()
	db.script("", "TRUNCATE one_1; TRUNCATE whole_1; TRUNCATE whole; TRUNCATE again; INSERT INTO again VALUES (1); TRUNCATE again_1")
	x.mustStart().drain()
	x.drain()
	x.wantNotes(true, "public.one (it was rewritten", "public.again (")
	x.wantNotes(false, "public.whole")
}

// TestIntervalWithMonths expects a condition only in a key, which a header does not keep apart from another.
func TestIntervalWithMonths(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("", "CREATE TABLE a (term interval PRIMARY KEY, grace interval); INSERT INTO a VALUES ('40 days', '1 year')")
	x := db.watching(nil)
	x.wantNotes(false, "term", "grace")
	db.run("INSERT INTO a VALUES ('1 month', '2 hours')")
	row, _ := x.drain()[0].Exact()
	cdc.Equal(t, []string{fmt.Sprint(row)}, "map[term:P1M]")
	x.wantNotes(true, "Column term of public.a", "interval.handling.mode=string")
	db.run("DELETE FROM a WHERE term = '1 month'")
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.awaitNoNote("term")
}

// TestKeyStaysWithItsIndex adds an index whose name sorts first.
func TestKeyStaysWithItsIndex(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", "CREATE TABLE @ (n int NOT NULL UNIQUE, mail int NOT NULL); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1, 2)")
	x := db.watching(config{"snapshot.mode": "when_needed", "skipped.operations": "t"})
	wantKey := func(want string) {
		t.Helper()
		var keys []string
		for keys == nil {
			for _, r := range x.Next(1) {
				if strings.HasSuffix(r.Topic, ".a") {
					keys = append(keys, connecttext.Print(r.Key))
				}
			}
		}
		cdc.Equal(t, keys, want)
	}
	db.run("ALTER TABLE a ADD UNIQUE (mail)", "UPDATE a SET n = 1")
	wantKey("Struct{n=1}")
	x.Stop()
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.mustStart()
	wantKey("Struct{n=1}")
	x.drain()
	cdc.Equal(t, []string{fmt.Sprint(x.gaps())}, "map[]")
	x.Stop()
	db.dropSlot()
	x.mustStart()
	wantKey("Struct{n=1}")
	db.run("ALTER TABLE a DROP CONSTRAINT a_n_key", "UPDATE a SET n = 1")
	wantKey("Struct{mail=2}")
}

func TestChosenKeyWithoutAUniqueIndex(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int NOT NULL UNIQUE)", "CREATE TABLE b (id int PRIMARY KEY, n int UNIQUE)",
		"CREATE TABLE c (id int, n int, PRIMARY KEY (id, n))", "CREATE TABLE d (id int PRIMARY KEY)")
	x := db.watching(config{"message.key.columns": `public\..:n`})
	x.wantNotes(true, "key (n) of public.b", "key (n) of public.c")
	x.wantNotes(false, "of public.a unique", "of public.d unique")
}

func TestTableThatJoinsTheSnapshotListLate(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	db.script("b", plainTable)
	x := db.watching(config{"snapshot.include.collection.list": "public.a"})
	x.Stop()
	x.mustStart().wantNotes(false, "public.b (")
	x.Stop()
	x.Values["snapshot.include.collection.list"] = "public.a,public.b"
	x.mustStart().awaitNote("public.b (it was added to snapshot.include")
	x.wantNotes(false, "public.a (")
}

func TestDroppedTableBehindARouter(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	db.script("b", plainTable)
	x := db.watching(config{"transforms": "r", "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter"})
	db.run("DROP TABLE b")
	x.readWhile(func() bool { return !strings.Contains(x.Conditions, "public.b was dropped") })
}

func TestPartitionThatLeavesItsTable(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id)", "CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
		"CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2)", "CREATE TABLE p3 PARTITION OF p FOR VALUES IN (3)", "INSERT INTO p VALUES (1), (2), (3)")
	x := db.watching(nil)
	db.run("DROP TABLE p1", "ALTER TABLE p DETACH PARTITION p2")
	x.readWhile(func() bool {
		return !strings.Contains(x.Conditions, "partition public.p1 was") || !strings.Contains(x.Conditions, "partition public.p2 was")
	})
	x.wantNotes(false, "public.p3")
}

func TestPublicationWithoutTruncations(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.script("a", plainTable)
	db.run("CREATE PUBLICATION partly FOR ALL TABLES WITH (publish = 'insert, update, delete')")
	x := db.watching(config{"publication.name": "partly"})
	x.wantNotes(false, "sends no")
	x.Stop()
	x.Values["skipped.operations"] = "none"
	x.mustStart().wantNotes(true, "sends no truncations")
}

func TestRemovingNoRowsIsNoDifference(t *testing.T) {
	t.Parallel()
	db := open(t)
	for _, name := range []string{"dropped_full", "dropped_empty"} {
		db.script(name, partitions+"; CREATE TABLE @_2 PARTITION OF @ DEFAULT; ANALYZE @")
	}
	db.run("CREATE TABLE always_empty (id int PRIMARY KEY)", "CREATE TABLE filled_later (id int PRIMARY KEY)")
	x := db.watching(config{"publish.via.partition.root": true})
	x.Stop()
	db.run("DROP TABLE dropped_full_1, dropped_empty_2", "INSERT INTO filled_later VALUES (1)", "TRUNCATE always_empty, filled_later")
	x.mustStart().drain()
	x.drain()
	x.wantNotes(true, "from public.dropped_full", "from public.dropped_empty", "from public.filled_later")
	x.wantNotes(false, "always_empty")
}
