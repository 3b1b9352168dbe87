package streams_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/streamstest"
)

// newTimedTask returns a task with a watermark, which emits what is due between records.
func newTimedTask(t *testing.T, build func(b *builder)) *restartableTask {
	t.Helper()
	rt := newRestartableTask(t, build)
	rt.timed = true
	rt.crash(t, true)
	return rt
}

// manyKeys returns records for pipe, whose keys and times are in different orders. The times are from 100 to 106.
func manyKeys(n int) string {
	var records strings.Builder
	for i := range n {
		fmt.Fprintf(&records, "k%05d@%d ", i*7919%n, 100+i*7/n)
	}
	return records.String()
}

// closeInSteps enqueues a record that closes all windows, commits after each step, and calls between after each commit. It returns
// the most results of one commit.
func (rt *restartableTask) closeInSteps(t *testing.T, between func(step int)) (most int) {
	t.Helper()
	m := processor.Message{Topic: "in", Offset: int64(len(rt.in)), Key: []byte("end"), Value: []byte("v"), Timestamp: 1_000_000_000}
	rt.in = append(rt.in, m)
	if err := rt.task.Enqueue(&m); err != nil {
		t.Fatal(err)
	}
	for step, more := 0, true; more; step++ {
		more = mustValue(rt.task.ProcessNext())
		before := len(rt.out)
		rt.commit(t)
		most = max(most, len(rt.out)-before)
		between(step)
	}
	return most
}

func countOnClose(b *builder, w streams.Windows, opts ...streams.Option) *streams.Table[streams.Windowed[string], int64] {
	return streams.GroupByKey(from(b, "in")).WindowedBy(w.Grace(0)).EmitStrategy(streams.OnWindowClose).Count(opts...)
}

func TestLargeWindowIsEmittedInOrderThroughCrashes(t *testing.T) {
	t.Parallel()
	const keys = 3*op.EmitChunk + 100
	onClose := func(w streams.Windows) func(*builder) {
		return func(b *builder) { showWindows(countOnClose(b, w), digits{}) }
	}
	for name, c := range map[string]struct {
		build   func(*builder)
		windows func(at int64) [][2]int64
	}{
		"tumbling": {onClose(streams.Tumbling(time.Second)), func(int64) [][2]int64 { return [][2]int64{{0, 1000}} }},
		"hopping":  {onClose(streams.Hopping(ms(100), ms(50))), func(int64) [][2]int64 { return [][2]int64{{50, 150}, {100, 200}} }},
		"days":     {onClose(streams.Days(time.UTC)), func(int64) [][2]int64 { return [][2]int64{{0, 86_400_000}} }},
		"sliding":  {onClose(streams.Sliding(ms(20))), func(at int64) [][2]int64 { return [][2]int64{{at - 20, at}} }},
		"sessions": {func(b *builder) {
			showWindows(streams.GroupByKey(from(b, "in")).WindowedBySession(streams.Sessions(ms(20))).EmitStrategy(streams.OnWindowClose).Count(), digits{})
		}, func(at int64) [][2]int64 { return [][2]int64{{at, at}} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			records := manyKeys(keys)
			for crashAt := -1; crashAt < 2; crashAt++ {
				rt := newTimedTask(t, c.build)
				rt.pipe(t, records)
				rt.commit(t)
				want := map[string]string{}
				for _, m := range rt.in {
					for _, w := range c.windows(m.Timestamp) {
						want[fmt.Sprintf("%09d %s", w[1], m.Key)] = fmt.Sprintf("%s[%d,%d)=1@%d", m.Key, w[0], w[1], m.Timestamp)
					}
				}
				most := rt.closeInSteps(t, func(step int) {
					if step == crashAt {
						mustValue(rt.task.ProcessNext()) // is lost
						rt.crash(t, step == 1)
					}
				})
				var ordered []string
				for _, place := range slices.Sorted(maps.Keys(want)) {
					ordered = append(ordered, want[place])
				}
				if !slices.Equal(ordered, rt.out) {
					t.Fatalf("crash after step %d: %d results, want %d: %.500s", crashAt, len(rt.out), len(ordered), cmp.Diff(ordered, rt.out))
				}
				if crashAt < 0 && most > 2*op.EmitChunk {
					t.Errorf("one commit has %d results", most)
				}
				if marks := fmt.Sprint(commit.Decode(rt.committed.Metadata).Marks); strings.Contains(marks, "p:") {
					t.Errorf("the marks are %s", marks)
				}
			}
		})
	}
}

