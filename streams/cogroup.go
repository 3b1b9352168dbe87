package streams

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/aggregate"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Cogrouped is a set of grouped streams that are aggregated into one table (CogroupedKStream in Kafka Streams).
type Cogrouped[K, A any] cogrouped

// cogrouped is a [Cogrouped] without its types.
type cogrouped struct {
	b       *build.Builder // nil after an error
	key     *untyped.Serde // of the first member
	members []member
}

// member is one stream of a cogroup.
type member struct {
	g   *grouped
	add op.Func3
}

// Cogroup starts an aggregation of several streams into one row per key. add returns the aggregate updated with one
// record of g. Add the other streams with [CogroupWith].
//
//	one            --(a,x)--------(b,y)------------->
//	two            --------(a,1)---------(a,2)------>
//	Cogroup (list) --a:[x]-a:[x 1]-b:[y]-a:[x 1 2]-->
func Cogroup[K, V, A any](g *Grouped[K, V], add func(key K, value V, aggregate A) A) *Cogrouped[K, A] {
	return (*Cogrouped[K, A])((*grouped)(g).cogroup(adapt.Func3(add)))
}

func (g *grouped) cogroup(add op.Func3) *cogrouped {
	if g.failed() {
		return &cogrouped{}
	}
	return (&cogrouped{b: g.s.b, key: g.s.key}).with(g, add)
}

// CogroupWith adds a stream to a cogroup. It must have the same key type and may have any value type.
func CogroupWith[K, V, A any](c *Cogrouped[K, A], g *Grouped[K, V], add func(key K, value V, aggregate A) A) *Cogrouped[K, A] {
	return (*Cogrouped[K, A])((*cogrouped)(c).with((*grouped)(g), adapt.Func3(add)))
}

func (c *cogrouped) with(g *grouped, add op.Func3) *cogrouped {
	if c.failed() || g.failed() {
		build.MissingInput("CogroupWith", cmp.Or(c, &cogrouped{}).b, cmp.Or(g, &grouped{}).s.builder())
		return &cogrouped{}
	}
	if g.s.b != c.b && c.b.RecordError("CogroupWith "+g.s.out.Name, errors.New("the streams belong to different builders")) {
		return &cogrouped{}
	}
	if len(c.members) > 0 {
		g = alignGroup(g, c.key, len(c.members))
	}
	return &cogrouped{b: c.b, key: c.key, members: append(slices.Clip(c.members), member{g, add})}
}

func (c *cogrouped) failed() bool { return c == nil || c.b == nil }

// Aggregate folds the records of all streams into one value per key; initial returns the starting aggregate. Options:
// those of [Grouped.Count].
func (c *Cogrouped[K, A]) Aggregate(initial func() A, value serde.Serde[A], opts ...Option) *Table[K, A] {
	return (*Table[K, A])((*cogrouped)(c).aggregate(adapt.Func0(initial), untyped.SerdeOrUnknown(value), plainKind(), opts))
}

// CogroupedWindows is a cogroup with time windows.
type CogroupedWindows[K, A any] cogroupedWindows

// cogroupedWindows is a [CogroupedWindows] without its types.
type cogroupedWindows struct {
	c       *cogrouped
	windows timeWindowed // without a stream
}

// WindowedBy groups the records of the streams into windows by timestamp.
func (c *Cogrouped[K, A]) WindowedBy(w Windows) *CogroupedWindows[K, A] {
	return (*CogroupedWindows[K, A])((*cogrouped)(c).windowedBy(w, adapt.WindowedKeys[K]()))
}

func (c *cogrouped) windowedBy(w Windows, keys *op.WindowedKeys) *cogroupedWindows {
	if c.failed() || c.b.RecordError("WindowedBy of a cogroup", w.check()) {
		return &cogroupedWindows{}
	}
	return &cogroupedWindows{c, timeWindowed{w: w, keys: keys}}
}

// Aggregate is [Cogrouped.Aggregate] for each key and window. Options: those of
// [TimeWindowed.Count].
func (t *CogroupedWindows[K, A]) Aggregate(initial func() A, value serde.Serde[A], opts ...Option) *Table[Windowed[K], A] {
	return (*Table[Windowed[K], A])((*cogroupedWindows)(t).aggregate(adapt.Func0(initial), untyped.SerdeOrUnknown(value), opts))
}

func (t *cogroupedWindows) aggregate(initial op.Func0, value *untyped.Serde, opts []Option) *table {
	if t == nil || t.c.failed() {
		return &table{}
	}
	return t.c.aggregate(initial, value, t.windows.kind(), opts)
}

// CogroupedSessions is a cogroup with session windows.
type CogroupedSessions[K, A any] cogroupedSessions

// cogroupedSessions is a [CogroupedSessions] without its types.
type cogroupedSessions struct {
	c        *cogrouped
	sessions sessionWindowed // without a stream
}

