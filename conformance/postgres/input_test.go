package postgres

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func rows(to int) (want []string) {
	for id := 1; id <= to; id++ {
		want = append(want, fmt.Sprintf("Struct{id=%d} r after Struct{id=%d}", id, id))
	}
	return want
}

// TestDroppedSlot drops a slot while its task is stopped. Both remedies that the error names must work.
func TestDroppedSlot(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
	x := db.task(nil).mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), rows(1)...)
	x.Stop()
	db.dropSlot()
	db.run("INSERT INTO a VALUES (2)")
	err := x.Start()
	cdc.WantError(t, err, "slot "+db.name+" is gone", "snapshot.mode=when_needed", "snapshot.mode=no_data", "--reset")
	x.Values["snapshot.mode"], x.Values["skipped.operations"] = "when_needed", "t" // a snapshot, since it must not repair
	x.mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(2)), rows(2)...)
	x.Stop()
	db.dropSlot()
	x.Values["snapshot.mode"], x.Offset = "no_data", nil
	x.mustStart()
	db.run("INSERT INTO a VALUES (3)")
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=3} c after Struct{id=3}")
	x.Stop()
	db.dropSlot() // and then it is created again
	db.run("INSERT INTO a VALUES (4)", "SELECT pg_create_logical_replication_slot('"+db.name+"', 'pgoutput')")
	cdc.WantError(t, x.Start(), "is ahead", "created again", "snapshot.mode=when_needed")
	x.Values["offset.mismatch.strategy"] = "trust_slot"
	x.mustStart()
	db.run("INSERT INTO a VALUES (5)")
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=5} c after Struct{id=5}")
}

func (d *database) dropSlot() {
	d.t.Helper()
	rig.Wait(d.t, "slot removal", func() bool {
		_, err := d.Exec("SELECT pg_drop_replication_slot($1)", d.name)
		return err == nil
	})
}

// TestSlotInUse starts two tasks on one slot, and a task on a slot of another plugin.
func TestSlotInUse(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1)")
	db.task(nil).mustStart().Next(1)
	other := db.task(config{"snapshot.mode": "no_data"})
	cdc.WantError(t, other.Start(), "is active", "pg_stat_replication", "slot.name")
	db.run("SELECT pg_create_logical_replication_slot('" + db.name + "_text', 'test_decoding')")
	foreign := db.task(config{"slot.name": db.name + "_text"})
	cdc.WantError(t, foreign.Start(), "test_decoding", "slot.name")
}

// TestInvalidatedSlot has the server invalidate a slot that retains too much WAL.
func TestInvalidatedSlot(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE fill (t text)", "INSERT INTO a VALUES (1)")
	x := db.task(config{"table.include.list": "public.a", "publication.autocreate.mode": "filtered", "slot.wal.limit.bytes": 1}).mustStart()
	x.Next(1)
	x.Stop()
	db.run("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'", "SELECT pg_reload_conf()")
	t.Cleanup(func() { db.run("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()") })
	rig.Wait(t, "lost slot", func() bool {
		db.run("INSERT INTO fill SELECT repeat(md5(n::text), 50) FROM generate_series(1, 10000) n", "SELECT pg_switch_wal()", "CHECKPOINT")
		return strings.Contains(fmt.Sprint(db.list("SELECT wal_status FROM pg_replication_slots WHERE slot_name = '"+db.name+"'")), "lost")
	})
	cdc.WantError(t, x.Start(), "max_slot_wal_keep_size", "snapshot.mode=when_needed")
	if found := fmt.Sprint(x.Check(true)); !strings.Contains(found, "invalidated slot") {
		t.Error(found)
	}
	x.Values["snapshot.mode"], x.Values["skipped.operations"] = "when_needed", "t" // a snapshot, since it must not repair
	x.mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), rows(1)...)
	if !strings.Contains(x.Conditions, "At 1MB the server invalidates the slot. Then the connector takes a new snapshot") {
		t.Errorf("the status is %q", x.Conditions)
	}
}

