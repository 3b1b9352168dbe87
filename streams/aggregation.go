package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/serde"
)

// aggregateSpec describes an aggregation: how a record updates the aggregate, and how the aggregate is serialized.
type aggregateSpec[K, V, A any] struct {
	prefix  string         // prefix of the generated operator name and, with STATE-STORE, of the store name
	nilFunc bool           // the caller passed a nil function
	value   serde.Serde[A] // unless the option ValueSerde is set
	fold    op.Fold[K, V, A]

	ignoresValues bool // fold does not read the values of records
}

// storeKind holds what differs between plain, windowed and session aggregations: the store, its key serde, and the
// functions that open it. R is the type of the opened store.
type storeKind[K, KR, A, R any] struct {
	allowed build.Setting
	closes  build.WindowClose // zero unless the aggregation is windowed
	store   func(st *build.Step, name string) graph.Store
	key     func(serde.Serde[K]) serde.Serde[KR]
	rows    func(*op.Env, op.State[K, A], op.Next[KR, op.Change[A]]) (R, error)
	view    func(*op.Env, op.State[K, A]) (op.Lookup[KR, A], error)
}

// aggregate adds an aggregation downstream of g; newProcessor creates its processor. Names are generated in Kafka
// Streams' order: store, operator, repartition topic.
func aggregate[K, V, KR, A, R any](g *Grouped[K, V], f aggregateSpec[K, V, A], k storeKind[K, KR, A, R], newProcessor func(*op.Env, string, R, op.Fold[K, V, A]) op.Next[K, V], opts []Option) *Table[KR, A] {
	b, o := g.s.b, collect(opts)
	store, given := b.StoreName(f.prefix, o)
	st := b.Next(f.prefix, o, build.Named|build.ForState|build.DeleteWhen|k.allowed)
	st.Require(!f.nilFunc, "the function is nil")
	st.RequireStoreName(given)
	value, err := build.PickValue(b, o.Value, f.value)
	st.Check(err)
	desc := k.store(st, store)
	fold := f.fold.Deleting(build.Gone[A](st, desc))
	in := g.partitioned(st, store)
	if in.failed() || st.Failed {
		return &Table[KR, A]{}
	}
	st.AddProcessor(in.out.Name)
	st.AddStore(desc)
	st.Connect(store)
	if st.Failed {
		return &Table[KR, A]{}
	}
	out := &flow[KR, op.Change[A]]{Name: st.Name}
	state := &op.State[K, A]{Operator: st.Name, Store: store, Key: in.key, Value: value}
	late := newLateRecords(st, in, st.Name)
	st.CheckLate()
	then := in.out.Then
	if f.ignoresValues && late == nil {
		then = in.out.ThenIgnoringValues
	}
	then(func(a *assembly) (op.Next[K, V], error) {
		next, err := out.Build(a)
		if err != nil {
			return nil, err
		}
		rows, err := k.rows(a.Env, *state, next)
		if err != nil {
			return nil, err
		}
		return late.around(a, store, newProcessor(a.Env, st.Name, rows, fold))
	})
	return k.table(b, o, out, state)
}

// table returns the result table of an aggregation.
func (k storeKind[K, KR, A, R]) table(b *build.Builder, o *build.Options, out *flow[KR, op.Change[A]], state *op.State[K, A]) *Table[KR, A] {
	if k.closes.End != nil {
		b.WindowCloses[out.Name] = k.closes
		if k.closes.After != op.NoEnd {
			b.Graph.MarkTimed(out.Name)
		}
	}
	b.Graph.SetRows(out.Name, state.Store)
	build.RecordSerdes(b, state.Store, state.Key, state.Value)
	rows := materializedView(state.Store, &state.Old, func(a *assembly) (op.Lookup[KR, A], error) { return k.view(a.Env, *state) })
	rows.versioned, rows.history = o.Has(build.Versioned), o.History
	return (&Table[KR, A]{b: b, out: out, key: k.key(state.Key), value: state.Value, view: rows}).receiving()
}

// partitioned returns the stream of g partitioned by key. If that needs a repartition topic, the topic is named after
// the grouping, or after the store if the grouping has no name.
func (g *Grouped[K, V]) partitioned(st *build.Step, store string) *Stream[K, V] {
	switch {
	case !g.s.rekeyed:
		return g.s
	case g.name != "":
		return repartition(st, g.s, g.name)
	default:
		return repartition(st, g.s, store)
	}
}

// plainKind keeps a row for each key.
func plainKind[K, A any]() storeKind[K, K, A, *op.Rows[K, A]] {
	return storeKind[K, K, A, *op.Rows[K, A]]{
		allowed: build.Versioned | build.TTL,
		store:   func(st *build.Step, name string) graph.Store { return st.Options.KeyValue(name) },
		key:     func(key serde.Serde[K]) serde.Serde[K] { return key },
		rows:    op.OpenTable[K, A],
		view:    op.OpenRows[K, A],
	}
}

// plain aggregates all records of a key.
func plain[K, V, A any](g *Grouped[K, V], f aggregateSpec[K, V, A], opts []Option) *Table[K, A] {
	if g.failed() {
		return &Table[K, A]{}
	}
	newProcessor := func(e *op.Env, name string, rows *op.Rows[K, A], fold op.Fold[K, V, A]) op.Next[K, V] {
		return op.Aggregate(e, name, rows, fold)
	}
	return aggregate(g, f, plainKind[K, A](), newProcessor, opts)
}

// windowed aggregates the records of a key in each window.
func windowed[K, V, A any](t *TimeWindowed[K, V], f aggregateSpec[K, V, A], opts []Option) *Table[Windowed[K], A] {
	if t.failed() {
		return &Table[Windowed[K], A]{}
	}
	newProcessor := func(e *op.Env, name string, rows *op.WindowRows[K, A], fold op.Fold[K, V, A]) op.Next[K, V] {
		return foldWindows(t.w, e, name, rows, fold)
	}
	return aggregate(t.g, f, windowKind[K, A](t.w, t.emit), newProcessor, opts)
}
