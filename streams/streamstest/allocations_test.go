package streamstest_test

import (
	"cmp"
	"context"
	"iter"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type (
	// amount is too large for an interface to hold it without an allocation.
	amount  struct{ Group, Cents, Spare int64 }
	amounts = streams.Stream[int64, amount]
	ledger  = streams.Table[int64, amount]
)

func plus(a, b amount) amount                   { return amount{a.Group, a.Cents + b.Cents, 0} }
func minus(a, b amount) amount                  { return amount{a.Group, a.Cents - b.Cents, 0} }
func added(_ int64, a, b amount) amount         { return plus(a, b) }
func groupOf(_ int64, a amount) (int64, amount) { return a.Group, a }
func byCents(a, b amount) int                   { return cmp.Compare(a.Cents, b.Cents) }

func discard[K, V any](t *streams.Table[K, V]) { t.ToStream().ForEach(func(K, V) {}) }

// allocationCases has each operator that makes or keeps values. Each function gets two inputs.
func allocationCases() map[string]func(b *streams.Builder, s, other *amounts) {
	keys, values, windows := serde.Int64(), serde.JSON[amount](), streams.Hopping(20*time.Millisecond, 5*time.Millisecond)
	table := func(s *amounts, name string, opts ...streams.Option) *ledger {
		return s.ToTable(append(opts, streams.Store(name))...)
	}
	regrouped := func(s *amounts) *streams.GroupedTable[int64, amount] {
		return streams.GroupTableBy(table(s, "rows"), groupOf, keys, values)
	}
	return map[string]func(*streams.Builder, *amounts, *amounts){
		"map": func(_ *streams.Builder, s, _ *amounts) { streams.Map(s, groupOf).Repartition().To("out", keys, values) },
		"flat map": func(_ *streams.Builder, s, _ *amounts) {
			streams.FlatMapValues(s, func(_ int64, a amount) iter.Seq[amount] {
				return func(yield func(amount) bool) {
					if yield(a) {
						yield(a)
					}
				}
			}).To("out", keys, values, streams.PartitionBy(func(int64, amount, int32) int32 { return 0 }))
		},
		"reduce": func(_ *streams.Builder, s, _ *amounts) { discard(streams.GroupByKey(s).Reduce(plus)) },
		"combine": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.GroupByKey(s).Reduce(plus, streams.Combine()))
		},
		"closed windows": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.GroupByKey(s).WindowedBy(windows).EmitStrategy(streams.OnWindowClose).Reduce(plus))
		},
		"suppressed windows": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.GroupByKey(s).WindowedBy(windows).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded())))
		},
		"sliding windows": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.GroupByKey(s).WindowedBy(streams.Sliding(20 * time.Millisecond)).Reduce(plus))
		},
		"sessions": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.GroupByKey(s).WindowedBySession(streams.Sessions(10 * time.Millisecond)).Reduce(plus))
		},
		"regroup":          func(_ *streams.Builder, s, _ *amounts) { discard(regrouped(s).Reduce(plus, minus)) },
		"combined regroup": func(_ *streams.Builder, s, _ *amounts) { discard(regrouped(s).Reduce(plus, minus, streams.Combine())) },
		"top":              func(_ *streams.Builder, s, _ *amounts) { discard(streams.Top(streams.GroupByKey(s), 3, byCents)) },
		"top of a table":   func(_ *streams.Builder, s, _ *amounts) { discard(streams.TopTable(regrouped(s), 2, byCents)) },
		"distinct": func(_ *streams.Builder, s, _ *amounts) {
			discard(streams.CountDistinct(streams.GroupByKey(s), func(_ int64, a amount) int64 { return a.Cents }))
		},
		"stream join": func(_ *streams.Builder, s, other *amounts) {
			streams.Join(s, other, added, streams.Within(10*time.Millisecond)).To("out", keys, values)
		},
		"delayed join": func(_ *streams.Builder, s, other *amounts) {
			rows := table(other, "versions", streams.Versioned(time.Second))
			streams.JoinTable(s, rows, added, streams.Grace(5*time.Millisecond)).To("out", keys, values)
		},
		"self join of a table": func(_ *streams.Builder, s, _ *amounts) {
			rows := table(s, "rows")
			discard(streams.JoinTables(rows, rows, added))
		},
		"foreign key": func(_ *streams.Builder, s, other *amounts) {
			discard(streams.JoinForeign(table(s, "left"), table(other, "right"), func(_ int64, a amount) (int64, bool) { return a.Group, true }, added))
		},
		"timers": func(b *streams.Builder, s, _ *amounts) {
			timers := streams.NewTimers(b, "timers", streams.WatermarkTime, keys, values)
			streams.ProcessFunc(s, func(ctx streams.Context[int64, amount], r streams.Record[int64, amount]) error {
				t, err := timers.Open(ctx)
				return cmp.Or(err, t.Set(r.Key, r.Value, time.UnixMilli(r.Timestamp+1)))
			}, streams.OnTimer(timers, streams.Context[int64, amount].Forward)).To("out", keys, values)
		},
	}
}

// untypedAllocations returns the number of variables that package untyped has allocated so far.
func untypedAllocations() (n int64) {
	runtime.GC() // the profile lags by up to two collections
	runtime.GC()
	size, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, 2*size)
	size, _ = runtime.MemProfile(records, true)
	for _, r := range records[:size] {
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var f runtime.Frame
			if f, more = frames.Next(); strings.HasSuffix(f.Function, "/untyped.(*Type).New") {
				n += r.AllocObjects
			}
		}
	}
	return n
}

// TestValuesCostNoAllocation counts by the place of an allocation, because the driver and the stores allocate too. It is not parallel,
// since the profile is that of the process.
func TestValuesCostNoAllocation(t *testing.T) {
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	const warmup, records = 150, 100
	cases := allocationCases()
	cases["async"] = func(_ *streams.Builder, s, _ *amounts) {
		streams.MapValuesAsync(s, func(_ context.Context, _ int64, a amount) (amount, error) { return a, nil }).ForEach(func(int64, amount) {})
	}
	for name, add := range cases {
		b, keys, values := streams.NewBuilder(), serde.Int64(), serde.JSON[amount]()
		add(b, streams.From(b, "a", keys, values), streams.From(b, "b", keys, values))
		topology, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		d, err := streamstest.New(topology, streamstest.Partitions(1)) // each task warms up by itself
		if err != nil {
			t.Fatal(err)
		}
		inputs := []*streamstest.InputTopic[int64, amount]{streamstest.Input(d, "a", keys, values), streamstest.Input(d, "b", keys, values)}
		var before int64
		for i := range int64(warmup + records) {
			if i == warmup {
				runtime.MemProfileRate, before = 1, untypedAllocations()
			}
			if err := cmp.Or(inputs[i%2].Pipe(1000+i%7, amount{1000 + i%3, i * 31 % 17, 0}, 1000+i), d.AdvanceWallClock(time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		runtime.MemProfileRate = 0
		// A call outlives its record, and needs a copy of the key and a place for its result. Half of the records make one.
		if n, limit := untypedAllocations()-before, map[string]int64{"async": records}[name]; n > limit+records/20 || n < limit {
			t.Errorf("%s: %d allocations for %d records, want %d", name, n, records, limit)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