// TestPublicationThatLacksATable runs the statement that the error suggests.
func TestPublicationThatLacksATable(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", `CREATE TABLE "b c" (id int PRIMARY KEY)`, "CREATE PUBLICATION "+db.name+" FOR TABLE a")
	x := db.task(config{"table.include.list": "public.a,public.b c"})
	found := x.Check(false)
	if len(found) != 1 || !strings.Contains(found[0], "lacks public.b c") {
		t.Fatalf("found %q", found)
	}
	_, statement, _ := strings.Cut(found[0], "Run: ")
	db.run(statement)
	if found := x.Check(false); len(found) > 0 {
		t.Errorf("still %q", found)
	}
	x.mustStart()
	db.run(`INSERT INTO "b c" VALUES (1)`)
	if got := x.Next(1)[0]; got.Topic != db.name+".public.b_c" {
		t.Error(got.Topic)
	}
}

// TestTableWithoutIdentity expects a warning before the publication would make the server reject changes, and reads the
// table once it has REPLICA IDENTITY FULL.
func TestTableWithoutIdentity(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (n int, t text)", "INSERT INTO a VALUES (1, 'x')")
	x := db.task(nil)
	found := x.Check(false)
	if len(found) != 1 || !strings.Contains(found[0], "refuse UPDATE and DELETE") {
		t.Fatalf("found %q", found)
	}
	db.run(suggestedSQL(found[0]))
	if found := x.Check(false); len(found) > 0 {
		t.Fatalf("still %q", found)
	}
	x.mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "null r after Struct{n=1,t=x}")
	db.run("UPDATE a SET n = 2", "DELETE FROM a")
	cdc.Equal(t, cdc.Summaries(x.Next(3)), "null u before Struct{n=1,t=x} after Struct{n=2,t=x}", "null d before Struct{n=2,t=x}", "null tombstone")
}

// suggestedSQL returns the statement that an error suggests.
func suggestedSQL(text string) string {
	found := regexp.MustCompile(`(?:Run|As a superuser, run): (.*?)(?:\. Or|$)`).FindStringSubmatch(text)
	if found == nil {
		return "nothing to run in " + text
	}
	return found[1]
}

// TestDoctor starts with a user who can only log in, and runs the suggested statements until the connector works.
func TestDoctor(t *testing.T) {
	db := open(t)
	user := "some-" + db.name
	db.run(`CREATE USER "`+user+`"`, "CREATE SCHEMA shop", "REVOKE ALL ON SCHEMA shop FROM public", "CREATE TABLE shop.a (id int PRIMARY KEY)", "INSERT INTO shop.a VALUES (1)")
	t.Cleanup(func() { db.run(`DROP OWNED BY "`+user+`"`, `DROP USER "`+user+`"`) })
	x := db.task(config{"database.user": user, "table.include.list": "shop.*"})
	var ran []string
	for range 10 {
		found := x.Check(false)
		if len(found) == 0 {
			break
		}
		for _, text := range found {
			if statement := suggestedSQL(text); !slices.Contains(ran, statement) {
				db.run(statement)
				ran = append(ran, statement)
			}
		}
	}
	if t.Logf("%q", ran); len(ran) != 3 {
		t.Errorf("ran %d statements, want 3", len(ran))
	}
	x.mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), rows(1)...)
	x.Stop()
	db.run(`REVOKE SELECT ON shop.a FROM "` + user + `"`)
	x.Values["snapshot.mode"] = "always"
	cdc.WantError(t, x.Start(), "permission denied for table a", "weir connect doctor")
}

