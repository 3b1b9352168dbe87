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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	changeCount  = flag.Int("changes", 5000, "changes that are made while the worker is killed")
	killCount    = flag.Int("kills", 3, "how often the worker is killed")
	restartCount = flag.Int("restarts", 1, "how often the database server is restarted")
)

// step is what happened to a row: an operation, and the number that each change has of its own.
type step struct {
	op string
	n  int64
}

// TestKilled has four writers change rows while the worker is killed (-9) and the server
// restarted.
//
// The plugin test_decoding is the witness: it has a slot that was made before the first change. Each row has to
// have the same history in the topic: all changes in their order, and none twice. A sink beside
// it has to end with the same table.
func TestKilled(t *testing.T) { killed(t, 0, *changeCount, *killCount, *restartCount) }

// TestKilledAmongRows is the same for a connector that begins among the changes. It is killed
// while it reads the rows that are there. From each snapshot on, no change may be missing.
func TestKilledAmongRows(t *testing.T) { killed(t, 3000, 2000, 2, 0) }

func killed(t *testing.T, rows, changes, kills, restarts int) {
	db, copied := open(t), open(t)
	db.run("CREATE TABLE rows (id int PRIMARY KEY, n bigint NOT NULL, writer int, note text)", "CREATE SEQUENCE changes",
		"SELECT pg_create_logical_replication_slot('witness', 'test_decoding')",
		fmt.Sprintf("INSERT INTO rows SELECT id, nextval('changes'), 0, 'before' FROM generate_series(1, %d) id", rows))
	copied.run("CREATE TABLE rows (id int PRIMARY KEY, n bigint NOT NULL, writer int, note text)")
	seed := rand.Uint64()
	t.Logf("seed %d", seed)

	var made, allowed atomic.Int64
	allow := func(n int) { allowed.Store(int64(changes * (n + 1) / (kills + 1))) }
	allow(0)
	var writers sync.WaitGroup
	begin := func() {
		for writer := range 4 {
			writers.Go(func() {
				write(t, db, writer+1, rand.New(rand.NewPCG(seed, uint64(writer))), &made, &allowed, int64(changes))
			})
		}
	}
	if rows > 0 {
		begin()
	}
	w := work(t)
	w.create("read", db.source(config{"value.converter.schemas.enable": true, "key.converter.schemas.enable": true, "snapshot.fetch.size": 100, "max.batch.size": 100}))
	w.create("copy", config{
		"connector.class": "JdbcSinkConnector", "connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%s/%s?user=%s", server.Port, copied.name, server.Admin),
		"topics": db.name + ".public.rows", "table.name.format": "rows", "insert.mode": "upsert", "delete.enabled": true, "pk.mode": "record_key",
		"key.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
		"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
	})
	if rows == 0 {
		rig.Wait(t, "stream", func() bool {
			return len(db.list("SELECT slot_name FROM pg_replication_slots WHERE active AND slot_name = '"+db.name+"'")) == 1
		})
		begin()
	}
	rng := rand.New(rand.NewPCG(seed, 99))
	for n := range kills {
		before := w.ends(db.name + ".public.rows")
		allow(n + 1)
		rig.Wait(t, "new records", func() bool { return w.ends(db.name+".public.rows") > before })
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
			t.Fatalf("the copy has %s rows of %s; %s; %s", copied.list("SELECT count(*) FROM rows"), db.list("SELECT count(*) FROM rows"), w.status("read"), w.status("copy"))
		}
	}
	told, got := witness(t, db), w.histories(db.name+".public.rows")
	for i, text := range compare(t, told, got) {
		if i < 5 {
			t.Error(text)
		}
	}
	if t.Failed() {
		return
	}
	for id, steps := range got { // the comparison sees a change that is missing, and one that is there twice
		if len(steps) < 3 {
			continue
		}
		for _, spoiled := range [][]read{slices.Delete(slices.Clone(steps), 1, 2), slices.Insert(slices.Clone(steps), 1, steps[1])} {
			if got[id] = spoiled; len(compare(t, told, got)) == 0 {
				t.Errorf("nobody sees that row %d has %v instead of %v", id, spoiled, steps)
			}
		}
		break
	}
	t.Logf("%d changes, %d kills, %d restarts", made.Load(), kills, restarts)
}

// ends returns how long a topic is.
func (w *worker) ends(topic string) (n int64) {
	w.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.Broker))
	if err != nil {
		w.t.Fatal(err)
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(w.t.Context(), topic)
	if err != nil {
		return 0
	}
	ends.Each(func(o kadm.ListedOffset) { n += max(o.Offset, 0) })
	return n
}

// write changes rows in transactions of one to twenty changes, as many as are allowed, until
// there are enough.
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
			time.Sleep(20 * time.Millisecond) // the server restarts, or somebody else has the key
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

// testified is what the witness says: the steps of each row, and where the transactions of them
// ended in the log.
type testified struct {
	step
	end int64
}

func witness(t *testing.T, db *database) map[int64][]testified {
	t.Helper()
	rows, err := db.Query("SELECT (lsn - '0/0')::bigint, data FROM pg_logical_slot_get_changes('witness', NULL, NULL)")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	all := map[int64][]testified{}
	// Such as: table public.rows: UPDATE: old-key: id[integer]:1 new-tuple: id[integer]:6001 n[bigint]:7 writer[integer]:2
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
			open = append(open, func(end int64) { all[id] = append(all[id], testified{s, end}) })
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
			for _, tell := range open {
				tell(lsn)
			}
			open = nil
		}
	}
	if rows.Err() != nil {
		t.Fatal(rows.Err())
	}
	return all
}

// read is a record of a row, with its place in the log.
type read struct {
	step
	lsn int64
}

// histories reads a topic up to the last row, and what may come behind it.
func (w *worker) histories(topic string) map[int64][]read {
	w.t.Helper()
	r := w.reader(topic)
	all := map[int64][]read{}
	take := func(records []*kgo.Record) {
		for _, record := range records {
			var key struct{ Payload struct{ ID int64 } }
			var value struct{ Payload change }
			if err := json.Unmarshal(record.Key, &key); err != nil {
				w.t.Fatal(err)
			}
			if record.Value == nil {
				continue
			}
			if err := json.Unmarshal(record.Value, &value); err != nil {
				w.t.Fatal(err)
			}
			n, _ := value.Payload.After["n"].(float64)
			all[key.Payload.ID] = append(all[key.Payload.ID], read{step{value.Payload.Op, int64(n)}, value.Payload.Source.LSN})
		}
	}
	for all[-1] == nil {
		take(r.next(1))
	}
	ctx, stop := context.WithTimeout(w.t.Context(), time.Second)
	defer stop()
	for ctx.Err() == nil {
		take(r.PollFetches(ctx).Records())
	}
	return all
}

// compare holds the topic to the witness. A row that the snapshot has is followed by all changes
// behind the point of the snapshot; one that it has not, by all behind one of its points.
func compare(t *testing.T, want map[int64][]testified, got map[int64][]read) (bad []string) {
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
			bad = append(bad, fmt.Sprintf("row %d: the topic has %v, the witness %v, the snapshots were taken at %v", id, steps, history, points[1:]))
		}
	}
	for id := range got {
		if want[id] == nil {
			bad = append(bad, fmt.Sprintf("row %d is in the topic alone: %v", id, got[id]))
		}
	}
	t.Logf("%d rows, %d records, %d rows of %d snapshots, %d rows differ", len(want), total, fromSnapshot, len(points)-1, len(bad))
	return bad
}
