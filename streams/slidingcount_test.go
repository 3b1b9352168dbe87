package streams_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// countingTask counts in windows, with Count or with an aggregation that adds one for each record. Like an app, it does not look
// for closed windows after each record.
func countingTask(t *testing.T, w streams.Windows, emit streams.EmitStrategy, count bool) *restartableTask {
	t.Helper()
	rt := newRestartableTask(t, func(b *builder) {
		windowed := streams.GroupByKey(from(b, "in")).WindowedBy(w).EmitStrategy(emit)
		late := streams.OnLate(func(late *streams.Stream[string, string]) { late.To("late", serde.String(), serde.String()) })
		if count {
			showWindows(windowed.Count(store("n"), late), digits{})
			return
		}
		zero, add := func() int64 { return 0 }, func(_, _ string, n int64) int64 { return n + 1 }
		showWindows(streams.AggregateWindow(windowed, zero, add, serde.Int64(), store("n"), late), digits{})
	})
	rt.timed, rt.emitInterval = true, time.Hour
	rt.crash(t, true)
	return rt
}

// flushed flushes a task, and returns what it has sent since its last commit, sorted.
func (rt *restartableTask) flushed() (lines []string) {
	mustValue(rt.task.PrepareCommit(nil))
	for _, m := range rt.sent {
		lines = append(lines, fmt.Sprintf("%s %q=%q@%d %q", m.Topic, m.Key, m.Value, m.Timestamp, m.Headers))
	}
	slices.Sort(lines)
	return lines
}

// windows returns the rows of the store "n" from a start on, as a query or a join reads them.
func (rt *restartableTask) windows(key string, from int64) (rows []string) {
	s := mustValue(statestore.AsWindow(mustValue(rt.task.Host().Store("n")), op.EncodedKey{}, op.EncodedKey{}))
	for r, err := range s.Fetch(key, from, statestore.Forever, statestore.Ascending) {
		rows = append(rows, fmt.Sprintf("%d %q %d %v", r.Start, r.Value, r.Timestamp, err))
	}
	return rows
}

func TestSlidingCountEqualsAddingEachRecord(t *testing.T) {
	t.Parallel()
	checkCountEqualsAdding(t, streams.Sliding)
}

func TestHoppingCountEqualsAddingEachRecord(t *testing.T) {
	t.Parallel()
	checkCountEqualsAdding(t, func(size time.Duration) streams.Windows { return streams.Hopping(size, 17*time.Millisecond) })
}

func checkCountEqualsAdding(t *testing.T, windows func(size time.Duration) streams.Windows) {
	t.Helper()
	for seed := range testkit.Size[uint64](4, 12) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		diff, grace, jitter := 60+rnd.Int64N(100), rnd.Int64N(3)*15, 1+rnd.Int64N(4)*20
		w, emit := windows(time.Duration(diff)*time.Millisecond).Grace(time.Duration(grace)*time.Millisecond), streams.EmitStrategy(seed%2)
		got, want := countingTask(t, w, emit, true), countingTask(t, w, emit, false)
		same := func(what string, want, got []string) {
			t.Helper()
			if !slices.Equal(want, got) {
				t.Fatalf("seed %d: %s: %s", seed, what, cmp.Diff(want, got))
			}
		}
		for i, now := 0, jitter; i < 700; i++ {
			if now += rnd.Int64N(3); rnd.IntN(300) == 0 {
				now += rnd.Int64N(3 * diff)
			}
			key := "aaab"[rnd.IntN(4):][:1]
			m := processor.Message{Topic: "in", Offset: int64(i), Key: []byte(key), Value: []byte("v"), Timestamp: now - rnd.Int64N(jitter)}
			if rnd.IntN(20) == 0 { // late for some windows, or for all
				m.Timestamp = max(0, now-rnd.Int64N(2*diff))
			}
			if rnd.IntN(2) == 0 {
				m.Headers = []processor.Header{{Key: "h", Value: fmt.Append(nil, i)}}
			}
			for _, rt := range []*restartableTask{got, want} {
				rt.in = append(rt.in, m)
				rt.process(t, m)
			}
			switch event := rnd.IntN(150); {
			case event == 0:
				same("rows", want.windows(key, now-diff), got.windows(key, now-diff))
			case event < 3 || i == 699:
				same("commit", want.flushed(), got.flushed())
				for _, rt := range []*restartableTask{got, want} {
					rt.commit(t)
					rt.crash(t, event == 1) // and emits what has closed
				}
			}
		}
		same("results", want.flushed(), got.flushed())
	}
}

