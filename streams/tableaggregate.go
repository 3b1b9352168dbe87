package streams

import (
	"cmp"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// Count counts the rows of each group. Options: [Named], [Store], [Versioned],
// [NoCache], [InMemory], [NoChangelog], [TopicConfig], [ValueSerde] (of int64), [DeleteWhen], [Combine], and for windows those of
// [GroupTableByWindow] or [GroupWithinWindows]. A group without rows has the count 0, unless DeleteWhen deletes it.
//
//	rows of groups  --x:+a--x:+b--x:-a--y:+a-->
//	Count           --x:1---x:2---x:1---y:1--->
func (g *GroupedTable[K, V]) Count(opts ...Option) *Table[K, int64] {
	return (*Table[K, int64])((*groupedTable)(g).count(opts))
}

// Reduce combines the rows of each group. add is called when a row enters the group, and subtract when one leaves it. The
// first row is the initial aggregate. Options: those of [GroupedTable.Count].
//
//	rows of groups  --x:+5--x:+2--x:-5--y:+5-->
//	Reduce (sum)    --x:5---x:7---x:2---y:5--->
func (g *GroupedTable[K, V]) Reduce(add, subtract func(aggregate, value V) V, opts ...Option) *Table[K, V] {
	return (*Table[K, V])((*groupedTable)(g).reduce(adapt.Func2(add), adapt.Func2(subtract), opts))
}

// AggregateTable folds the rows of each group into a value of another type. initial returns the starting aggregate, add
// is called when a row enters the group, and subtract when one leaves it. Both may modify and return their aggregate
// argument. Options: those of [GroupedTable.Count], with [CombineWith] in place of [Combine].
//
//	rows of groups         --x:+a--x:+b----x:-a--y:+a-->
//	AggregateTable (list)  --x:[a]-x:[a b]-x:[b]-y:[a]->
func AggregateTable[K, V, A any](g *GroupedTable[K, V], initial func() A, add, subtract func(key K, value V, aggregate A) A, value serde.Serde[A], opts ...Option) *Table[K, A] {
	return (*Table[K, A])((*groupedTable)(g).fold(
		adapt.Func0(initial), adapt.Func3(add), adapt.Func3(subtract), untyped.SerdeOrUnknown(value), opts))
}

func (g *groupedTable) count(opts []Option) *table {
	adding := func(n int64) op.Func3 {
		return func(a *op.Arena, _, _, old op.Value) op.Value { return op.Int64(a, untyped.Get[int64](old)+n) }
	}
	return g.aggregate(tableAggregateSpec{
		prefix: "KTABLE-AGGREGATE", value: untyped.SerdeOf(serde.Int64()), sum: aggregate.Sum, difference: aggregate.Difference,
		funcs: aggregate.TableAggregator{Add: adding(1), Subtract: adding(-1), Initial: func(*op.Arena) op.Value { return op.Value{} }},
	}, opts)
}

func (g *groupedTable) reduce(add, subtract op.Func2, opts []Option) *table {
	return g.aggregate(tableAggregateSpec{
		prefix: "KTABLE-REDUCE", nilFunc: add == nil || subtract == nil, sum: add, difference: subtract,
		funcs: aggregate.TableAggregator{
			Add:      func(a *op.Arena, _, value, old op.Value) op.Value { return add(a, old, value) },
			Subtract: func(a *op.Arena, _, value, old op.Value) op.Value { return subtract(a, old, value) },
		},
	}, opts)
}

func (g *groupedTable) fold(initial op.Func0, add, subtract op.Func3, value *untyped.Serde, opts []Option) *table {
	return g.aggregate(tableAggregateSpec{
		prefix: "KTABLE-AGGREGATE", nilFunc: initial == nil || add == nil || subtract == nil, value: value,
		funcs: aggregate.TableAggregator{Add: add, Subtract: subtract, Initial: initial},
	}, opts)
}

// tableAggregateSpec describes an aggregation of a grouped table.
type tableAggregateSpec struct {
	prefix  string
	nilFunc bool
	value   *untyped.Serde // nil for that of the rows
	funcs   aggregate.TableAggregator

	sum, difference op.Func2 // for Combine; nil if only the user knows how
}

// aggregate adds an aggregation downstream of g.
func (g *groupedTable) aggregate(r tableAggregateSpec, opts []Option) *table {
	if g.failed() {
		return &table{}
	}
	x := g.begin(r.prefix, build.ForTable|build.DeleteWhen|build.Combine, opts)
	t := g.addAggregation(x, r)
	if !t.failed() && !x.Options.Has(build.DeleteWhen) {
		g.b.Graph.SetKeepsEmpty(x.Name)
	}
	return t
}

func (g *groupedTable) addAggregation(x *tableAggregation, r tableAggregateSpec) *table {
	r.value = cmp.Or(r.value, g.value)
	r.funcs.Gone = build.Gone(x.Step, x.store, r.value.Type)
	x.Require(!r.nilFunc, "the function is nil")
	value, err := build.PickValue(g.b, x.Options.Value, r.value)
	x.Check(err)
	own := r.sum.IgnoringKey()
	switch merge := build.Merger(x.Step, g.key.Type, value.Type, own, closesWindows|build.Versioned); {
	case merge == nil:
		return aggregateSwaps(x, g, g.partitioned(x), value, r.funcs.Step)
	case own != nil:
		return combineSwaps(x, g, value, r.funcs.Sums(r.sum, r.difference))
	default:
		return combineSwaps(x, g, value, r.funcs.Differences(merge))
	}
}

// combineSwaps adds a combiner downstream of g, a repartition topic, and the aggregation of its results.
func combineSwaps(
	x *tableAggregation, g *groupedTable, value *untyped.Serde, f aggregate.Aggregation,
) *table {
	out := &flow{Name: x.Name + "-combine"}
	if x.AddNode(out.Name, g.out.Name); x.Failed {
		return &table{}
	}
	g.b.Graph.SetRole(out.Name, graph.Regrouping)
	g.b.Graph.SetCombines(out.Name)
	whole := op.State{Operator: out.Name, Store: x.store.Name, Key: g.key, Value: value}
	wiring.Connect(g.out, out, func(a *assembly, next op.Next) (op.Next, error) {
		return f.Combiner(a.Env, whole, aggregate.Combining{Off: g.b.Graph.NeedsEveryChange(x.Name)}, next), nil
	})
	in := sendSwaps(x, g, out, x.store.Name+build.CombinedSuffix, x.partialContent(), value.Type, f.Partial(value))
	x.store.Content = "combined" // a new topic is filled with all rows, so a store cannot continue with the other one
	return aggregateSwaps(x, g, in, value, f.Merge)
}
