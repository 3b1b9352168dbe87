package streams

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/joins"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// GlobalTable is a table that is fully replicated to every application instance (GlobalKTable in Kafka Streams).
type GlobalTable[K, V any] struct {
	b     *build.Builder
	store string      // empty after an error
	rows  *view[K, V] // a pointer, so that the type stays comparable
}

// GlobalTableFrom reads a topic as a global table. The table is loaded completely before the first task starts. After
// that it is updated in the background, independently of the tasks' stream time. The topic serves as its changelog.
// Options: [Named], [Store].
//
// If the key serde [serde.HasManyEncodings], each key is decoded as it arrives. A record whose key cannot be decoded is dropped.
//
//	topic            --(k,1)--(l,5)--(k,2)--(k,~)-->
//	GlobalTableFrom  --k:1----l:5----k:2----k gone-->
func GlobalTableFrom[K, V any](b *Builder, topic string, key serde.Serde[K], value serde.Serde[V], opts ...Option) *GlobalTable[K, V] {
	o := collect(opts)
	store := o.Store
	if !o.Has(build.Store) {
		store = b.inner.Generate(topic + "-STATE-STORE")
	}
	source := b.inner.Generate("KSTREAM-SOURCE")
	if o.Has(build.Named) {
		source = o.Name + "-source"
	}
	s := b.inner.Next("KTABLE-SOURCE", o, build.Named|build.Store)
	s.Require(key != nil && value != nil, "a serde is nil")
	s.Check(graph.CheckName(topic))
	s.Check(graph.CheckName(store))
	if s.Failed {
		return &GlobalTable[K, V]{}
	}
	table := graph.Global{Topic: topic, Store: store}
	if serde.HasManyEncodings(key) {
		table.Keys = &op.GlobalKeys[K]{Topic: topic, Serde: op.ForKeys(key)}
	}
	if err := b.inner.Graph.AddGlobal(source, s.Name, table); err != nil {
		s.Check(fmt.Errorf("%w: %w", build.ErrDuplicate, err))
		return &GlobalTable[K, V]{}
	}
	return &GlobalTable[K, V]{b: b.inner, store: store, rows: &view[K, V]{open: func(a *assembly) (op.Lookup[K, V], error) {
		return op.OpenGlobalRows(a.Env, store, topic, key, value)
	}}}
}

// GlobalTableFromChanges is [GlobalTableFrom] for a topic of change events, as in [TableFromChanges]. The table holds the latest
// event of each key, which is all that a compacted topic can restore. A lookup therefore fails if that event lacks columns. Events
// without a key, such as truncations, are dropped.
func GlobalTableFromChanges[K, V any, C RowChange[V]](
	b *Builder, topic string, key serde.Serde[K], changes serde.Serde[C], opts ...Option,
) *GlobalTable[K, V] {
	events := GlobalTableFrom(b, topic, key, changes, opts...)
	return &GlobalTable[K, V]{b: events.b, store: events.store, rows: &view[K, V]{open: func(a *assembly) (op.Lookup[K, V], error) {
		latest, err := events.rows.open(a)
		return func(key K, asOf int64) (v V, at int64, ok bool, err error) {
			change, at, ok, err := latest(key, asOf)
			if !ok {
				return v, 0, false, err
			}
			row, err := change.Apply(nil)
			if row == nil || err != nil {
				return v, 0, false, err
			}
			return *row, at, true, nil
		}, err
	}}}
}

func (g *GlobalTable[K, V]) failed() bool { return g == nil || g.store == "" }

// JoinGlobal joins each record with the current row of a global table. rowKey returns the key to look up, or false if
// there is none. A record without a matching row is dropped. The stream is not repartitioned, and partition counts need
// not match. Options: [Named].
//
//	s                        --(1,x)-----------(2,x)-->
//	g                        ---------(x,9)----------->
//	JoinGlobal by the value  ------------------(2,x9)->
func JoinGlobal[K, V, KG, VG, O any](s *Stream[K, V], g *GlobalTable[KG, VG], rowKey func(key K, value V) (KG, bool), join func(key K, value V, row VG) O, opts ...Option) *Stream[K, O] {
	return joinGlobal(s, g, rowKey, rowJoiner[K, V, VG, O]{nilFunc: join == nil, both: join}, opts)
}

// LeftJoinGlobal is like [JoinGlobal], but also emits records without a matching row, for which join receives nil.
//
//	s                            --(1,x)---------(2,x)-->
//	g                            ---------(x,9)--------->
//	LeftJoinGlobal by the value  --(1,x)---------(2,x9)->
func LeftJoinGlobal[K, V, KG, VG, O any](s *Stream[K, V], g *GlobalTable[KG, VG], rowKey func(key K, value V) (KG, bool), join func(key K, value V, row *VG) O, opts ...Option) *Stream[K, O] {
	return joinGlobal(s, g, rowKey, leftRows(join), opts)
}

func joinGlobal[K, V, KG, VG, O any](s *Stream[K, V], g *GlobalTable[KG, VG], rowKey func(K, V) (KG, bool), f rowJoiner[K, V, VG, O], opts []Option) *Stream[K, O] {
	if s.failed() || g.failed() {
		return failedStream[K, O]()
	}
	st := s.b.Next("KSTREAM-LEFTJOIN", collect(opts), build.Named)
	st.Require(s.b == g.b, "stream and table belong to different builders")
	st.Require(!f.nilFunc && rowKey != nil, "the function is nil")
	st.AddProcessor(s.out.Name)
	if st.Failed {
		return failedStream[K, O]()
	}
	if f.unmatched != nil {
		s.b.Graph.AcceptNullKeys(st.Name)
	}
	join := joins.Table[K, V, KG, VG, O]{
		Operator: st.Name, Both: f.both, Unmatched: f.unmatched,
		Key: func(r *processor.Record[K, V]) (KG, bool) { return rowKey(r.Key, r.Value) },
	}
	return addLookupJoin(s, join, *g.rows, s.rekeyed, func(_ *op.Env, next op.Next[K, V]) (op.Next[K, V], error) { return next, nil })
}