// TestKeysAndColumnsThatChange alters a table in many ways while its changes are streamed.
func TestKeysAndColumnsThatChange(t *testing.T) {
	db := open(t)
	db.run("CREATE TYPE mood AS ENUM ('sad')", "CREATE TABLE a (id int PRIMARY KEY, b text, m mood)", "INSERT INTO a VALUES (1, 'x', 'sad')")
	x := db.task(nil).mustStart()
	x.Next(1)
	db.run(
		"UPDATE a SET id = 2", "ALTER TABLE a ADD c int NOT NULL DEFAULT 7", "INSERT INTO a VALUES (3, 'y', NULL)", "ALTER TABLE a DROP b", "INSERT INTO a VALUES (4, NULL)",
		"ALTER TABLE a RENAME c TO d", "ALTER TABLE a ALTER d TYPE text", "INSERT INTO a VALUES (5, NULL, 'z')", "ALTER TYPE mood ADD VALUE 'ok'", "INSERT INTO a VALUES (6, 'ok', 'z')",
		"ALTER TABLE a DROP CONSTRAINT a_pkey", "ALTER TABLE a ADD PRIMARY KEY (d, id)", "UPDATE a SET m = 'ok' WHERE id = 5",
	)
	got := x.Next(8)
	db.run("DROP TABLE a", "CREATE TABLE a (k uuid PRIMARY KEY)", "INSERT INTO a VALUES ('00000000-0000-4000-8000-000000000001')", "TRUNCATE a")
	cdc.Equal(t, cdc.Summaries(append(got, x.Next(1)...)),
		"Struct{id=1} d before Struct{id=1}", "Struct{id=1} tombstone", "Struct{id=2} c after Struct{id=2,b=x,m=sad}",
		"Struct{id=3} c after Struct{id=3,b=y,c=7}", "Struct{id=4} c after Struct{id=4,c=7}", "Struct{id=5} c after Struct{id=5,d=z}", "Struct{id=6} c after Struct{id=6,m=ok,d=z}",
		"Struct{d=z,id=5} u after Struct{id=5,m=ok,d=z}",
		"Struct{k=00000000-0000-4000-8000-000000000001} c after Struct{k=00000000-0000-4000-8000-000000000001}")
	x.WantNoRecords()
}

// TestLongValues uses unchanged TOAST values, which the server omits from updates.
func TestLongValues(t *testing.T) {
	db := open(t)
	long := "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 200) n)"
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int, t text, l bigint[])", "ALTER TABLE a ALTER l SET STORAGE EXTERNAL",
		"INSERT INTO a VALUES (1, 1, "+long+", (SELECT array_agg(n) FROM generate_series(1, 1000) n))")
	whole := db.list("SELECT t FROM a")[0]
	x := db.task(config{"unavailable.value.read": false}).mustStart()
	first := x.Next(1)[0]
	if got := cdc.Field(first, "after.t"); got != whole {
		t.Errorf("%.80s", got)
	}
	x.WantDeltas(first.Topic, false)
	db.run("UPDATE a SET n = 2")
	if r := x.Next(1)[0]; cdc.Field(r, "after.t") != "__debezium_unavailable_value" || !strings.HasPrefix(cdc.Field(r, "after.l"), "[95, 95, 100") {
		t.Errorf("%s, %.80s", cdc.Field(r, "after.t"), cdc.Field(r, "after.l"))
	}
	x.WantDeltas(first.Topic, true)
	x.Stop()
	delete(x.Values, "unavailable.value.read")
	x.mustStart()
	db.run("UPDATE a SET n = 3")
	if r := x.Next(1)[0]; cdc.Field(r, "after.t") != whole || cdc.Field(r, "after.l") == "" {
		t.Errorf("%.80s", cdc.Field(r, "after.t"))
	}
	x.WantDeltas(first.Topic, false)
	x.Stop()
	x.Values["unavailable.value.read"] = "false"
	db.run("ALTER TABLE a REPLICA IDENTITY FULL")
	x.mustStart()
	db.run("UPDATE a SET n = 4")
	if r := x.Next(1)[0]; cdc.Field(r, "after.t") != whole || cdc.Field(r, "before.t") != whole {
		t.Errorf("%.80s", cdc.Field(r, "after.t"))
	}
	x.WantDeltas(first.Topic, false)
}

