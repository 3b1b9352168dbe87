package streams

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/joins"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/window"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Join joins each record of left with each of right that has the same key and
// is close in time, as w says. A result has the later of the two times. Keys
// that were changed go through a repartition topic first; the topics of both
// sides need equally many partitions. Records with a null key or value are
// dropped.
//
// Both sides keep their records in a window store, for the length of the
// windows plus grace. A stream that is joined with itself keeps them once.
//
//	left          --(a,1)@1-------------------(a,2)@20-->
//	right         -----------(a,x)@5---------------------->
//	Join, 10 ms   -----------(a,1x)@5-------------------->
//
// Options: [Named], [Store] as the base of the names of the stores, [InMemory],
// [NoChangelog], [TopicConfig], [KeySerde], [ValueSerde] of left, [OtherSerde]
// of right. Store with the generated name of one of the stores, as an earlier
// version of the program had it, keeps that store and the others of its join.
func Join[K, L, R, O any](left *Stream[K, L], right *Stream[K, R], join func(key K, left L, right R) O, w JoinWindows, opts ...Option) *Stream[K, O] {
	return joinStreams(left, right, joiner[K, L, R, O]{both: join, nilFunc: join == nil}, w, opts)
}

// LeftJoin is [Join] with a result for left records without a match too: join gets
// nil for the right one. Such a result comes with the first record, of either side,
// by whose time the window and its grace are over; for a null key it comes at once.
//
//	left              --(a,1)@1-------------------(a,2)@20---->
//	right             -----------(a,x)@5----------------------->
//	LeftJoin, 10 ms   -----------(a,1x)@5------------------...  (a,2)@20 once time is 31
func LeftJoin[K, L, R, O any](left *Stream[K, L], right *Stream[K, R], join func(key K, left L, right *R) O, w JoinWindows, opts ...Option) *Stream[K, O] {
	return joinStreams(left, right, joiner[K, L, R, O]{
		nilFunc: join == nil,
		both:    func(k K, l L, r R) O { return join(k, l, &r) },
		left:    func(k K, l L) O { return join(k, l, nil) },
	}, w, opts)
}

// OuterJoin is [LeftJoin] for both sides.
//
//	left              --(a,1)@1-----------------------(c,1)@30---------->
//	right             -----------(a,x)@5---(b,y)@6---------------------->
//	OuterJoin, 10 ms  -----------(a,1x)@5-------------(b,y)@6------...  (c,1)@30 once time is 41
func OuterJoin[K, L, R, O any](left *Stream[K, L], right *Stream[K, R], join func(key K, left *L, right *R) O, w JoinWindows, opts ...Option) *Stream[K, O] {
	return joinStreams(left, right, joiner[K, L, R, O]{
		nilFunc: join == nil,
		both:    func(k K, l L, r R) O { return join(k, &l, &r) },
		left:    func(k K, l L) O { return join(k, &l, nil) },
		right:   func(k K, r R) O { return join(k, nil, &r) },
	}, w, opts)
}

// joiner is a function of the user, and which sides are outer.
type joiner[K, L, R, O any] struct {
	nilFunc bool
	both    func(K, L, R) O
	left    func(K, L) O // nil if the left side is not outer
	right   func(K, R) O // nil if the right side is not outer
}

// joined is a join of streams while it is added.
type joined[K, L, R, O any] struct {
	*build.Step
	joiner[K, L, R, O]

	windows JoinWindows
	l       *Stream[K, L]
	r       *Stream[K, R]
	self    bool
	op      *joins.Streams[K, L, R, O]
	merge   string
}

func joinStreams[K, L, R, O any](left *Stream[K, L], right *Stream[K, R], f joiner[K, L, R, O], w JoinWindows, opts []Option) *Stream[K, O] {
	if left.failed() || right.failed() {
		return broken[K, O]()
	}
	j := &joined[K, L, R, O]{joiner: f, windows: w, Step: left.b.Between("Join", left.out.Name, right.out.Name, collect(opts))}
	j.Check(j.Options.Only(build.Named | build.Store | build.InMemory | build.NoChangelog | build.TopicConfig | build.KeySerde | build.ValueSerde | build.OtherSerde))
	j.Need(left.b == right.b, "the streams belong to different builders")
	j.Need(!f.nilFunc, "the function is nil")
	j.Check(window.CheckJoin(w))
	same, ok := any(right).(*Stream[K, L])
	j.self = ok && f.left == nil && f.right == nil && same.out == left.out
	l, r := *left, *right
	j.l, j.r = &l, &r
	j.serdes()
	j.meet()
	if j.Bad {
		return broken[K, O]()
	}
	j.names()
	j.nodes()
	if j.Bad {
		return broken[K, O]()
	}
	out := &flow[K, O]{Name: j.merge}
	if j.self {
		j.buildSelf(out)
	} else {
		j.build(out)
	}
	return &Stream[K, O]{b: j.Builder, out: out, key: j.op.Key}
}

// serdes finds out how to write what the stores keep.
func (j *joined[K, L, R, O]) serdes() {
	var err error
	known := j.l.key
	if known == nil {
		known = j.r.key
	}
	j.l.key, err = build.PickSerde(j.Options.Key, known)
	j.Check(err)
	j.r.key = j.l.key
	j.l.value, err = build.PickSerde(j.Options.Value, j.l.value)
	j.Check(err)
	j.r.value, err = build.PickSerde(j.Options.Other, j.r.value)
	j.Check(err)
}

