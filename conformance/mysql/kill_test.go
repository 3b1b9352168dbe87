package mysql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// rowStep is one record of a row: its operation, and the unique numbers in the old and the new row, or 0 for no row.
type rowStep struct {
	op            string
	before, after int64
}

// rowHistories has the steps of each row, by its ID.
type rowHistories map[int][]rowStep

// current returns the number in a row, or 0 if it does not exist.
func (h rowHistories) current(id int) int64 {
	if steps := h[id]; len(steps) > 0 {
		return steps[len(steps)-1].after
	}
	return 0
}

// TestKilled has four writers change rows and alter their table, while the worker is killed with SIGKILL and the server
// crashes. Each row must have the same history in the topic as the writers logged: all changes, in order, without duplicates.
func TestKilled(t *testing.T) {
	t.Parallel()
	l := newWriterLog(openOn(t, startServer(t)), 1)
	w := cdc.StartWorker(t)
	w.Create("read", l.db.source(config{"table.include.list": "own.items", "max.batch.size": 100}))
	w.Reader(l.topic).Next(1) // the snapshot
	l.alterEvery = 250
	finish := l.startWriters()
	kills, restarts := *killCount, *restartCount
	portion := int64(*changeCount / (2*kills + 1))
	for n := range kills {
		before := w.EndOffsets(l.topic)
		l.allowed.Add(portion)
		rig.Wait(t, "new records", func() bool { return w.EndOffsets(l.topic) > before })
		l.allowed.Add(portion) // during the kill, and while the worker is down
		time.Sleep(rand.N(100 * time.Millisecond))
		if n*restarts/kills != (n+1)*restarts/kills {
			if err := l.db.server.Restart(); err != nil {
				t.Fatal(err)
			}
			l.readTopic(w) // the task has to recover by itself
			l.allowed.Add(200)
			time.Sleep(rand.N(20 * time.Millisecond))
		}
		w.Kill()
		w.Start()
	}
	l.allowed.Store(int64(*changeCount))
	want := finish()
	want[0][0].op = "r"
	compareHistories(t, want, l.readTopic(w), slices.Equal)
	t.Logf("%d changes, %d ALTERs, %d kills, %d restarts", l.made.Load(), l.alters, kills, restarts)
}

// TestKilledDuringSnapshot is like TestKilled for a connector that starts while rows change, and is killed during its snapshot.
func TestKilledDuringSnapshot(t *testing.T) {
	testkit.Soak(t, "TestKilled is the short form")
	t.Parallel()
	l, w := newWriterLog(open(t), killRows), cdc.StartWorker(t)
	finish := l.startWriters()
	w.Create("read", l.db.source(config{"table.include.list": l.db.name + ".items", "max.batch.size": 1}))
	for range 2 {
		before := w.EndOffsets(l.topic)
		l.allowed.Add(1000)
		rig.Wait(t, "new records", func() bool { return w.EndOffsets(l.topic) > before+1 }) // more than an abort marker
		w.Kill()
		t.Logf("killed at offset %d of a snapshot of %d rows", w.EndOffsets(l.topic), killRows)
		l.allowed.Add(500)
		w.Start()
	}
	compareHistories(t, finish(), l.readTopic(w), isHistoryFromSnapshot)
}

// isHistoryFromSnapshot reports whether got is the row's state at some time, followed by all later steps.
func isHistoryFromSnapshot(want, got []rowStep) bool {
	var state int64
	if len(got) > 0 && got[0].op == "r" {
		state, got = got[0].after, got[1:]
	}
	skipped := len(want) - len(got)
	return skipped >= 0 && slices.Equal(want[skipped:], got) && rowHistories{0: want[:skipped]}.current(0) == state
}

func compareHistories(t *testing.T, want, got rowHistories, fits func(want, got []rowStep) bool) {
	t.Helper()
	records, differences := 0, 0
	for id := range killRows {
		if records += len(got[id]); !fits(want[id], got[id]) {
			if differences++; differences <= 5 {
				t.Errorf("row %d: the topic has %v, the writers logged %v", id, got[id], want[id])
			}
		}
		delete(got, id)
	}
	if len(got) > 0 {
		t.Errorf("rows that were never written: %v", got)
	}
	t.Logf("%d records, %d rows differ", records, differences)
}

