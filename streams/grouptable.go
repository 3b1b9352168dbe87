package streams

import (
	"fmt"
	"reflect"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// GroupedTable is a table that is regrouped for aggregation (KGroupedTable in Kafka Streams). Aggregations of a named
// grouping share one repartition topic.
type GroupedTable[K, V any] struct {
	b             *build.Builder
	out           *flow[K, op.Swap[V]] // nil after an error
	key           serde.Serde[K]
	value         serde.Serde[V]
	name          string               // base name of the repartition topic; empty means the store name
	repartitioned *flow[K, op.Swap[V]] // output of the named repartition topic, once it has been added
}

func (g *GroupedTable[K, V]) failed() bool { return g == nil || g.out == nil }

// GroupTableBy maps each row of a table to a new key and value and groups by the new key. Updates pass through a
// repartition topic as a subtraction from the old group and an addition to the new one, in a single record if the group
// is unchanged (KIP-904). t is materialized. Options: [Named].
//
//	table         --a:x------b:x------a:y------------->
//	GroupTableBy  --x:+(a)---x:+(b)---x:-(a)--y:+(a)-->   (value, key)
func GroupTableBy[K, V, K2, V2 any](t *Table[K, V], f func(key K, value V) (K2, V2), key serde.Serde[K2], value serde.Serde[V2], opts ...Option) *GroupedTable[K2, V2] {
	if t.failed() {
		return &GroupedTable[K2, V2]{}
	}
	st := t.b.Next("KTABLE-SELECT", collect(opts), build.Named)
	st.Require(f != nil, "the function is nil")
	st.Require(key != nil && value != nil, "a serde is nil")
	st.AddProcessor(t.out.Name)
	st.SetRole(graph.Regrouping)
	if !st.Failed {
		t.view.sendOldValues(st, true)
	}
	if st.Failed {
		return &GroupedTable[K2, V2]{}
	}
	out := &flow[K2, op.Swap[V2]]{Name: st.Name}
	wiring.Connect(t.out, out, func(a *assembly, next op.Next[K2, op.Swap[V2]]) (op.Next[K, op.Change[V]], error) {
		return op.Regroup(a.Env, st.Name, f, op.Retrying(a.Env, key), t.view.versioned, next), nil
	})
	return &GroupedTable[K2, V2]{b: t.b, out: out, key: key, value: value, name: st.Options.Name}
}

// tableAggregateSpec describes an aggregation of a grouped table.
type tableAggregateSpec[K, V, A any] struct {
	prefix  string
	nilFunc bool
	value   serde.Serde[A]
	funcs   op.TableAggregator[K, V, A]
}

// aggregateTable adds an aggregation downstream of g. Names are generated in Kafka Streams' order: store, sink, source,
// operator.
func aggregateTable[K, V, A any](g *GroupedTable[K, V], r tableAggregateSpec[K, V, A], opts []Option) *Table[K, A] {
	if g.failed() {
		return &Table[K, A]{}
	}
	b, o := g.b, collect(opts)
	store, given := o.Store, o.Has(build.Store)
	if !given {
		store = b.Generate("KTABLE-AGGREGATE-STATE-STORE") // Reduce uses this prefix too
	}
	sink, src := b.Generate("KSTREAM-SINK"), b.Generate("KSTREAM-SOURCE")
	st := b.Next(r.prefix, o, build.Named|build.ForTable|build.DeleteWhen)
	r.funcs.Gone = build.Gone[A](st, o.KeyValue(store))
	if o.Has(build.Named) {
		sink, src = o.Name+"-sink", o.Name+"-source"
	}
	st.Require(!r.nilFunc, "the function is nil")
	if b.RequireNames && !given {
		st.Check(fmt.Errorf("%w: the store needs a name; set one with Store", build.ErrUnnamed))
	}
	value, err := build.PickValue(b, o.Value, r.value)
	st.Check(err)
	in := g.repartitioned
	if in == nil {
		in = g.repartition(st, sink, src, store, given)
	}
	if st.Failed {
		return &Table[K, A]{}
	}
	st.AddProcessor(in.Name)
	st.Materialize(store)
	if st.Failed {
		return &Table[K, A]{}
	}
	out := &flow[K, op.Change[A]]{Name: st.Name}
	state := &op.State[K, A]{Operator: st.Name, Store: store, Key: g.key, Value: value}
	wiring.Connect(in, out, func(a *assembly, next op.Next[K, op.Change[A]]) (op.Next[K, op.Swap[V]], error) {
		return op.AggregateSwaps(a.Env, *state, r.funcs, next)
	})
	return (&Table[K, A]{b: b, out: out, key: g.key, value: value, view: storeViewOr(st, state, view[K, A]{})}).receiving()
}

// repartition adds the repartition topic of the grouping. It is named after the store if the grouping has no name.
func (g *GroupedTable[K, V]) repartition(st *build.Step, sink, src, store string, given bool) *flow[K, op.Swap[V]] {
	topic := store + "-repartition"
	if g.name != "" {
		topic = g.name + "-repartition"
	}
	if st.Builder.RequireNames && !given && g.name == "" {
		st.Check(fmt.Errorf("%w: the repartition topic needs a name; set one with Named", build.ErrUnnamed))
	}
	in := build.Through(st, g.out, build.Hop[K, op.Swap[V]]{
		Row:   reflect.TypeFor[V](),
		Topic: topic, Sink: sink, Source: src, Parents: []string{g.out.Name}, Key: g.key, Value: op.SwapSerde(g.value),
	})
	if g.name != "" {
		g.repartitioned = in
	}
	return in
}
