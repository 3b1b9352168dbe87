package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testcluster"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestSignals snapshots a table incrementally while it changes. No record may be older than the row's previous one.
func TestSignals(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE signals (id text PRIMARY KEY, type text, data text)", "CREATE TABLE a (id int PRIMARY KEY, n int)", "INSERT INTO a SELECT g, 0 FROM generate_series(1, 1000) g")
	x := db.task(config{"snapshot.mode": "no_data", "table.include.list": "public.a", "signal.data.collection": "public.signals", "incremental.snapshot.chunk.size": 50}).mustStart()
	db.run(`INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["public.a"], "additional-conditions": [{"data-collection": "public.a", "filter": "id <= 900"}]}')`)
	last, readAgain := map[string]int{}, 0
	next := 1
	for len(last) < 900 {
		for _, r := range x.Next(1) {
			var n int
			fmt.Sscan(cdc.Field(r, "after.n"), &n)
			id := cdc.Field(r, "after.id")
			if n < last[id] {
				t.Fatalf("row %s has %d after %d", id, n, last[id])
			}
			last[id] = n
			if cdc.Field(r, "op") == "r" {
				readAgain++
				if got := cdc.Field(r, "source.snapshot"); got != "incremental" {
					t.Fatal(got)
				}
			}
		}
		db.run(fmt.Sprintf("UPDATE a SET n = %d WHERE id %% 100 = %d", next, next%100))
		if next++; next == 6 { // the task resumes from its position
			x.Stop()
			x.mustStart()
		}
	}
	if t.Logf("%d rows were read again, with %d changes of 10 rows each", readAgain, next-1); readAgain < 500 || readAgain > 900 {
		t.Errorf("%d rows were read again", readAgain)
	}
}

const signalTable = "CREATE TABLE signals (id serial PRIMARY KEY, type text, data text)"

func (d *database) signal(kind, data string) {
	d.t.Helper()
	if _, err := d.Exec("INSERT INTO signals (type, data) VALUES ($1, $2)", kind, data); err != nil {
		d.t.Fatal(err)
	}
}

// wantContinues checks that the next record is that of an insert, and that the log contains words by then.
func (t *task) wantContinues(insert, words string) {
	t.d.t.Helper()
	t.d.run(insert)
	if got := t.Next(1); len(got) != 1 || cdc.Field(got[0], "op") != "c" || !strings.Contains(t.Log.String(), words) {
		t.d.t.Fatalf("got %q, and want %q in the log:\n%s", cdc.Summaries(got), words, t.Log)
	}
	t.Log.Reset()
}

// TestInvalidSignals sends signals that cannot be executed. Each must be logged, and streaming must continue.
func TestInvalidSignals(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run(signalTable, "CREATE TABLE a (id serial PRIMARY KEY)", "CREATE TABLE keyless (n int)", "ALTER TABLE keyless REPLICA IDENTITY FULL",
		"INSERT INTO keyless VALUES (1), (1)", `CREATE TABLE "B.c" (id int PRIMARY KEY)`, `INSERT INTO "B.c" VALUES (1), (2)`)
	x := db.task(config{
		"snapshot.include.collection.list": "public.a", "table.exclude.list": "public.signals", "signal.data.collection": "public.signals",
	}).mustStart()
	filtered := func(filter string) string {
		return `{"data-collections": ["public.B.c"], "additional-conditions": [{"data-collection": "public.B.c", "filter": "` + filter + `"}]}`
	}
	for data, words := range map[string]string{
		`{`:                                "skipping signal",
		`{"data-collections": "public.a"}`: "skipping signal",
		`null`:                             "are not captured",
		`{"data-collections": ["(", "public.x"]}`:                                   "are not captured",
		`{"data-collections": ["public.keyless"], "additional-condition": "n > 1"}`: "no primary key",
		`{"data-collections": ["public.keyless"], "surrogate-key": "m"}`:            "has no column m",
		`{"data-collections": ["public.keyless"], "surrogate-key": "n"}`:            "has nulls or duplicates",
		filtered("typo > 1"):                 "typo",
		filtered("id = 'x"):                  "unterminated",
		filtered("id = $1"):                  "abandoned",
		filtered("1 / (id - 2) < 1"):         "division by zero",
		filtered("true); DELETE FROM a; --"): "abandoned",
		filtered("nextval('a_id_seq') > 0"):  "read-only",
		filtered(`id\u0000`):                 "NUL",
		filtered("SELECT 1"):                 "lacks the column id",
	} {
		db.signal("execute-snapshot", data)
		x.wantContinues("INSERT INTO a DEFAULT VALUES", words)
	}
	db.signal("snapshot", "")
	x.wantContinues("INSERT INTO a DEFAULT VALUES", "the supported types are")
	db.signal("execute-snapshot", `{"data-collections": ["\"public\".\"B.c\""]}`)
	cdc.Equal(t, cdc.Summaries(x.Next(2)), rows(2)...)
	db.signal("execute-snapshot", filtered(`SELECT * FROM \"B.c\" WHERE id = 2;`))
	cdc.Equal(t, cdc.Summaries(x.Next(1)), rows(2)[1])
}