// TestTypes reads values once from the snapshot and once from the stream. The database has output formats and a time
// zone that would corrupt them if the connector did not override them.
func TestTypes(t *testing.T) {
	db := open(t)
	db.run("ALTER DATABASE "+db.name+" SET datestyle = 'German'", "ALTER DATABASE "+db.name+" SET timezone = 'Asia/Tokyo'", "ALTER DATABASE "+db.name+" SET intervalstyle = 'sql_standard'",
		"ALTER DATABASE "+db.name+" SET bytea_output = 'escape'", "ALTER DATABASE "+db.name+" SET extra_float_digits = -10")
	db = connect(t, db.name)
	db.run("CREATE EXTENSION citext", "CREATE EXTENSION hstore", "CREATE EXTENSION ltree", "CREATE EXTENSION cube", "CREATE DOMAIN cents AS numeric(9, 2)", `CREATE TYPE "Pair" AS (a int, b text)`)
	var names, values, want []string
	for i, c := range [][3]string{
		{"date", "'2026-03-04'", "20516"},
		{"timestamp", "'2026-03-04 05:06:07.123456'", "1772600767123456"},
		{"timestamp(3)", "'2026-03-04 05:06:07.123456'", "1772600767123"},
		{"timestamptz", "'2026-03-04 05:06:07+09'", "2026-03-03T20:06:07.000000Z"},
		{"time", "'05:06:07'", "18367000000"},
		{"timetz", "'05:06:07+09'", "20:06:07Z"},
		{"interval", "'1 month 2 days 3 hours'", "2813400000000"},
		{"bytea", `'\x00ff41'`, "AP9B"},
		{"float8", "0.1::float8 + 0.2::float8", "0.30000000000000004"},
		{"real", "1.1", "1.1"},
		{"numeric(9, 2)", "12.5", "12.50"},
		{"cents", "7", "7.00"},
		{"money", "-1234.5", "-1234.50"},
		{"citext", "'It''s'", "It's"},
		{"hstore", "'a=>1'", `{"a":"1"}`},
		{"ltree", "'a.b'", "a.b"},
		{"cube", "'(1,2)'", "(1, 2)"},
		{`"Pair"`, `(1, 'x')`, "(1,x)"},
		{"tsquery", "'a & b'", "'a' & 'b'"},
		{"inet", "'10.0.0.1/8'", "10.0.0.1/8"},
		{"int4range", "'[1,3)'", "[1,3)"},
		{"bit(3)", "B'101'", "BQ=="},
		{"uuid", "'00000000-0000-4000-8000-000000000001'", "00000000-0000-4000-8000-000000000001"},
		{"jsonb", `'{"b":1,"a":null}'`, `{"a": null, "b": 1}`},
		{"text[]", "ARRAY['a,b', NULL]", "[a,b, null]"},
		{"timestamptz[]", "ARRAY['2026-03-04 05:06:07+09'::timestamptz]", "[2026-03-03T20:06:07.000000Z]"},
		{"xml", "'<a/>'", "<a/>"},
	} {
		names, values = append(names, fmt.Sprintf("c%d %s", i, c[0])), append(values, c[1])
		want = append(want, c[0]+" "+c[2])
	}
	db.run("CREATE TABLE a (id serial PRIMARY KEY, "+strings.Join(names, ", ")+")", "INSERT INTO a VALUES (DEFAULT, "+strings.Join(values, ", ")+")")
	x := db.task(config{"binary.handling.mode": "base64"}).mustStart()
	db.run("INSERT INTO a VALUES (DEFAULT, " + strings.Join(values, ", ") + ")")
	for _, r := range x.Next(2) {
		var got []string
		for i := range want {
			kind, _, _ := strings.Cut(names[i][strings.Index(names[i], " ")+1:], "\x00")
			got = append(got, kind+" "+cdc.Field(r, fmt.Sprintf("after.c%d", i)))
		}
		cdc.Equal(t, got, want...)
	}
}