const killStripes, killRows = 16, 6400

// writerLog makes changes and logs the committed ones. All writers change all rows. A transaction holds the lock of one stripe
// of the rows until it is logged, so the log has the order of the commits without relying on the binlog.
type writerLog struct {
	db      *database
	topic   string
	stripes [killStripes]struct {
		sync.Mutex
		rows rowHistories
	}
	numbers, made, allowed atomic.Int64
	alterEvery             int64 // changes; 0 for never
	alters                 int64 // belongs to writer 0
}

func newWriterLog(db *database, rows int) *writerLog {
	l := &writerLog{db: db, topic: db.name + "." + db.name + ".items"}
	for i := range l.stripes {
		l.stripes[i].rows = rowHistories{}
	}
	values := make([]string, rows)
	for id := range values {
		n := l.numbers.Add(1)
		values[id], l.stripes[id%killStripes].rows[id] = fmt.Sprintf("(%d, %d)", id, n), []rowStep{{"c", 0, n}}
	}
	db.SetMaxIdleConns(4)
	db.run("CREATE TABLE items (id int PRIMARY KEY, n bigint NOT NULL)", "INSERT INTO items VALUES "+strings.Join(values, ", "),
		"CREATE TABLE commits (writer int PRIMARY KEY, n bigint)", "INSERT INTO commits VALUES (0, 0), (1, 0), (2, 0), (3, 0)")
	return l
}

// startWriters starts four writers, which make as many changes as are allowed. finish waits for those, and returns the log.
func (l *writerLog) startWriters() (finish func() rowHistories) {
	t, seed := l.db.t, rand.Uint64()
	t.Logf("seed %d", seed)
	var writers sync.WaitGroup
	var done atomic.Bool
	t.Cleanup(writers.Wait)
	for writer := range 4 {
		writers.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(writer)))
			for ctx := t.Context(); ctx.Err() == nil && !done.Load(); {
				var err error
				switch {
				case writer == 0 && l.alterEvery > 0 && l.alters < l.made.Load()/l.alterEvery:
					err = l.alter(ctx)
				case l.made.Load() < l.allowed.Load():
					err = l.transact(ctx, writer, rng)
				default:
					time.Sleep(5 * time.Millisecond)
				}
				const deadlock = 1213
				if e, rejected := errors.AsType[*driver.MySQLError](err); rejected && e.Number != deadlock {
					t.Error(err)
					return
				} else if err != nil {
					time.Sleep(20 * time.Millisecond) // the server is restarting
				}
			}
		})
	}
	return func() rowHistories {
		l.awaitAllowed()
		done.Store(true)
		writers.Wait()
		all := rowHistories{}
		for i := range l.stripes {
			maps.Copy(all, l.stripes[i].rows)
		}
		return all
	}
}

func (l *writerLog) awaitAllowed() {
	rig.Wait(l.db.t, "the writers", func() bool { return l.made.Load() >= l.allowed.Load() || l.db.t.Failed() })
}

// alter moves and retypes the columns, so that a row that is decoded with another version of the table has wrong numbers.
func (l *writerLog) alter(ctx context.Context) error {
	clauses := []string{"ADD extra bigint DEFAULT 7 FIRST", "MODIFY n int NOT NULL FIRST", "DROP extra", "MODIFY n bigint NOT NULL AFTER id"}
	_, err := l.db.ExecContext(ctx, "ALTER TABLE items "+clauses[l.alters%int64(len(clauses))])
	const columnExists, columnMissing = 1060, 1091 // the previous attempt succeeded before a crash
	if e, ok := errors.AsType[*driver.MySQLError](err); err == nil || ok && (e.Number == columnExists || e.Number == columnMissing) {
		l.alters++
		return nil
	}
	return err
}