// meet brings records of one key into one task.
func (j *joined[K, L, R, O]) meet() {
	if j.Bad {
		return
	}
	rekeyed := j.r.rekeyed
	if j.l.rekeyed {
		j.l = reroute(j.Step, j.l, j.Suffixed("-left", j.l.out.Name))
	}
	switch {
	case rekeyed && j.self:
		j.Builder.Index += 3 // Kafka Streams counts the topic twice, and has it once
	case rekeyed:
		j.r = reroute(j.Step, j.r, j.Suffixed("-right", j.r.out.Name))
	}
}

// names gives the operators and stores their names.
func (j *joined[K, L, R, O]) names() {
	b := j.Builder
	this, other, shared := "JOINTHIS", "JOINOTHER", "-left-shared-join"
	thisSuffix, otherSuffix := "-this-join", "-other-join"
	if j.right != nil {
		this, thisSuffix, shared = "OUTERTHIS", "-outer-this-join", "-outer-shared-join"
	}
	if j.left != nil {
		other, otherSuffix = "OUTEROTHER", "-outer-other-join"
	}
	lw, rw := b.Generate("KSTREAM-WINDOWED"), b.Generate("KSTREAM-WINDOWED")
	lj, rj := b.Generate("KSTREAM-"+this), b.Generate("KSTREAM-"+other)
	j.merge = j.Suffixed("-merge", b.Generate("KSTREAM-MERGE"))
	if b.RequireNames {
		j.Need(j.Options.Has(build.Store), "%w: of the stores; give one with Store", build.ErrUnnamed)
	}
	left := joins.Side[K, L]{Window: j.Suffixed("-this-windowed", lw), Join: j.Suffixed(thisSuffix, lj), Store: lj, Value: j.l.value}
	right := joins.Side[K, R]{Window: j.Suffixed("-other-windowed", rw), Join: j.Suffixed(otherSuffix, rj), Store: rj, Value: j.r.value}
	waiting := "KSTREAM-OUTERSHARED" + lj[len("KSTREAM-"+this):]
	if j.Options.Has(build.Store) {
		left.Store, right.Store, waiting = j.Options.Store+thisSuffix, j.Options.Store+otherSuffix, j.Options.Store+shared
	}
	stores := [3]string{left.Store + "-store", right.Store + "-store", waiting + "-store"}
	j.FormerJoinStores(&stores, this, other)
	left.Store, right.Store = stores[0], stores[1]
	j.op = &joins.Streams[K, L, R, O]{
		Left: left, Right: right, Key: j.l.key, Both: j.both, LeftAlone: j.left, RightAlone: j.right,
	}
	j.op.Before, j.op.After, j.op.Grace = window.Reach(j.windows)
	j.op.Stay = window.Stay(j.windows)
	if j.left != nil && !window.IsEager(j.windows) {
		j.op.Waiting = stores[2]
	}
}

// side describes the store of the records of one side.
func (j *joined[K, L, R, O]) side(name string) graph.Store {
	s := j.Options.KeyValue(name)
	window.JoinStore(j.windows, &s)
	return s
}

// nodes adds the operators and stores to the graph.
func (j *joined[K, L, R, O]) nodes() {
	g, left, right := j.Builder.Graph, &j.op.Left, &j.op.Right
	if j.self {
		left.Join = j.merge
		j.AddNode(left.Window, j.l.out.Name)
		j.AddNode(j.merge, left.Window)
		j.Keep(j.side(left.Store), left.Window, j.merge)
		return
	}
	j.AddNode(left.Window, j.l.out.Name)
	j.AddNode(right.Window, j.r.out.Name)
	j.AddNode(left.Join, left.Window)
	j.AddNode(right.Join, right.Window)
	j.AddNode(j.merge, left.Join, right.Join)
	j.Keep(j.side(left.Store), left.Window, right.Join)
	j.Keep(j.side(right.Store), right.Window, left.Join)
	if j.op.Waiting != "" {
		waiting := j.Options.KeyValue(j.op.Waiting)
		waiting.Timestamped, waiting.Cached = false, false
		j.Keep(waiting, left.Join, right.Join)
	}
	if j.Bad {
		return
	}
	if j.left != nil {
		g.TakeNullKeys(left.Join)
	}
	if j.right != nil {
		g.TakeNullKeys(right.Join)
	}
	g.Copartition(j.At(), left.Window, right.Window)
}

// sides is what a join of streams is in a task.
type sides[K, L, R any] struct {
	left  op.Next[K, L]
	right op.Next[K, R]
}

func (j *joined[K, L, R, O]) build(out *flow[K, O]) {
	open := func(a *assembly) (sides[K, L, R], error) {
		return wiring.Once(a, j, func() (s sides[K, L, R], err error) {
			next, err := out.Build(a)
			if err == nil {
				s.left, s.right, err = j.op.Open(a.Env, next)
			}
			return s, err
		})
	}
	j.l.out.Then(func(a *assembly) (op.Next[K, L], error) {
		s, err := open(a)
		return s.left, err
	})
	j.r.out.Then(func(a *assembly) (op.Next[K, R], error) {
		s, err := open(a)
		return s.right, err
	})
}

func (j *joined[K, L, R, O]) buildSelf(out *flow[K, O]) {
	both, ok := any(j.both).(func(K, L, L) O)
	if !ok {
		panic(fmt.Sprintf("a stream of %T is joined with itself by %T", *new(L), j.both))
	}
	self := joins.Self[K, L, O]{
		Side: j.op.Left, Key: j.op.Key, Both: both, Before: j.op.Before, After: j.op.After,
		Stay: window.Stay(j.windows),
	}
	j.l.out.Then(func(a *assembly) (op.Next[K, L], error) {
		next, err := out.Build(a)
		if err != nil {
			return nil, err
		}
		return self.Open(a.Env, next)
	})
}
