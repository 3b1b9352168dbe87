package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var (
	changeCount  = flag.Int("changes", 5000, "number of changes to make during the kills")
	killCount    = flag.Int("kills", 3, "number of times to kill the worker")
	restartCount = flag.Int("restarts", 1, "number of times to restart the database server")
)

// step is one change of a row: the operation and the change's unique number.
type step struct {
	op string
	n  int64
}

// TestKilled has four writers change rows while the worker is killed with SIGKILL and the server is restarted.
//
// The reference is a test_decoding slot that was created before the first change. Each row must have the same history
// in the topic: all changes, in order, without duplicates. A sink that reads the topic must end up with the same table.
func TestKilled(t *testing.T) { runWithKills(t, 0, *changeCount, *killCount, *restartCount) }

// TestKilledDuringSnapshot is like TestKilled for a connector that starts while rows are changing, and is killed during
// its snapshot. No change after a snapshot's position may be missing.
func TestKilledDuringSnapshot(t *testing.T) { runWithKills(t, 3000, 2000, 2, 0) }

func runWithKills(t *testing.T, rows, changes, kills, restarts int) {
	db, copied := open(t), open(t)
	db.run("CREATE TABLE rows (id int PRIMARY KEY, n bigint NOT NULL, writer int, note text)", "CREATE SEQUENCE changes",
		"SELECT pg_create_logical_replication_slot('reference', 'test_decoding')",
		fmt.Sprintf("INSERT INTO rows SELECT id, nextval('changes'), 0, 'before' FROM generate_series(1, %d) id", rows))
	copied.run("CREATE TABLE rows (id int PRIMARY KEY, n bigint NOT NULL, writer int, note text)")
	seed := rand.Uint64()
	t.Logf("seed %d", seed)

	var made, allowed atomic.Int64
	allow := func(n int) { allowed.Store(int64(changes * (n + 1) / (kills + 1))) }
	allow(0)
	var writers sync.WaitGroup
	startWriters := func() {
		for writer := range 4 {
			writers.Go(func() {
				write(t, db, writer+1, rand.New(rand.NewPCG(seed, uint64(writer))), &made, &allowed, int64(changes))
			})
		}
	}
	if rows > 0 {
		startWriters()
	}
	w := cdc.StartWorker(t)
	w.Create("read", db.source(config{"value.converter.schemas.enable": true, "key.converter.schemas.enable": true, "snapshot.fetch.size": 100, "max.batch.size": 100}))
	w.Create("copy", config{
		"connector.class": "JdbcSinkConnector", "connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%s/%s?user=%s", server.Port, copied.name, server.Admin),
		"topics": db.name + ".public.rows", "table.name.format": "rows", "insert.mode": "upsert", "delete.enabled": true, "pk.mode": "record_key",
		"key.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
		"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
	})
	if rows == 0 {
		db.awaitStreams(1)
		startWriters()
	}
	rng := rand.New(rand.NewPCG(seed, 99))
	for n := range kills {
		before := w.EndOffsets(db.name + ".public.rows")
		allow(n + 1)
		rig.Wait(t, "new records", func() bool { return w.EndOffsets(db.name+".public.rows") > before })
		time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
		if n*restarts/kills != (n+1)*restarts/kills {
			if err := server.Restart(); err != nil {
				t.Fatal(err)
			}
		}
		w.Kill()
		w.Start()
	}
	writers.Wait()
	db.run("INSERT INTO rows VALUES (-1, 0, 0, 'last')")
	end := time.Now().Add(5 * time.Minute)
	for ; ; time.Sleep(100 * time.Millisecond) {
		const all = "SELECT coalesce(md5(string_agg(r::text, ' ' ORDER BY id)), '') FROM rows r"
		if want := db.list(all); slices.Equal(want, copied.list(all)) {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the copy has %s rows of %s; %s; %s", copied.list("SELECT count(*) FROM rows"), db.list("SELECT count(*) FROM rows"), w.Status("read"), w.Status("copy"))
		}
	}
	want, got := readReference(t, db), histories(t, w, db.name+".public.rows")
	for i, text := range compare(t, want, got) {
		if i < 5 {
			t.Error(text)
		}
	}
	if t.Failed() {
		return
	}
	for id, steps := range got { // check that the comparison detects a missing change and a duplicate
		if len(steps) < 3 {
			continue
		}
		for _, corrupted := range [][]topicStep{slices.Delete(slices.Clone(steps), 1, 2), slices.Insert(slices.Clone(steps), 1, steps[1])} {
			if got[id] = corrupted; len(compare(t, want, got)) == 0 {
				t.Errorf("the comparison misses that row %d has %v instead of %v", id, corrupted, steps)
			}
		}
		break
	}
	t.Logf("%d changes, %d kills, %d restarts", made.Load(), kills, restarts)
}

