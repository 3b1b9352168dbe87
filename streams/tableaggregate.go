package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// Count counts the rows of each group. Options: [Named], [Store], [Versioned],
// [NoCache], [InMemory], [NoChangelog], [TopicConfig], [ValueSerde] (of int64), [DeleteWhen], [Combine], and for windows those of
// [GroupTableByWindow]. A group without rows has the count 0, unless DeleteWhen deletes it.
//
//	rows of groups  --x:+a--x:+b--x:-a--y:+a-->
//	Count           --x:1---x:2---x:1---y:1--->
func (g *GroupedTable[K, V]) Count(opts ...Option) *Table[K, int64] {
	return aggregateTable(g, tableAggregateSpec[K, V, int64]{
		prefix: "KTABLE-AGGREGATE", value: serde.Int64(),
		sum: func(a, b int64) int64 { return a + b }, difference: func(a, b int64) int64 { return a - b },
		funcs: op.TableAggregator[K, V, int64]{
			Add:      func(_ K, _ V, old int64, _ bool) int64 { return old + 1 },
			Subtract: func(_ K, _ V, old int64) int64 { return old - 1 },
		},
	}, opts)
}

// Reduce combines the rows of each group. add is called when a row enters the group, and subtract when one leaves it. The
// first row is the initial aggregate. Options: those of [GroupedTable.Count].
//
//	rows of groups  --x:+5--x:+2--x:-5--y:+5-->
//	Reduce (sum)    --x:5---x:7---x:2---y:5--->
func (g *GroupedTable[K, V]) Reduce(add, subtract func(aggregate, value V) V, opts ...Option) *Table[K, V] {
	if g.failed() {
		return &Table[K, V]{}
	}
	return aggregateTable(g, tableAggregateSpec[K, V, V]{
		prefix: "KTABLE-REDUCE", nilFunc: add == nil || subtract == nil, value: g.value, sum: add, difference: subtract,
		funcs: op.TableAggregator[K, V, V]{
			Add: func(_ K, value V, old V, has bool) V {
				if !has {
					return value
				}
				return add(old, value)
			},
			Subtract: func(_ K, value V, old V) V { return subtract(old, value) },
		},
	}, opts)
}

// AggregateTable folds the rows of each group into a value of another type. initial returns the starting aggregate, add
// is called when a row enters the group, and subtract when one leaves it. Both may modify and return their aggregate
// argument. Options: those of [GroupedTable.Count], with [CombineWith] in place of [Combine].
//
//	rows of groups         --x:+a--x:+b----x:-a--y:+a-->
//	AggregateTable (list)  --x:[a]-x:[a b]-x:[b]-y:[a]->
func AggregateTable[K, V, A any](g *GroupedTable[K, V], initial func() A, add, subtract func(key K, value V, aggregate A) A, value serde.Serde[A], opts ...Option) *Table[K, A] {
	return aggregateTable(g, tableAggregateSpec[K, V, A]{
		prefix: "KTABLE-AGGREGATE", nilFunc: initial == nil || add == nil || subtract == nil, value: value,
		funcs: op.TableAggregator[K, V, A]{
			Add: func(key K, value V, old A, has bool) A {
				if !has {
					old = initial()
				}
				return add(key, value, old)
			},
			Subtract: subtract,
			Initial:  initial,
		},
	}, opts)
}

// tableAggregateSpec describes an aggregation of a grouped table.
type tableAggregateSpec[K, V, A any] struct {
	prefix  string
	nilFunc bool
	value   serde.Serde[A]
	funcs   op.TableAggregator[K, V, A]

	sum, difference func(a, b A) A // for Combine; nil if only the user knows how
}

// aggregateTable adds an aggregation downstream of g.
func aggregateTable[K, V, A any](g *GroupedTable[K, V], r tableAggregateSpec[K, V, A], opts []Option) *Table[K, A] {
	if g.failed() {
		return &Table[K, A]{}
	}
	x := g.begin(r.prefix, build.ForTable|build.DeleteWhen|build.Combine, opts)
	r.funcs.Gone = build.Gone[A](x.Step, x.store)
	x.Require(!r.nilFunc, "the function is nil")
	value, err := build.PickValue(g.b, x.Options.Value, r.value)
	x.Check(err)
	var own func(K, A, A) A
	if r.sum != nil {
		own = func(_ K, a, b A) A { return r.sum(a, b) }
	}
	switch merge := build.Merger(x.Step, own, closesWindows|build.Versioned); {
	case merge == nil:
		return aggregateSwaps(x, g, g.partitioned(x), value, func(*op.Env, op.State[K, A]) (op.Step[K, op.Swap[V], A], error) {
			return r.funcs.Step, nil
		})
	case own != nil:
		return combineSwaps(x, g, value, r.funcs.Sums(r.sum, r.difference))
	default:
		return combineSwaps(x, g, value, r.funcs.Differences(merge))
	}
}

// combineSwaps adds a combiner downstream of g, a repartition topic, and the aggregation of its results.
func combineSwaps[K, V, A any](
	x *tableAggregation, g *GroupedTable[K, V], value serde.Serde[A], f op.Aggregation[K, op.Swap[V], op.Swap[A], A],
) *Table[K, A] {
	out := &flow[K, op.Swap[A]]{Name: x.Name + "-combine"}
	if x.AddNode(out.Name, g.out.Name); x.Failed {
		return &Table[K, A]{}
	}
	g.b.Graph.SetRole(out.Name, graph.Regrouping)
	whole := op.State[K, A]{Operator: out.Name, Store: x.store.Name, Key: g.key, Value: value}
	wiring.Connect(g.out, out, func(a *assembly, next op.Next[K, op.Swap[A]]) (op.Next[K, op.Swap[V]], error) {
		return f.Combiner(a.Env, whole, op.Combining{Off: g.b.Graph.FeedsDropLate(x.Name)}, next), nil
	})
	in := sendSwaps(x, g, out, x.store.Name+build.CombinedSuffix, x.partialContent(), f.Partial(value))
	x.store.Content = "combined" // a new topic is filled with all rows, so a store cannot continue with the other one
	return aggregateSwaps(x, g, in, value, f.Merge)
}