// TestOtherEventTypes covers transaction metadata, logical messages, heartbeats and truncates.
func TestOtherEventTypes(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE beats (n int PRIMARY KEY)", "INSERT INTO beats VALUES (0)")
	x := db.task(config{
		"provide.transaction.metadata": true, "skipped.operations": "none", "table.include.list": "public.a", "publication.autocreate.mode": "filtered", "snapshot.mode": "no_data",
		"heartbeat.interval.ms": 100, "heartbeat.action.query": "UPDATE beats SET n = n + 1", "message.prefix.exclude.list": "secret",
	}).mustStart()
	db.run("BEGIN; INSERT INTO a VALUES (1), (2); SELECT pg_logical_emit_message(true, 'note', 'in'), pg_logical_emit_message(true, 'secret', 'x'); TRUNCATE a; COMMIT", "SELECT pg_logical_emit_message(false, 'note', 'out')")
	var got []string
	heartbeats := 0
	for len(got) < 7 || heartbeats < 2 {
		for _, r := range x.Next(1) {
			topic := strings.TrimPrefix(r.Topic, db.name+".")
			switch topic {
			case "__debezium-heartbeat." + db.name:
				heartbeats++
			case "transaction":
				got = append(got, topic+" "+cdc.Field(r, "status")+" "+cdc.Field(r, "event_count"))
			case "message":
				got = append(got, topic+" "+cdc.Field(r, "message.prefix")+" "+cdc.Field(r, "message.content")+" "+cdc.Field(r, "transaction.total_order"))
			default:
				got = append(got, topic+" "+cdc.Summarize(r)+" "+cdc.Field(r, "transaction.total_order"))
			}
		}
	}
	cdc.Equal(t, got, "transaction BEGIN null", "public.a Struct{id=1} c after Struct{id=1} 1", "public.a Struct{id=2} c after Struct{id=2} 2", "message note aW4= 3", "public.a null t 4", "transaction END 4", "message note b3V0 null")
	if n := db.list("SELECT n::text FROM beats")[0]; n == "0" {
		t.Error("the heartbeat query did not run")
	}
}

// TestQuietTables checks that the slot advances past WAL that has no changes for the connector.
func TestQuietTables(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE other (id int PRIMARY KEY)")
	x := db.task(config{"table.include.list": "public.a", "publication.autocreate.mode": "filtered", "status.update.interval.ms": 100}).mustStart()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if _, err := x.Batch(ctx); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	}()
	db.run("INSERT INTO other SELECT generate_series(1, 1000)")
	end := db.list("SELECT pg_current_wal_lsn()::text")[0]
	rig.Wait(t, "slot progress", func() bool {
		return db.list(fmt.Sprintf("SELECT (confirmed_flush_lsn >= '%s')::text FROM pg_replication_slots WHERE slot_name = '%s'", end, db.name))[0] == "true"
	})
	stop()
	<-done
}

// TestSnapshotOnly reads the existing rows, and leaves no slot that would retain WAL.
func TestSnapshotOnly(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, t varchar(9), b text)", "INSERT INTO a VALUES (1, 'secret', 'secret')")
	x := db.task(config{"snapshot.mode": "initial_only", "column.mask.with.3.chars": "public.a.t", "column.truncate.to.2.chars": "public.a.b"}).mustStart()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=1} r after Struct{id=1,t=***,b=se}")
	x.WantNoRecords()
	x.Stop()
	x.mustStart()
	x.WantNoRecords()
	if slots := db.list("SELECT slot_name FROM pg_replication_slots WHERE database = current_database()"); len(slots) > 0 {
		t.Errorf("%q are left", slots)
	}
}

// TestTablesAreLockedUntilRead checks that a table can be altered once the snapshot has read it, but not earlier: an
// older snapshot would see a rewritten table as empty.
func TestTablesAreLockedUntilRead(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE b (id int PRIMARY KEY)", "INSERT INTO a VALUES (1), (2)", "INSERT INTO b VALUES (3), (4)")
	x := db.task(config{"max.batch.size": 1, "snapshot.fetch.size": 1}).mustStart()
	got := x.Next(2)
	if _, err := db.Exec("SET lock_timeout = '200ms'; ALTER TABLE b ALTER id TYPE bigint"); err == nil {
		t.Error("a table was rewritten before it was read")
	}
	db.run("SET lock_timeout = '10s'; ALTER TABLE a ALTER id TYPE bigint")
	cdc.Equal(t, cdc.Summaries(append(got, x.Next(2)...)), rows(4)...)
	db.run("INSERT INTO a VALUES (5000000000)")
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=5000000000} c after Struct{id=5000000000}")
}