// TestTableChangesUnderSignal locks, alters and drops tables during their incremental snapshot.
func TestTableChangesUnderSignal(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run(signalTable, "CREATE TABLE a (id int PRIMARY KEY, n int NOT NULL)", "INSERT INTO a VALUES (1, 3), (2, 0), (3, 1)",
		"CREATE TABLE bad (id int PRIMARY KEY, n numeric(3))", "INSERT INTO bad VALUES (1, 'NaN')", "CREATE TABLE other (id serial PRIMARY KEY)")
	x := db.task(config{
		"snapshot.mode": "no_data", "table.exclude.list": "public.signals", "signal.data.collection": "public.signals",
		"incremental.snapshot.chunk.size": 1, "max.batch.size": 1,
	}).mustStart()
	const insert = "INSERT INTO other DEFAULT VALUES"
	lock, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Rollback()
	if _, err := lock.Exec("LOCK TABLE a"); err != nil {
		t.Fatal(err)
	}
	db.signal("execute-snapshot", `{"data-collections": ["public.a"]}`)
	x.wantContinues(insert, "signal")
	lock.Rollback()
	cdc.Equal(t, cdc.Summaries(x.Next(1)), "Struct{id=1} r after Struct{id=1,n=3}")
	x.Stop()
	db.run("ALTER TABLE a DROP id, ADD PRIMARY KEY (n)")
	cdc.Equal(t, cdc.Summaries(x.mustStart().Next(2)), "Struct{n=0} r after Struct{n=0}", "Struct{n=1} r after Struct{n=1}")
	x.Stop()
	db.run("DROP TABLE a")
	x.mustStart().wantContinues(insert, "the table was dropped")

	db.signal("execute-snapshot", `{"data-collections": ["public.bad"]}`)
	for !strings.Contains(x.Log.String(), "abandoned") {
		db.run(insert)
		if r := x.Next(1)[0]; r.Failed != nil {
			t.Fatal(r.Failed)
		}
	}
}

// TestSignalTopic sends signals through a topic. Each runs once, even across a restart and a re-creation of the topic.
func TestSignalTopic(t *testing.T) {
	t.Parallel()
	db, brokers := open(t), testcluster.Start(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "INSERT INTO a VALUES (1), (2), (3), (4)")
	topic := db.name + "-signal"
	send := func(key, value string) {
		t.Helper()
		cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		_, _ = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, topic) // the topic may already exist
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	row := func(id int) string {
		return fmt.Sprintf(`{"type": "execute-snapshot", "data": {"data-collections": ["public.a"], "additional-condition": "id = %d"}}`, id)
	}
	send("another", row(4))
	send(db.name, "{")
	send(db.name, row(1))
	x := db.task(config{"snapshot.mode": "no_data", "signal.enabled.channels": "kafka", "signal.kafka.bootstrap.servers": brokers[0]}).mustStart()
	got := x.Next(1)
	x.Stop()
	send(db.name, row(2))
	got = append(got, x.mustStart().Next(1)...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	send(db.name, row(3))
	cdc.Equal(t, cdc.Summaries(append(got, x.Next(1)...)), rows(3)...)
}
