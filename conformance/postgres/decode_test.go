package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestChangesBeforeMigrations reads each change only after a migration has altered its table or type in the catalog.
func TestChangesBeforeMigrations(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.task(config{"snapshot.mode": "no_data"}).mustStart()
	x.ReadUntil("position", func() bool { return x.Offset != nil })
	x.Stop()
	var want []string
	for i, c := range []struct{ setup, column, value, migration, want string }{
		{"CREATE TYPE t AS ENUM ('x')", "t", "'x'", "ALTER TYPE t RENAME TO old; CREATE TYPE t AS ENUM ('x', 'y');" +
			"ALTER TABLE a ALTER v TYPE t USING v::text::t; DROP TYPE old", ",v=x"},
		{"CREATE TYPE t AS ENUM ('x')", "t", "'x'", "ALTER TYPE t RENAME VALUE 'x' TO 'y'", ",v=x"},
		{"CREATE TYPE t AS ENUM ('x')", "t", "'x'", "DROP TYPE t CASCADE; CREATE DOMAIN t AS int", ",v=x"},
		{"CREATE TYPE t AS ENUM ('x')", "t[]", "'{x,x}'", "DROP TYPE t CASCADE", ",v=[x, x]"},
		{"CREATE DOMAIN t AS date", "t", "'1970-01-03'", "DROP TABLE a; DROP DOMAIN t", ",v=2"},
		{"CREATE DOMAIN t AS int[]", "t", "'{1,2}'", "DROP DOMAIN t CASCADE", ",v=[1, 2]"},
		{"CREATE TYPE t AS (n int)", "t", "ROW(1)", "DROP TYPE t CASCADE", ",v=(1)"},
		{"CREATE TYPE line AS (n int)", "s.line", "ROW(1)", "", ",v=(1)"},
		{"CREATE EXTENSION hstore", "hstore", "'a=>1'", "DROP EXTENSION hstore CASCADE", `,v={"a":"1"}`},
		{"", "int", "NULL", "TRUNCATE a; ALTER TABLE a ALTER v SET NOT NULL", ""},
		{"", "int", "NULL", "TRUNCATE a; ALTER TABLE a ALTER v SET NOT NULL, ALTER v SET DEFAULT 7", ""},
		{"", "int", "5", "ALTER TABLE a DROP v, ADD v text NOT NULL DEFAULT '9'", ",v=5"},
		{"", "int", "5", "ALTER TABLE a RENAME v TO w; ALTER TABLE a RENAME TO b", ",v=5"},
		{"", "int", "5", "ALTER TABLE a REPLICA IDENTITY FULL; ALTER TABLE a RENAME id TO k", ",v=5"},
		{"", "int", "5", "DROP SCHEMA s CASCADE", ",v=5"},
	} {
		db.run(fmt.Sprintf("CREATE SCHEMA s; SET LOCAL search_path = s; %s; CREATE TABLE a (id int PRIMARY KEY, v %s);"+
			"INSERT INTO a VALUES (%d, %s)", c.setup, c.column, i, c.value),
			"SET LOCAL search_path = s; "+c.migration, fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS s; ALTER SCHEMA s RENAME TO s%d", i))
		want = append(want, fmt.Sprintf("Struct{id=%d} c after Struct{id=%d%s}", i, i, c.want))
	}
	db.run("CREATE TABLE f (a int, b int, v int, PRIMARY KEY (a, b)); ALTER TABLE f REPLICA IDENTITY FULL; INSERT INTO f VALUES (1, 2, NULL)",
		"UPDATE f SET v = 3", "ALTER TABLE f ALTER v SET NOT NULL; ALTER TABLE f RENAME b TO c")
	want = append(want, "Struct{a=1,b=2} c after Struct{a=1,b=2}", "Struct{a=1,b=2} u before Struct{a=1,b=2} after Struct{a=1,b=2,v=3}")
	got := x.mustStart().Next(len(want))
	cdc.Equal(t, cdc.Summaries(got), want...)
	for _, r := range got {
		after, _ := r.Value.Field("after")
		if v, ok := after.Field("v"); ok && v.Data == nil && (!v.Schema.Optional || v.Schema.Default != nil) {
			t.Errorf("%s: a converter would replace the null: %+v", cdc.Summarize(r), v.Schema)
		}
	}
}

// TestLongValuesOfAnyType leaves a long value of each kind of type unchanged, and reads the change when the row is gone.
func TestLongValuesOfAnyType(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE EXTENSION hstore", "CREATE TYPE mood AS ENUM ('ok')",
		"CREATE TABLE a (id int PRIMARY KEY, n int)", "INSERT INTO a VALUES (1, 1)")
	values := [][2]string{
		{"bytea", "repeat('x', 3000)::bytea"},
		{"numeric", "repeat('9', 6000)::numeric"},
		{"varbit", "repeat('1', 30000)::varbit"},
		{"hstore", "hstore('a', repeat('x', 3000))"},
		{"path", "('[' || repeat('(1,2),', 300) || '(0,0)]')::path"},
	}
	for kind, one := range map[string]string{
		"float8": "1", "real": "1", "smallint": "1", "bool": "t", "numeric": "1", "numeric(9,2)": "1", "date": "2026-01-01",
		"uuid": strings.Repeat("0", 32), "timestamp": "2026-01-01", "timestamptz": "2026-01-01", "interval": "1 day", "mood": "ok",
		"point": "(1,2)", "bytea": "x", "inet": "127.0.0.1",
	} {
		values = append(values, [2]string{kind + "[]", fmt.Sprintf("array_fill('%s'::%s, '{2100}')", one, kind)})
	}
	for i, v := range values {
		db.run(fmt.Sprintf("ALTER TABLE a ADD c%d %s, ALTER c%[1]d SET STORAGE EXTERNAL; UPDATE a SET c%[1]d = %[3]s", i, v[0], v[1]))
	}
	tasks := []*task{
		db.task(config{"snapshot.mode": "no_data"}).mustStart(),
		db.task(config{
			"snapshot.mode": "no_data", "slot.name": db.name + "_read", "unavailable.value.read": true,
			"time.precision.mode": "connect", "decimal.handling.mode": "double", "binary.handling.mode": "hex",
		}).mustStart(),
	}
	db.run("UPDATE a SET n = 2; DROP TABLE a; CREATE TABLE a AS SELECT 1 id, 'other'::bytea c0")
	format := convert.Formats()[0]
	json, err := format.New(plugin.NewConfig(format.Keys, nil), plugin.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range tasks {
		r := x.Next(1)[0]
		if r.Failed != nil {
			t.Fatal(r.Failed)
		}
		for i, v := range values {
			if got := cdc.Field(r, fmt.Sprintf("after.c%d", i)); got == "null" || len(got) > 2000 {
				t.Errorf("%s: %.80s", v[0], got)
			}
		}
		if _, err := json.Encode(r.Topic, r.Value); err != nil {
			t.Error(err)
		}
	}
}

// TestValueWithoutSchema checks that only the affected record fails, and that both suggested workarounds work.
func TestValueWithoutSchema(t *testing.T) {
	t.Parallel()
	testkit.Soak(t, "starts a worker")
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, grid int[])", "INSERT INTO a VALUES (1, NULL)")
	x := db.task(config{"slot.name": db.name + "_task"}).mustStart()
	x.Next(1)
	w.Create("cdc", db.source(config{"errors.tolerance": "all"}))
	r := w.Reader(db.name + ".public.a")
	r.Next(1)
	db.run("INSERT INTO a VALUES (2, '{{1},{2}}'), (3, NULL)")
	cdc.Equal(t, cdc.FormatRecords(r.Next(1)), `{"id":3} c >{"id":3,"grid":null}`)
	b, err := x.nextBatch()
	if err != nil {
		t.Fatal(err)
	}
	cdc.WantError(t, b.Records[0].Failed, "several dimensions", "column.exclude.list", "errors.tolerance=all")
	x.Stop()
	x.Values["column.exclude.list"] = "public.a.grid"
	cdc.Equal(t, cdc.Summaries(x.mustStart().Next(2)), created(2), created(3))
}

