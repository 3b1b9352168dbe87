package streams_test

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
)

func TestOnlySourcesThatNoTaskCanMissAreLocal(t *testing.T) {
	t.Parallel()
	type test struct {
		define func(b *builder)
		local  []string
	}
	grouped := func(b *builder) *streams.Grouped[string, string] { return streams.GroupByKey(from(b, "left")) }
	table := func(b *builder, topic string) *streams.Table[string, string] {
		return streams.TableFrom(b, topic, str, str)
	}
	first, minute := func(_, a, _ string) string { return a }, streams.Tumbling(time.Minute)
	for name, c := range map[string]test{
		"count":   {func(b *builder) { grouped(b).Count() }, []string{"left"}},
		"windows": {func(b *builder) { grouped(b).WindowedBy(minute).Count() }, []string{"left"}},
		"lookup":  {func(b *builder) { streams.JoinTable(from(b, "left"), table(b, "right"), first) }, []string{"left"}},
		"final":   {func(b *builder) { grouped(b).WindowedBy(minute).EmitStrategy(streams.OnWindowClose).Count() }, nil},
		"suppressed": {func(b *builder) {
			grouped(b).WindowedBy(minute).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded()))
		}, nil},
		"sessions": {func(b *builder) { grouped(b).WindowedBySession(streams.Sessions(time.Minute)).Count() }, nil},
		"reduce":   {func(b *builder) { grouped(b).Reduce(func(a, _ string) string { return a }) }, nil},
		"tables":   {func(b *builder) { streams.JoinTables(table(b, "left"), table(b, "right"), first) }, nil},
		"streams":  {func(b *builder) { streams.Join(from(b, "left"), from(b, "right"), first, streams.Within(time.Minute)) }, nil},
		"count is looked up": {func(b *builder) {
			streams.JoinTable(from(b, "right"), grouped(b).Count(), func(_, v string, _ int64) string { return v })
		}, []string{"right"}},
	} {
		b := streams.NewBuilder()
		c.define(b)
		var local []string
		sub := &mustValue(b.Build()).Graph().Subtopologies[0]
		for _, n := range sub.Nodes {
			if slices.Contains(sub.KeyGroups()[0].Local, n.Name) {
				local = append(local, n.Topics...)
			}
		}
		if !slices.Equal(local, c.local) {
			t.Errorf("%s: got %v, want %v", name, local, c.local)
		}
	}
}

func TestKeysOfAProcessorAreNotCheckedBehindPartitionBy(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	byValue := from(b, "left").Repartition(streams.PartitionBy(func(_, value string, n int32) int32 { return int32(len(value)) % n }))
	streams.ProcessFunc(byValue, func(streams.Context[string, string], streams.Record[string, string]) error { return nil }, streams.NewStore(b, "own", str, str))
	if groups := mustValue(b.Build()).Graph().Subtopologies[1].KeyGroups(); len(groups) > 0 {
		t.Errorf("got %+v", groups)
	}
}

func TestStoresOfATransformerSayNothingAboutKeys(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	transformer := func() streams.RowTransformer[string, string, string] { return nil }
	streams.TransformTableValues(streams.TableFrom(b, "left", str, str), transformer, streams.NewStore(b, "own", str, str))
	for _, store := range mustValue(b.Build()).Graph().Subtopologies[0].KeyGroups()[0].Stores {
		if store.Name == "own" {
			t.Error("its keys count as those of the table")
		}
	}
}
