package streams

import (
	"errors"
	"slices"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/joins"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// JoinTables is an inner join of two tables by primary key. A result has the later timestamp of its two rows. Both topics
// must have the same number of partitions. [Store] materializes the result so that it can be queried. Options: those of
// [Table.Filter].
//
//	left        --a:1-----------------a:2-----a gone-->
//	right       ---------a:x--b:y--------------------->
//	JoinTables  ---------a:1x---------a:2x----a gone-->
func JoinTables[K, L, R, VR any](left *Table[K, L], right *Table[K, R], f func(key K, left L, right R) VR, opts ...Option) *Table[K, VR] {
	return (*Table[K, VR])(joinTables((*table)(left), (*table)(right), joiner{adapt.Joiner(f), joins.Kind{}, untyped.Unknown[VR]()}, opts))
}

// LeftJoinTables is like [JoinTables], but has a result for every left row. f receives nil if no right row matches.
//
//	left            --a:1-----------------a:2-----a gone-->
//	right           ---------a:x--b:y---------------------->
//	LeftJoinTables  --a:1~---a:1x---------a:2x----a gone-->
func LeftJoinTables[K, L, R, VR any](left *Table[K, L], right *Table[K, R], f func(key K, left L, right *R) VR, opts ...Option) *Table[K, VR] {
	return (*Table[K, VR])(joinTables((*table)(left), (*table)(right), joiner{adapt.LeftJoiner(f), joins.Kind{Left: true}, untyped.Unknown[VR]()}, opts))
}

// OuterJoinTables is like [JoinTables], but has a result for every row of either table. f receives nil for the missing
// side, never for both.
//
//	left             --a:1-----------------a:2-----a gone-->
//	right            ---------a:x--b:y---------------------->
//	OuterJoinTables  --a:1~---a:1x-b:~y----a:2x----a:~x---->
func OuterJoinTables[K, L, R, VR any](left *Table[K, L], right *Table[K, R], f func(key K, left *L, right *R) VR, opts ...Option) *Table[K, VR] {
	return (*Table[K, VR])(joinTables((*table)(left), (*table)(right), joiner{adapt.OuterJoiner(f), joins.Kind{Left: true, Right: true}, untyped.Unknown[VR]()}, opts))
}

// joinTables adds a table-table join. Names are generated in Kafka Streams' order: merge, left side, right side.
func joinTables(left, right *table, f joiner, opts []Option) *table {
	o := collect(opts)
	left, right = alignTables(left, right, o)
	if left.failed() || right.failed() {
		build.MissingInput("JoinTables", left.builder(), right.builder())
		return &table{}
	}
	b := left.b
	st := b.Next("KTABLE-MERGE", o, build.Named|build.ForTable)
	this := &build.Step{Builder: b, Options: o, Name: b.Generate("KTABLE-JOINTHIS")}
	other := &build.Step{Builder: b, Options: o, Name: b.Generate("KTABLE-JOINOTHER")}
	if o.Has(build.Named) {
		this.Name, other.Name = o.Name+"-join-this", o.Name+"-join-other"
	}
	st.Require(f.call != nil, "the function is nil")
	if b != right.b {
		st.Check(errors.New("the tables belong to different builders"))
	}
	state := optionalState(st, left.key, f.result, 0)
	if !st.Failed {
		right = right.partitionedBy(st, left.placement())
		st.Failed = st.Failed || right.failed()
	}
	if !st.Failed {
		this.AddProcessor(left.out.Name)
		other.AddProcessor(right.out.Name)
		st.Failed = this.Failed || other.Failed
	}
	st.AddProcessor(this.Name, other.Name)
	if st.Failed {
		return &table{}
	}
	j := &tableJoin{kind: f.kind, f: f.call, state: state, this: this.Name, other: other.Name}
	j.requestOldValues(st, left, right)
	rightStores, leftStores := right.view.materialize(st), left.view.materialize(st)
	this.ConnectAll(rightStores)
	other.ConnectAll(leftStores)
	st.Materialize(state.Store)
	b.Graph.Copartition(st.Describe(), st.Name)
	if st.Failed || this.Failed || other.Failed {
		return &table{}
	}
	st.SetRole(graph.Derivation)
	this.SetRole(graph.Derivation)
	if other.SetRole(graph.Matching); f.kind.Right {
		other.SetRole(graph.Derivation)
	}
	out := j.wire(left, right)
	return (&table{b: b, out: out, key: left.key, value: state.Value, view: storeViewOr(st, state, j.view())}).receiving()
}

// tableJoin is a table-table join under construction.
type tableJoin struct {
	left        view
	right       view
	kind        joins.Kind
	f           op.Joiner
	state       *op.State
	this, other string // the nodes of the two sides
	shared      bool   // one record can change both sides
}

// requestOldValues finds out whether the sides share an input, and requests the old values that the join needs in any case.
func (j *tableJoin) requestOldValues(st *build.Step, left, right *table) {
	nodes := left.upstream().Nodes
	j.shared = slices.ContainsFunc(right.upstream().Nodes, func(n string) bool { return slices.Contains(nodes, n) })
	if j.kind.Left || j.shared || left.view.joined {
		left.view.sendOldValues(st, true)
	}
	if j.kind.Right || j.shared || right.view.joined {
		right.view.sendOldValues(st, true)
	}
}

// sendsOld reports whether the sides compute old results. Those of shared sides show which tombstones are redundant.
func (j *tableJoin) sendsOld() bool {
	return j.shared || j.state.Old && j.state.Store == ""
}

// results returns a task's results that wait for a change of one of the tables.
func (j *tableJoin) results(a *assembly) *op.DeferredChanges {
	results, _ := op.Once(a.Env, j, func() (*op.DeferredChanges, error) {
		state := *j.state
		state.Old = j.sendsOld()
		return joins.NewResults(a.Env, state), nil
	})
	return results
}

// openOutput returns where one side sends its results, given the operators downstream of the join.
func (j *tableJoin) openOutput(a *assembly, this, other op.Upstream, next op.Next) (op.Next, error) {
	results, err := op.Once(a.Env, &j.state, func() (*op.DeferredChanges, error) {
		both, err := a.Env.OpenBacklog(this, other)
		if err == nil {
			next, err = op.Table(a.Env, *j.state, next)
		}
		j.results(a).Connect(a.Env, both, next)
		return j.results(a), err
	})
	var awaited *op.Backlog
	if err == nil && !j.shared {
		awaited, err = a.Env.OpenBacklog(other)
	}
	return results.Input(awaited), err
}

// wire connects both sides to the node that merges their results, and sets their views.
func (j *tableJoin) wire(left, right *table) *flow {
	out := &flow{Name: j.state.Operator}
	wiring.Connect(left.out, out, func(a *assembly, next op.Next) (op.Next, error) {
		rows, err := j.right.open(a)
		if err == nil {
			next, err = j.openOutput(a, left.upstream(), right.upstream(), next)
		}
		return joins.Left(a.Env, joins.TableSide{Operator: j.this, Old: j.sendsOld(), Latest: j.left.versioned}, j.kind, rows, j.f, next), err
	})
	j.left = left.childView(j.state.Key)
	wiring.Connect(right.out, out, func(a *assembly, next op.Next) (op.Next, error) {
		rows, err := j.left.open(a)
		if err == nil {
			next, err = j.openOutput(a, right.upstream(), left.upstream(), next)
		}
		return joins.Right(a.Env, joins.TableSide{Operator: j.other, Old: j.sendsOld(), Latest: j.right.versioned}, j.kind, rows, j.f, next), err
	})
	if j.right = right.childView(j.state.Key); j.shared {
		j.trackEdges()
	}
	return out
}

func (j *tableJoin) trackEdges() {
	j.left.trackEdges()
	j.right.trackEdges()
}

// view returns the view of a join that is not materialized: each lookup reads both tables and joins the rows. It can
// send old values only if both sides do.
func (j *tableJoin) view() view {
	return view{
		joined:     true,
		trackEdges: j.trackEdges,
		materialize: func(reader *build.Step) []string {
			return append(j.left.materialize(reader), j.right.materialize(reader)...)
		},
		open: func(a *assembly) (op.Lookup, error) {
			left, err := j.left.open(a)
			if err != nil {
				return nil, err
			}
			right, err := j.right.open(a)
			if err != nil {
				return nil, err
			}
			return j.results(a).Lookup(joins.Joined(a.Env, j.kind, left, right, j.f)), nil
		},
		sendOldValues: func(reader *build.Step, _ bool) bool {
			j.state.Old = j.left.sendOldValues(reader, true) && j.right.sendOldValues(reader, true)
			return j.state.Old
		},
	}
}