// TestValueThatTheServerCannotSend uses text that is not UTF-8, on which the server aborts the stream at every start.
func TestValueThatTheServerCannotSend(t *testing.T) {
	t.Parallel()
	name := open(t).name + "_ascii"
	connect(t, "").run("CREATE DATABASE " + name + " ENCODING SQL_ASCII LOCALE 'C' TEMPLATE template0")
	db := connect(t, name)
	t.Cleanup(db.dropSlot)
	x := db.started(nil)
	db.run(`CREATE TABLE b (t text PRIMARY KEY); INSERT INTO b VALUES (convert_from('\xff', 'SQL_ASCII'))`)
	cdc.WantError(t, x.Failure(), "cannot send a value", "fix it first", "snapshot.mode=when_needed")
	db.run("DELETE FROM b")
	x.recoverBySnapshot(db)
}

// TestHeartbeatQueryThatFails removes the query, as the error suggests, and continues.
func TestHeartbeatQueryThatFails(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(nil)
	x.Stop()
	x.Values["heartbeat.interval.ms"], x.Values["heartbeat.action.query"] = "3600000", "SELECT nothing"
	cdc.WantError(t, x.Failure(), "heartbeat.action.query", "remove it")
	delete(x.Values, "heartbeat.action.query")
	if r := x.mustStart().Next(1)[0]; !strings.Contains(r.Topic, "heartbeat") {
		t.Error(r.Topic)
	}
}