func TestSlidingCountOfOneKeyIsLinear(t *testing.T) {
	t.Parallel()
	const records = 1000
	for _, emit := range []streams.EmitStrategy{streams.OnWindowUpdate, streams.OnWindowClose} {
		rt := countingTask(t, streams.Sliding(time.Minute), emit, true)
		for i := range records {
			rt.pipe(t, fmt.Sprint("k@", 100_000+i))
		}
		rt.commit(t)
		writes := mustValue(rt.task.Host().Store("n")).Writes()
		if all := fmt.Sprintf("k[%d,%d)=%d@", 40_000+records-1, 100_000+records-1, records); writes > 5*records ||
			emit == streams.OnWindowUpdate && !strings.Contains(fmt.Sprint(rt.out), all) {
			t.Errorf("strategy %d: %d writes and %d results for %d records", emit, writes, len(rt.out), records)
		}
		if rt.pipe(t, "k@102000"); rt.task.PendingBytes() > 2000 { // a full cache would cause a commit after each record
			t.Errorf("strategy %d: the first record after a commit has changed %d bytes", emit, rt.task.PendingBytes())
		}
	}
}

func TestFinalHoppingCountWritesEachSliceTwice(t *testing.T) {
	t.Parallel()
	rt := countingTask(t, streams.Hopping(6*time.Second, time.Second), streams.OnWindowClose, true)
	for i := range 1000 {
		rt.pipe(t, fmt.Sprint("k@", 10_000+i))
	}
	rt.commit(t)
	rows, writes := rt.windows("k", 0), mustValue(rt.task.Host().Store("n")).Writes()
	if len(rows) != 6 || writes != 2*6 || !strings.Contains(rows[5], fmt.Sprintf("%q 10999", mustValue(serde.Int64().Append(nil, "", 1000)))) {
		t.Errorf("%d writes of %q", writes, rows)
	}
}

// failingDigits is a serde of counts that fails while its flag is set.
type failingDigits struct {
	digits
	fails *bool
}

func (s failingDigits) Decode(topic string, b []byte) (int64, error) {
	if *s.fails {
		return 0, errors.ErrUnsupported
	}
	return s.digits.Decode(topic, b)
}

func TestDeferredCountThatIsLostIsNotCommitted(t *testing.T) {
	t.Parallel()
	checkLostCount(t, streams.Sliding(6*time.Second), streams.OnWindowUpdate)
	checkLostCount(t, streams.Hopping(6*time.Second, time.Second), streams.OnWindowClose)
}

func checkLostCount(t *testing.T, w streams.Windows, emit streams.EmitStrategy) {
	t.Helper()
	fails := false
	rt := newTimedTask(t, func(b *builder) {
		streams.GroupByKey(from(b, "in")).WindowedBy(w).EmitStrategy(emit).Count(store("n"), streams.ValueSerde(failingDigits{fails: &fails}))
	})
	for i := range 100 {
		rt.pipe(t, fmt.Sprint("k@", 10_000+i))
	}
	fails = true
	rows := rt.windows("k", 0)
	fails = false
	if _, err := rt.task.PrepareCommit(nil); !errors.Is(err, errors.ErrUnsupported) || len(rows) != 1 {
		t.Errorf("a read returned %q, and the commit %v", rows, err)
	}
}
