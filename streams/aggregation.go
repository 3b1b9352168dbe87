package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// aggregateSpec describes an aggregation: how a record updates the aggregate, and how the aggregate is serialized.
type aggregateSpec[K, V, A any] struct {
	prefix  string         // prefix of the generated operator name and, with STATE-STORE, of the store name
	nilFunc bool           // the caller passed a nil function
	value   serde.Serde[A] // unless the option ValueSerde is set
	fold    op.Fold[K, V, A]
	merge   func(key K, a, b A) A // for Combine; nil if only the user knows how

	ignoresValues bool // fold does not read the values of records
	reduces       bool // the first value is the aggregate
}

// storeKind holds what differs between plain, windowed and session aggregations: the store, its key serde, and the
// functions that open it. R is the type of the opened store.
type storeKind[K, KR, A, R any] struct {
	allowed build.Setting
	windows *Windows          // nil without time windows
	closes  build.WindowClose // zero unless the aggregation is windowed
	store   func(st *build.Step, name string) graph.Store
	key     func(serde.Serde[K]) serde.Serde[KR]
	rows    func(*op.Env, op.State[K, A], op.Next[KR, op.Change[A]]) (R, error)
	view    func(*op.Env, op.State[K, A]) (op.Lookup[KR, A], error)
}

// aggregation is an aggregation of a stream or table that is being added.
type aggregation struct {
	*build.Step

	store         graph.Store
	groups        graph.Store // with many rows for each aggregate; without a name if there is none
	ignoresValues bool        // it does not read the values of records
	dropsNulls    bool        // also in windows, which otherwise aggregate them
}

// begin starts an aggregation of a stream. Names are generated in Kafka Streams' order: store, operator, repartition topic.
func (k storeKind[K, KR, A, R]) begin(b *build.Builder, prefix string, allowed build.Setting, opts []Option) *aggregation {
	o := collect(opts)
	store, given := b.StoreName(prefix, o)
	st := b.Next(prefix, o, allowed)
	st.RequireStoreName(given)
	return &aggregation{Step: st, store: k.store(st, store)}
}

// addNode adds the operator and its stores. key is the serde of the keys of its input.
func (x *aggregation) addNode(parent string, key any) {
	x.AddProcessor(parent)
	x.AddConnectedStore(x.store, x.Name)
	if x.groups.Name != "" {
		x.AddConnectedStore(x.groups, x.Name)
		x.Builder.Graph.SetKeys(x.groups.Name, graph.Keys{Layout: graph.GroupKeys, Key: graph.EncodingOf(key)})
	}
	if !x.Failed {
		x.Builder.Graph.SetRows(x.Name, x.store.Name)
	}
}

// aggregate adds an aggregation downstream of g; newProcessor creates its processor.
func aggregate[K, V, KR, A, R any](g *Grouped[K, V], f aggregateSpec[K, V, A], k storeKind[K, KR, A, R], newProcessor func(*op.Env, string, R, op.Fold[K, V, A]) op.Next[K, V], opts []Option) *Table[KR, A] {
	x := k.begin(g.s.b, f.prefix, build.Named|build.ForState|build.DeleteWhen|k.allowed, opts)
	x.Require(!f.nilFunc, "the function is nil")
	x.ignoresValues = f.ignoresValues
	value, err := build.PickValue(x.Builder, x.Options.Value, f.value)
	x.Check(err)
	if merge := build.Merger(x.Step, f.merge, needEachRecord); merge != nil {
		x.dropsNulls = f.reduces // a null value has no partial aggregate
		return aggregateCombined(x, g, k, value, op.Merging(f.fold, merge))
	}
	fold := f.fold.Deleting(build.Gone[A](x.Step, x.store))
	return connect(x, g.partitioned(x.Step, x.store.Name), k, value, func(e *op.Env, _ op.State[K, A], rows R) (op.Next[K, V], error) {
		return newProcessor(e, x.Name, rows, fold), nil
	})
}

// connect adds the node of an aggregation, and returns its table. open creates its processor.
func connect[K, V, KR, A, R any](
	x *aggregation, in *Stream[K, V], k storeKind[K, KR, A, R], value serde.Serde[A], open func(*op.Env, op.State[K, A], R) (op.Next[K, V], error),
) *Table[KR, A] {
	if in.failed() {
		return &Table[KR, A]{}
	}
	if x.addNode(in.out.Name, in.key); x.Failed {
		return &Table[KR, A]{}
	}
	out := &flow[KR, op.Change[A]]{Name: x.Name}
	state := &op.State[K, A]{Operator: x.Name, Store: x.store.Name, Key: in.key, Value: value}
	late := newLateRecords(x.Step, in, x.Name)
	x.CheckLate()
	read(x, in, late == nil, func(a *assembly) (op.Next[K, V], error) {
		next, err := out.Build(a)
		if err != nil {
			return nil, err
		}
		rows, err := k.rows(a.Env, *state, next)
		if err != nil {
			return nil, err
		}
		process, err := open(a.Env, *state, rows)
		if err != nil {
			return nil, op.Fail(x.Name, processor.Process, err)
		}
		return late.around(a, x.store.Name, process)
	})
	return k.table(x.Builder, x.Options, out, state)
}

// read connects the first operator of an aggregation to a stream. sole is set if that operator passes no records on.
func read[K, V any](x *aggregation, in *Stream[K, V], sole bool, open func(*assembly) (op.Next[K, V], error)) {
	switch {
	case x.dropsNulls:
		in.out.Then(func(a *assembly) (op.Next[K, V], error) {
			process, err := open(a)
			return in.nulls(a.Env).Resolve(op.DropNullValues(a.Env, x.Name, process)), err
		})
	case x.ignoresValues && sole:
		in.out.ThenIgnoringValues(open)
	default:
		in.out.Then(open)
	}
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
		allowed: build.Versioned | build.TTL | build.Combine,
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
		return op.Aggregate(e, name, rows, fold.Step())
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