// nextBatch returns the next batch with records, without committing it.
func (t *task) nextBatch() (b plugin.Batch, err error) {
	for len(b.Records) == 0 && err == nil {
		b, err = t.Read(t.d.t.Context())
	}
	return b, err
}

// TestRestartAfterEachBatch restarts the task after each record of a WAL in which messages end where commits begin.
func TestRestartAfterEachBatch(t *testing.T) {
	t.Parallel()
	db := open(t)
	if db.version() < 14 {
		t.Skip("logical messages need PostgreSQL 14")
	}
	x := db.started(config{"max.batch.size": 1})
	x.Stop()
	other, err := db.Begin()
	if err == nil {
		_, err = other.Exec("INSERT INTO a VALUES (4), (5)")
	}
	if err != nil {
		t.Fatal(err)
	}
	db.run("BEGIN; INSERT INTO a VALUES (2); SELECT pg_logical_emit_message(true, 'in', ''); INSERT INTO a VALUES (3);"+
		"SELECT pg_logical_emit_message(false, 'own', ''); COMMIT", "SELECT pg_logical_emit_message(false, 'other', '')")
	if err := other.Commit(); err != nil {
		t.Fatal(err)
	}
	db.run("INSERT INTO a VALUES (6)")
	want := []string{"own", "2", "in", "3", "other", "4", "5", "6"}
	var got []string
	for len(got) < len(want) {
		for _, r := range x.mustStart().Next(1) {
			got = append(got, strings.ReplaceAll(cdc.Field(r, "message.prefix")+cdc.Field(r, "after.id"), "null", ""))
		}
		x.Stop()
	}
	cdc.Equal(t, got, want...)
}

// TestMessageDuringASnapshot emits a message while a snapshot is being resumed. It must arrive once, after the rows.
func TestMessageDuringASnapshot(t *testing.T) {
	t.Parallel()
	db := open(t)
	if db.version() < 14 {
		t.Skip("logical messages need PostgreSQL 14")
	}
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1), (2)")
	x := db.task(config{"max.batch.size": 1}).mustStart()
	x.Next(1)
	x.Stop()
	x.mustStart()
	db.run("SELECT pg_logical_emit_message(false, 'late', ''); INSERT INTO a VALUES (3)")
	got := x.Next(3)
	cdc.Equal(t, []string{cdc.Summarize(got[0]), cdc.Field(got[1], "message.prefix"), cdc.Summarize(got[2])}, rows(2)[1], "late", created(3))
}

// TestBatchesEndWithTransactions checks that a transaction that fits in a batch is never split, even by short Read timeouts.
func TestBatchesEndWithTransactions(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(config{"max.batch.size": 10})
	x.Stop()
	const size, count = 7, 40
	for i := range count {
		db.run(fmt.Sprintf("INSERT INTO a SELECT generate_series(%d, %d)", 2+i*size, 1+(i+1)*size))
	}
	x.mustStart()
	for next, calls := 2, 0; next < 2+size*count; calls++ {
		ctx, stop := context.WithTimeout(t.Context(), time.Duration(1+calls%50)*20*time.Microsecond)
		some, err := x.Batch(ctx)
		stop()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) || len(some)%size != 0 || len(some) > 10 {
			t.Fatal(cdc.Summaries(some), err)
		}
		for _, r := range some {
			cdc.Equal(t, []string{cdc.Summarize(r)}, created(next))
			next++
		}
		if len(some) > 0 && next == 2+5*size { // the position is that of the last complete transaction
			x.Stop()
			x.mustStart()
		}
	}
}

// TestBacklogIsReadAhead checks that full batches let the worker read ahead, and that the read after the last of them does not wait.
func TestBacklogIsReadAhead(t *testing.T) {
	t.Parallel()
	db := open(t)
	x := db.started(config{"max.batch.size": 10})
	db.run("INSERT INTO a SELECT generate_series(2, 31)")
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Second) // less than status.update.interval.ms
	defer stop()
	for records, behind := 0, true; records < 30 || behind; {
		b, err := x.Read(ctx)
		if records, behind = records+len(b.Records), b.Behind; err != nil || behind != (len(b.Records) == 10) {
			t.Fatalf("after %d records: got %d with Behind=%v, %v", records, len(b.Records), behind, err)
		}
	}
}