// write changes rows in transactions of up to twenty changes until the total is reached. It waits whenever the number of
// changes has reached the allowed number.
func write(t *testing.T, db *database, writer int, rng *rand.Rand, made, allowed *atomic.Int64, all int64) {
	for made.Load() < all {
		if made.Load() >= allowed.Load() {
			time.Sleep(5 * time.Millisecond)
			continue
		}
		n, err := transact(t.Context(), db.DB, writer, rng)
		if err == nil {
			made.Add(n)
		} else if t.Context().Err() != nil {
			return
		} else {
			time.Sleep(20 * time.Millisecond) // the server is restarting, or another writer has inserted the key
		}
	}
}

func transact(ctx context.Context, db *sql.DB, writer int, rng *rand.Rand) (n int64, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }() // has no effect after a commit
	ids := make([]int, 1+rng.IntN(20))
	for i := range ids {
		ids[i] = 1 + rng.IntN(6000)
	}
	slices.Sort(ids) // no deadlocks
	for _, id := range ids {
		statement, args := "INSERT INTO rows VALUES ($1, nextval('changes'), $2, $3) ON CONFLICT (id) DO UPDATE SET n = excluded.n, writer = excluded.writer", []any{id, writer, strings.Repeat("x", rng.IntN(50))}
		switch rng.IntN(10) {
		case 0, 1:
			statement, args = "DELETE FROM rows WHERE id = $1", []any{id}
		case 2:
			statement, args = "UPDATE rows SET id = $1 + 6000, n = nextval('changes') WHERE id = $1 AND NOT EXISTS (SELECT FROM rows WHERE id = $1 + 6000)", []any{id}
		}
		result, err := tx.ExecContext(ctx, statement, args...)
		if err != nil {
			return 0, err
		}
		changed, err := result.RowsAffected()
		if err != nil {
			return 0, err
		}
		n += changed
	}
	return n, tx.Commit()
}

// referenceStep is a step that test_decoding reported, with the WAL position at which its transaction ended.
type referenceStep struct {
	step
	end int64
}

func readReference(t *testing.T, db *database) map[int64][]referenceStep {
	t.Helper()
	rows, err := db.Query("SELECT (lsn - '0/0')::bigint, data FROM pg_logical_slot_get_changes('reference', NULL, NULL)")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	all := map[int64][]referenceStep{}
	// Example: table public.rows: UPDATE: old-key: id[integer]:1 new-tuple: id[integer]:6001 n[bigint]:7 writer[integer]:2
	line := regexp.MustCompile(`^table public\.rows: (\w+): ` +
		`(?:old-key: id\[integer]:(\S+) new-tuple: )?id\[integer]:(\S+)(?: n\[bigint]:(\d+))?`)
	var open []func(end int64)
	for rows.Next() {
		var lsn int64
		var text string
		if err := rows.Scan(&lsn, &text); err != nil {
			t.Fatal(err)
		}
		action, _, _ := strings.Cut(text, " ")
		var old, id, n int64
		if m := line.FindStringSubmatch(text); m != nil {
			action = m[1]
			old, _ = strconv.ParseInt(cmp.Or(m[2], m[3]), 10, 64)
			id, _ = strconv.ParseInt(m[3], 10, 64)
			n, _ = strconv.ParseInt(m[4], 10, 64) // a delete has none
		}
		add := func(id int64, s step) {
			open = append(open, func(end int64) { all[id] = append(all[id], referenceStep{s, end}) })
		}
		switch {
		case action == "INSERT":
			add(id, step{"c", n})
		case action == "DELETE":
			add(old, step{"d", 0})
		case action == "UPDATE" && id != old:
			add(old, step{"d", 0})
			add(id, step{"c", n})
		case action == "UPDATE":
			add(id, step{"u", n})
		case action == "COMMIT":
			for _, finish := range open {
				finish(lsn)
			}
			open = nil
		}
	}
	if rows.Err() != nil {
		t.Fatal(rows.Err())
	}
	return all
}