// TestShortReads gives each Read call a short timeout, as a worker does that commits at an interval.
func TestShortReads(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a SELECT generate_series(1, 500)")
	x := db.task(config{"max.batch.size": 10, "snapshot.fetch.size": 25}).mustStart()
	var got []string
	short := func(n int) {
		for end := time.Now().Add(30 * time.Second); len(got) < n && time.Now().Before(end); {
			ctx, stop := context.WithTimeout(t.Context(), time.Millisecond)
			some, err := x.Batch(ctx)
			stop()
			if got = append(got, cdc.Summaries(some)...); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
		}
	}
	short(500)
	db.run("INSERT INTO a SELECT generate_series(501, 600)")
	short(600)
	want := rows(600)
	for i := 500; i < 600; i++ {
		want[i] = strings.Replace(want[i], " r ", " c ", 1)
	}
	cdc.Equal(t, got, want...)
}

// TestPartitions reads a partitioned table both as one table and as separate partitions.
func TestPartitions(t *testing.T) {
	for _, root := range []bool{true, false} {
		db := open(t)
		db.run("CREATE TABLE a (id int PRIMARY KEY) PARTITION BY RANGE (id)", "CREATE TABLE a1 PARTITION OF a FOR VALUES FROM (0) TO (10)", "CREATE TABLE a2 PARTITION OF a FOR VALUES FROM (10) TO (20)", "INSERT INTO a VALUES (1), (11)")
		x := db.task(config{"publish.via.partition.root": root, "publication.autocreate.mode": "filtered"}).mustStart()
		got := x.Next(2)
		db.run("INSERT INTO a VALUES (2), (12)")
		var topics []string
		for _, r := range append(got, x.Next(2)...) {
			topics = append(topics, strings.TrimPrefix(r.Topic, db.name+".public.")+" "+cdc.Field(r, "op")+" "+cdc.Field(r, "after.id"))
		}
		if want := []string{"a r 1", "a r 11", "a c 2", "a c 12"}; root {
			cdc.Equal(t, topics, want...)
		} else {
			cdc.Equal(t, topics, "a1 r 1", "a2 r 11", "a1 c 2", "a2 c 12")
		}
	}
}

// TestFilteredPublication uses a publication with a row filter and a column list. The snapshot must apply both.
func TestFilteredPublication(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, b text, secret text)", "INSERT INTO a VALUES (1, 'x', 's'), (20, 'y', 's')", "CREATE PUBLICATION "+db.name+" FOR TABLE a (id, b) WHERE (id < 10)")
	x := db.task(nil).mustStart()
	got := x.Next(1)
	db.run("INSERT INTO a VALUES (2, 'x', 's'), (21, 'y', 's')")
	cdc.Equal(t, cdc.Summaries(append(got, x.Next(1)...)), "Struct{id=1} r after Struct{id=1,b=x}", "Struct{id=2} c after Struct{id=2,b=x}")
	x.WantNoRecords()
}

// TestOtherIdentity expects a warning for a table whose replica identity is an index other than its primary key.
func TestOtherIdentity(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, code text NOT NULL)", "CREATE UNIQUE INDEX codes ON a (code)", "ALTER TABLE a REPLICA IDENTITY USING INDEX codes")
	x := db.task(nil)
	found := x.Check(true)
	if len(found) != 1 || !strings.Contains(found[0], "key of a deleted row") {
		t.Fatalf("found %q", found)
	}
	x.Values["message.key.columns"] = "public.a:code"
	x.mustStart()
	db.run("INSERT INTO a VALUES (1, 'x')", "DELETE FROM a")
	cdc.Equal(t, cdc.Summaries(x.Next(3)), "Struct{code=x} c after Struct{id=1,code=x}", "Struct{code=x} d before Struct{id=0,code=x}", "Struct{code=x} tombstone")
	db.run(suggestedSQL(found[0]))
	if found := x.Check(true); strings.Contains(strings.Join(found, " "), "deleted") {
		t.Errorf("still %q", found)
	}
}