func TestLargeWindowBeforeACacheTakesSeveralCommits(t *testing.T) {
	t.Parallel()
	const keys = 14 * op.EmitChunk
	rt := newTimedTask(t, func(b *builder) {
		same := func(_ streams.Windowed[string], n int64) int64 { return n }
		showWindows(streams.MapTableValues(countOnClose(b, streams.Tumbling(time.Second)), same, store("copy"), streams.ValueSerde(digits{})), digits{})
	})
	rt.pipe(t, manyKeys(keys))
	rt.commit(t)
	if most := rt.closeInSteps(t, func(int) {}); len(rt.out) != keys || most > 12*op.EmitChunk {
		t.Errorf("%d results, and %d in one commit", len(rt.out), most)
	}
}

func TestLargeClosedWindowsAreJoinedOnce(t *testing.T) {
	t.Parallel()
	const keys = 4 * op.EmitChunk
	for crashAt := -1; crashAt < 1; crashAt++ {
		rt := newTimedTask(t, func(b *builder) {
			in := from(b, "in")
			count := func(s *strs) *streams.Table[streams.Windowed[string], int64] {
				return streams.GroupByKey(s).WindowedBy(streams.Tumbling(time.Second)).EmitStrategy(streams.OnWindowClose).Count()
			}
			even := in.Filter(func(key, _ string) bool { return key[len(key)-1]%2 == 0 })
			showWindows(streams.JoinTables(count(in), count(even), func(_ streams.Windowed[string], l, r int64) int64 { return l + r }), digits{})
		})
		rt.pipe(t, manyKeys(keys))
		rt.commit(t)
		rt.closeInSteps(t, func(step int) {
			if step == crashAt {
				rt.crash(t, false)
			}
		})
		if distinct := len(slices.Compact(slices.Sorted(slices.Values(rt.out)))); len(rt.out) != keys/2 || distinct != keys/2 {
			t.Errorf("crash after step %d: %d results, of which %d are distinct, want %d", crashAt, len(rt.out), distinct, keys/2)
		}
	}
}

// A restart without the disk is also how the buffer of an earlier release continues, which was in memory and in its changelog.
func TestLargeSuppressionIsOnDisk(t *testing.T) {
	t.Parallel()
	const keys = 3000
	key := func(i int) string { return fmt.Sprintf("%04d%s", i*7919%keys, strings.Repeat("k", 2000)) }
	for _, wipe := range []bool{false, true} {
		rt := newTimedTask(t, func(b *builder) {
			held := from(b, "in").ToTable(store("rows"), streams.NoCache(), streams.InMemory()).Suppress(streams.UntilTimeLimit(time.Hour, streams.Unbounded()))
			outgoing := held.ToStream()
			to(outgoing, "out", str)
			streams.GroupByKey(outgoing).WindowedBy(streams.Tumbling(time.Second)).Count(streams.InMemory(), streams.NoChangelog(),
				streams.OnLate(func(late *strs) { to(late, "late", str) }))
		})
		var want []string
		for i := range 2 * keys { // a row keeps the place of its first change, and the first rows are changed last
			row := i
			if i >= keys {
				row = 2*keys - 1 - i
				want = append(want, fmt.Sprintf("%s=%d@%d", key(row), i, i*100))
			}
			rt.pipe(t, fmt.Sprintf("%s=%d@%d", key(row), i, i*100))
		}
		slices.Reverse(want)
		rt.commit(t)
		onDisk := 0
		for range rt.disk.Range(nil, nil, statestore.Ascending) {
			onDisk++
		}
		if onDisk < 2*keys || len(rt.out) > 0 {
			t.Fatalf("%d rows and index entries are on disk, and %d were emitted", onDisk, len(rt.out))
		}
		rt.closeInSteps(t, func(step int) {
			if step == 0 {
				rt.crash(t, wipe)
			}
		})
		if !slices.Equal(want, rt.out) {
			t.Errorf("wipe=%v: %d results, want %d in order", wipe, len(rt.out), len(want))
		}
	}
}

func TestDriverFinishesResultsThatACommitMakesDue(t *testing.T) {
	t.Parallel()
	const keys = 10 * op.EmitChunk
	b, results := streams.NewBuilder(), 0
	counts := countOnClose(b, streams.Tumbling(time.Second))
	streams.MapTableValues(counts, func(_ streams.Windowed[string], n int64) int64 { return n }, store("copy"), streams.ValueSerde(digits{})).
		Suppress(streams.UntilWindowCloses(streams.Unbounded())).ToStream().ForEach(func(streams.Windowed[string], int64) { results++ })
	d := mustValue(streamstest.New(mustValue(b.Build()), streamstest.Partitions(1)))
	var err error
	for i, in := 0, streamstest.Input(d, "in", str, str); i < keys && err == nil; i++ {
		err = in.Pipe(fmt.Sprint(i), "v", 1)
	}
	if err := errors.Join(err, d.Finish(), d.Close()); err != nil || results != keys {
		t.Errorf("%d of %d results: %v", results, keys, err)
	}
}