// topicStep is a step that was read from the topic, with its WAL position.
type topicStep struct {
	step
	lsn int64
}

// histories reads a topic up to the marker row, and briefly beyond it, and returns the steps of each row.
func histories(t *testing.T, w *cdc.Worker, topic string) map[int64][]topicStep {
	t.Helper()
	r := w.Reader(topic)
	all := map[int64][]topicStep{}
	collect := func(records []*kgo.Record) {
		for _, record := range records {
			var key struct{ Payload struct{ ID int64 } }
			var value struct{ Payload change }
			if err := json.Unmarshal(record.Key, &key); err != nil {
				t.Fatal(err)
			}
			if record.Value == nil {
				continue
			}
			if err := json.Unmarshal(record.Value, &value); err != nil {
				t.Fatal(err)
			}
			n, _ := value.Payload.After["n"].(float64)
			all[key.Payload.ID] = append(all[key.Payload.ID], topicStep{step{value.Payload.Op, int64(n)}, value.Payload.Source.LSN})
		}
	}
	for all[-1] == nil {
		collect(r.Next(1))
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Second)
	defer stop()
	for ctx.Err() == nil {
		collect(r.PollFetches(ctx).Records())
	}
	return all
}

// compare checks the topic against the reference. A row that is in a snapshot must be followed by all changes after that
// snapshot's position. Any other row must have all changes after the position of one of the snapshots.
func compare(t *testing.T, want map[int64][]referenceStep, got map[int64][]topicStep) (bad []string) {
	t.Helper()
	points, total, fromSnapshot := []int64{0}, 0, 0
	for _, steps := range got {
		if total += len(steps); steps[0].op == "r" && !slices.Contains(points, steps[0].lsn) {
			points = append(points, steps[0].lsn)
		}
	}
	slices.Sort(points)
	for id, history := range want {
		steps := got[id]
		after := func(point int64) (all []step, state step) {
			for _, s := range history {
				if s.end > point {
					all = append(all, s.step)
				} else {
					state = s.step
				}
			}
			return all, state
		}
		var plain []step
		for _, s := range steps {
			plain = append(plain, s.step)
		}
		fits := false
		if len(steps) > 0 && steps[0].op == "r" {
			rest, state := after(steps[0].lsn)
			fits = state.op != "d" && state.n == steps[0].n && slices.Equal(rest, plain[1:])
			fromSnapshot++
		} else {
			for _, point := range points[min(1, len(points)-1):] {
				rest, state := after(point)
				fits = fits || (state.op == "" || state.op == "d") && slices.Equal(rest, plain)
			}
		}
		if !fits {
			bad = append(bad, fmt.Sprintf("row %d: the topic has %v, the reference %v, the snapshots were taken at %v", id, steps, history, points[1:]))
		}
	}
	for id := range got {
		if want[id] == nil {
			bad = append(bad, fmt.Sprintf("row %d is only in the topic: %v", id, got[id]))
		}
	}
	t.Logf("%d rows, %d records, %d rows of %d snapshots, %d rows differ", len(want), total, fromSnapshot, len(points)-1, len(bad))
	return bad
}