// transact changes up to twenty rows. One transaction in twenty is rolled back.
func (l *writerLog) transact(ctx context.Context, writer int, rng *rand.Rand) error {
	index := rng.IntN(killStripes)
	stripe := &l.stripes[index]
	stripe.Lock()
	defer stripe.Unlock()
	tx, err := l.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	changed, changes, marker := rowHistories{}, 1+rng.Int64N(20), l.numbers.Add(1)
	pick := func() int {
		id := index + killStripes*rng.IntN(killRows/killStripes)
		if _, ok := changed[id]; !ok {
			changed[id] = slices.Clone(stripe.rows[id])
		}
		return id
	}
	for range changes {
		if _, err := tx.ExecContext(ctx, changed.change(pick(), pick(), l.numbers.Add(1), rng)); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE commits SET n = %d WHERE writer = %d", marker, writer)); err != nil || rng.IntN(20) == 0 {
		return err
	}
	if err := tx.Commit(); err != nil && l.lastCommit(ctx, writer) != marker {
		return err
	}
	maps.Copy(stripe.rows, changed)
	l.made.Add(changes)
	return nil
}

// change adds a random change of a row to the histories, and returns its statement. It may move the row to the other ID.
func (h rowHistories) change(id, other int, n int64, rng *rand.Rand) string {
	switch old, dice := h.current(id), rng.IntN(10); {
	case old == 0:
		h[id] = append(h[id], rowStep{"c", 0, n})
		return fmt.Sprintf("INSERT INTO items (id, n) VALUES (%d, %d)", id, n)
	case dice < 2:
		h[id] = append(h[id], rowStep{"d", old, 0}, rowStep{op: "tombstone"})
		return fmt.Sprintf("DELETE FROM items WHERE id = %d", id)
	case dice < 5 && h.current(other) == 0:
		h[id] = append(h[id], rowStep{"d", old, 0}, rowStep{op: "tombstone"})
		h[other] = append(h[other], rowStep{"c", 0, n})
		return fmt.Sprintf("UPDATE items SET id = %d, n = %d WHERE id = %d", other, n, id)
	default:
		h[id] = append(h[id], rowStep{"u", old, n})
		return fmt.Sprintf("UPDATE items SET n = %d WHERE id = %d", n, id)
	}
}

// lastCommit waits for the server, and returns the marker of a writer's last commit. It decides a COMMIT that got no response.
func (l *writerLog) lastCommit(ctx context.Context, writer int) (marker int64) {
	for ctx.Err() == nil && l.db.QueryRowContext(ctx, "SELECT n FROM commits WHERE writer = ? FOR UPDATE", writer).Scan(&marker) != nil {
		time.Sleep(20 * time.Millisecond)
	}
	return marker
}

// readTopic returns the histories in the topic, once it has all changes so far. Its marker rows have negative IDs. The
// first may still be part of a snapshot, but the second follows it in the stream.
func (l *writerLog) readTopic(w *cdc.Worker) rowHistories {
	r, all := w.Reader(l.topic), rowHistories{}
	defer r.PauseFetchTopics(l.topic)
	for range 2 {
		marker := -int(l.numbers.Add(1))
		l.db.run(fmt.Sprintf("INSERT INTO items (id, n) VALUES (%d, 0)", marker))
		for all[marker] == nil {
			for _, record := range r.Next(1) {
				var key struct{ ID int }
				value := struct {
					Op            string
					Before, After struct{ N int64 }
				}{Op: "tombstone"}
				if json.Unmarshal(record.Key, &key) != nil || record.Value != nil && json.Unmarshal(record.Value, &value) != nil {
					l.db.t.Fatalf("invalid record %s %s", record.Key, record.Value)
				}
				// After an ALTER, a repair may send a row again, but only in its current state.
				if steps := all[key.ID]; value.Op != "r" || l.alterEvery == 0 || steps == nil || steps[len(steps)-1].op == "tombstone" || all.current(key.ID) != value.After.N {
					all[key.ID] = append(steps, rowStep{value.Op, value.Before.N, value.After.N})
				}
			}
		}
	}
	maps.DeleteFunc(all, func(id int, steps []rowStep) bool { return id < 0 && len(steps) == 1 })
	return all
}
