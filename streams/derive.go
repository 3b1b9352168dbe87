package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
)

// derivedSpec describes an operator that computes each row of a table from one row of its parent table.
type derivedSpec[K, V, V2 any] struct {
	prefix        string
	opts          []Option
	allowed       build.Setting // options allowed in addition to Named and the store options
	nilFunc       bool
	value         serde.Serde[V2]
	skipRedundant bool // do not forward changes whose old and new values are both null
	each          func(st *build.Step, a *assembly) op.RowFunc[K, V, V2]
}

// derive adds the operator d downstream of t. The result is materialized only if the user names a store; otherwise
// lookups read the parent table and apply the operator.
func derive[K, V, V2 any](t *Table[K, V], d derivedSpec[K, V, V2]) *Table[K, V2] {
	if t.failed() {
		return &Table[K, V2]{}
	}
	st := t.b.Next(d.prefix, collect(d.opts), build.Named|build.ForTable|d.allowed)
	st.Require(!d.nilFunc, "the function is nil")
	state := optionalState(st, t.key, d.value, d.allowed)
	st.AddProcessor(t.out.Name)
	st.SetRole(graph.Derivation)
	st.Materialize(state.Store)
	st.UseRefs()
	if st.Failed {
		return &Table[K, V2]{}
	}
	t.b.Graph.KeepKeys(st.Name)
	if d.skipRedundant { // old values identify redundant tombstones; use them if that needs no extra store
		state.Old = t.view.sendOldValues(st, false)
	}
	out := &flow[K, op.Change[V2]]{Name: st.Name}
	each := func(a *assembly) op.RowFunc[K, V, V2] {
		f, _ := wiring.Once(a, state, func() (op.RowFunc[K, V, V2], error) { return d.each(st, a), nil })
		return f
	}
	wiring.Connect(t.out, out, func(a *assembly, next op.Next[K, op.Change[V2]]) (op.Next[K, op.Change[V]], error) {
		return op.Derive(a.Env, *state, each(a), d.skipRedundant && !t.view.versioned, next)
	})
	parent := t.childView(state.Key)
	through := view[K, V2]{
		materialize: t.view.materialize,
		versioned:   t.view.versioned,
		history:     t.view.history,
		joined:      t.view.joined,
		trackEdges:  parent.trackEdges,
		open: func(a *assembly) (op.Lookup[K, V2], error) {
			rows, err := parent.open(a)
			if err != nil {
				return nil, err
			}
			return op.DerivedLookup(rows, each(a)), nil
		},
		sendOldValues: func(reader *build.Step, force bool) bool {
			state.Old = t.view.sendOldValues(reader, force)
			return state.Old
		},
	}
	return (&Table[K, V2]{b: t.b, out: out, key: t.key, value: state.Value, view: storeViewOr(st, state, through)}).receiving()
}

// optionalState returns the state of a table that is materialized only if the user names a store. Without a store, the
// store options are rejected.
func optionalState[K, V any](st *build.Step, key serde.Serde[K], value serde.Serde[V], allowed build.Setting) *op.State[K, V] {
	if !st.Options.Has(build.Store) {
		st.Check(st.Options.CheckAllowed(build.Named | build.ValueSerde | allowed))
	}
	keys, err := build.PickSerde(nil, key)
	st.Check(err)
	values, err := build.PickValue(st.Builder, st.Options.Value, value)
	st.Check(err)
	return &op.State[K, V]{Operator: st.Name, Store: st.Options.Store, Key: keys, Value: values}
}

// storeViewOr returns the view of the store in state, or otherwise if the table is not materialized.
func storeViewOr[K, V any](st *build.Step, state *op.State[K, V], otherwise view[K, V]) view[K, V] {
	if state.Store == "" {
		return otherwise
	}
	build.RecordSerdes(st.Builder, state.Store, state.Key, state.Value)
	v := materializedView(state.Store, &state.Old, func(a *assembly) (op.Lookup[K, V], error) { return op.OpenRows(a.Env, *state) })
	v.versioned, v.history = st.Options.Has(build.Versioned), st.Options.History
	return v
}