// WindowedBySession groups the records of each key, across all streams, into sessions.
func (c *Cogrouped[K, A]) WindowedBySession(w SessionWindows) *CogroupedSessions[K, A] {
	return (*CogroupedSessions[K, A])((*cogrouped)(c).windowedBySession(w, adapt.WindowedKeys[K]()))
}

func (c *cogrouped) windowedBySession(w SessionWindows, keys *op.WindowedKeys) *cogroupedSessions {
	if c.failed() || c.b.RecordError("WindowedBySession of a cogroup", w.check()) {
		return &cogroupedSessions{}
	}
	return &cogroupedSessions{c, sessionWindowed{w: w, keys: keys}}
}

// Aggregate is [Cogrouped.Aggregate] for each key and session; see [AggregateSession] for merge. Options: those of
// [TimeWindowed.Count].
func (t *CogroupedSessions[K, A]) Aggregate(initial func() A, merge func(key K, a, b A) A, value serde.Serde[A], opts ...Option) *Table[Windowed[K], A] {
	return (*Table[Windowed[K], A])((*cogroupedSessions)(t).aggregate(adapt.Func0(initial), adapt.Func3(merge), untyped.SerdeOrUnknown(value), opts))
}

func (t *cogroupedSessions) aggregate(initial op.Func0, merge op.Func3, value *untyped.Serde, opts []Option) *table {
	if t == nil || t.c.failed() {
		return &table{}
	}
	if merge == nil {
		initial = nil
	}
	return t.c.aggregate(initial, value, t.sessions.kind(aggregate.MergeFromInitial(initial, merge)), opts)
}

// partitioned returns the streams of the members with the placement of the first. A member first gets its own, because other
// aggregations may share its repartition topic.
func (c *cogrouped) partitioned(st *build.Step, store string) (all []*stream) {
	for i, m := range c.members {
		name := store
		if taken, ok := c.b.Repartitions[store+"-repartition"].(shared); ok && taken.from != m.g.s.out {
			name = store + "-" + strconv.Itoa(i)
		}
		in := m.g.partitioned(st, name)
		if i > 0 && !st.Failed {
			in = in.partitionedBy(st, all[0].placement(), store+"-"+strconv.Itoa(i))
		}
		all = append(all, in)
	}
	return all
}

// aggregate adds an aggregation of several streams. Names are generated in Kafka Streams' order: store, repartition
// topics, one operator per stream, and the merge operator.
func (c *cogrouped) aggregate(initial op.Func0, value *untyped.Serde, k storeKind, opts []Option) *table {
	if c.failed() {
		return &table{}
	}
	b, o := c.b, collect(opts)
	store, given := b.StoreName("COGROUPKSTREAM-AGGREGATE", o)
	out := &flow{}
	state := &op.State{Store: store}
	names := make([]string, len(c.members)) // operator names, generated after all repartition topics
	var gone func(op.Value) bool
	st := &build.Step{Builder: b, Options: o, Name: "the cogroup"}
	st.Require(initial != nil, "the function is nil")
	st.RequireStoreName(given)
	var err error
	state.Value, err = build.PickValue(b, o.Value, value)
	st.Check(err)
	parents := make([]string, len(c.members))
	for i, in := range inOrder(st, store, c.partitioned(st, store)...) {
		m := c.members[i]
		if st.Require(m.add != nil, "the function is nil"); in.failed() {
			continue
		}
		if parents[i] = in.out.Name; i == 0 {
			state.Key = in.key
		}
		late := newLateRecords(st, in, store+"-"+strconv.Itoa(i))
		in.out.Then(out.Into(func(a *assembly, next op.Next) (op.Next, error) {
			rows, err := op.Once(a.Env, state, func() (aggregates, error) { return k.open(a.Env, *state, next) })
			if err != nil {
				return nil, err
			}
			return late.around(a, store, rows.fold(names[i], aggregate.Aggregator(initial, m.add).Deleting(gone)))
		}))
	}
	for i := range c.members {
		names[i] = b.CogroupNode("COGROUPKSTREAM-AGGREGATE", o, "-cogroup-agg-"+strconv.Itoa(i), st, parents[i])
	}
	merge := b.CogroupNode("COGROUPKSTREAM-MERGE", o, "-cogroup-merge", st, names...)
	st.Check(o.CheckAllowed(build.Named | build.ForState | build.DeleteWhen | k.allowed))
	st.CheckLate()
	desc := k.store(st, store)
	gone = build.Gone(st, desc, value.Type)
	st.AddStore(desc)
	for _, name := range names {
		if !st.Failed {
			st.Check(b.Graph.Connect(name, store))
		}
	}
	if st.Failed {
		return &table{}
	}
	b.Graph.Copartition(fmt.Sprintf("%s (%s)", merge, build.Caller()), names...)
	b.Graph.SeesOrder(merge)
	out.Name, state.Operator = merge, merge
	return k.table(b, o, out, state)
}
