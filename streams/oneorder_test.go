package streams_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/wiring"
)

func TestOnlyOperatorsThatSeeOrderCostSortingAndCaches(t *testing.T) {
	t.Parallel()
	last := func(_, v string) string { return v }
	positive := func(_ string, n int64) bool { return n > 0 }
	regrouped := func(b *builder) *streams.Grouped[string, string] { return streams.GroupBy(from(b, "in"), last, str) }
	final := func(b *builder) *streams.Stream[string, int64] {
		counts := regrouped(b).WindowedBy(streams.Tumbling(time.Second)).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded()))
		return streams.ToStreamBy(counts, func(w streams.Windowed[string], _ int64) string { return w.Key })
	}
	for name, test := range map[string]struct {
		build          func(b *builder)
		sorted, cached bool
	}{
		"count":                {func(b *builder) { regrouped(b).Count().ToStream().To("out", str, i64) }, false, true},
		"combined":             {func(b *builder) { regrouped(b).Reduce(last, streams.Combine()) }, false, true},
		"filtered table":       {func(b *builder) { regrouped(b).Count().Filter(positive).ToStream() }, false, true},
		"filtered final count": {func(b *builder) { final(b).Filter(positive) }, false, true},
		"reduce":               {func(b *builder) { regrouped(b).Reduce(last) }, true, true},
		"count with a TTL":     {func(b *builder) { regrouped(b).Count(streams.TTL(time.Hour)) }, true, true},
		"count of sessions":    {func(b *builder) { regrouped(b).WindowedBySession(streams.Sessions(time.Second)).Count() }, true, true},
		"filtered updates":     {func(b *builder) { regrouped(b).Count().ToStream().Filter(positive) }, true, false},
		"latest rows": {func(b *builder) {
			rows := regrouped(b).Count().ToStream(streams.LatestRows()).Filter(positive)
			streams.SelectKey(rows, func(key string, _ int64) string { return key }).ToTable(store("copy")).ToStream().Filter(positive)
		}, false, true},
	} {
		b := streams.NewBuilder()
		test.build(b)
		x := (*wiring.Topology)(mustValue(b.Build())).Graph().Index()
		sorted, cached := false, true
		for _, n := range x.Nodes {
			sorted = sorted || n.Kind == graph.Sink && n.Order.Group > 0
			cached = cached && !slices.ContainsFunc(n.Stores, func(s string) bool { return !x.Stores[s].Cached })
		}
		if sorted != test.sorted || cached != test.cached {
			t.Errorf("%s: sorted is %t, and cached is %t", name, sorted, cached)
		}
	}
	b := streams.NewBuilder()
	regrouped(b).Count().ToStream(streams.LatestRows(), streams.EveryVersion())
	if _, err := b.Build(); !errors.Is(err, streams.ErrOption) {
		t.Errorf("both options: %v", err)
	}
}

func TestSourceThatWouldWaitForItselfGetsATopic(t *testing.T) {
	t.Parallel()
	last := func(_, v string) string { return v }
	for name, test := range map[string]struct {
		build  func(direct, moved *strs)
		topics int
	}{
		"count": {func(direct, moved *strs) { streams.GroupByKey(moved.Merge(direct)).Count() }, 2},
		"processor": {func(direct, moved *strs) {
			streams.ProcessFunc(moved.Merge(direct), func(streams.Context[string, string], streams.Record[string, string]) error { return nil })
		}, 2},
		"new key": {func(direct, moved *strs) { streams.GroupBy(moved.Merge(direct), last, str).Reduce(last) }, 2},
		"reduce":  {func(direct, moved *strs) { streams.GroupByKey(moved.Merge(direct)).Reduce(last) }, 2},
		"table":   {func(direct, moved *strs) { moved.Merge(direct).ToTable() }, 2},
		"join":    {func(direct, moved *strs) { streams.Join(direct, moved, list, streams.Within(time.Second)) }, 2},
		"cogroup": {func(direct, moved *strs) {
			streams.CogroupWith(streams.Cogroup(streams.GroupByKey(moved), countOne), streams.GroupByKey(direct), countOne).Aggregate(zero, digits{})
		}, 2},
	} {
		b := streams.NewBuilder()
		in := from(b, "in")
		test.build(in, streams.SelectKey(in, last).Repartition())
		g, topics := (*wiring.Topology)(mustValue(b.Build())).Graph(), 0
		for _, sub := range g.Subtopologies {
			topics += len(sub.Repartitions)
		}
		if topics != test.topics || len(g.Warnings) > 0 {
			t.Errorf("%s: %d repartition topics, and the warnings %v", name, topics, g.Warnings)
		}
	}
}

func TestPartialAggregatesPrecedeTheCloseOfTheirWindow(t *testing.T) {
	t.Parallel()
	rt := newTimedTask(t, func(b *builder) {
		counts := countOnClose(b, streams.Tumbling(ms(10)), streams.Combine())
		closed := streams.Map(counts.ToStream(), func(w streams.Windowed[string], n int64) (string, string) { return w.Key, string(rune('0' + n)) })
		streams.ProcessFunc(closed.Merge(from(b, "in")), func(ctx streams.Context[string, string], r streams.Record[string, string]) error {
			return ctx.Forward(r)
		}).To("out", str, str)
	})
	rt.pipe(t, "a@1 a@2 b@10 b@25")
	rt.commit(t)
	if want := []string{"a=v@1", "a=v@2", "a=2@2", "b=v@10", "b=1@10", "b=v@25"}; !slices.Equal(rt.out, want) {
		t.Errorf("got %v, want %v", rt.out, want)
	}
}
