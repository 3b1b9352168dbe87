package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/custom"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// RowTransformer is a stateful value transformer for [TransformTableValues]. See [processor.RowTransformer] for its
// methods.
type RowTransformer[K, V, V2 any] = processor.RowTransformer[K, V, V2]

// TransformTableValues replaces each row's value using a [RowTransformer], which may read and write stores. supplier
// creates one per task. The transformer is also called for deletions, and again whenever a row or an old value is looked
// up, so it should be deterministic. Options: those of [Table.Filter] and any number of [StoreRef].
//
//	table                 --a:1--b:2--a gone-->
//	TransformTableValues  --a:?--b:?--a:?----->
func TransformTableValues[K, V, V2 any](t *Table[K, V], supplier func() RowTransformer[K, V, V2], opts ...Option) *Table[K, V2] {
	return (*Table[K, V2])((*table)(t).transform(adapt.Transformer(supplier), untyped.Unknown[V2](), opts))
}

func (t *table) transform(supplier func(*custom.Context) custom.Transformer, value *untyped.Serde, opts []Option) *table {
	return t.derive(derivedSpec{
		prefix: "KTABLE-TRANSFORMVALUES", opts: opts, allowed: build.StoreRef, nilFunc: supplier == nil, value: value,
		each: func(st *build.Step, a *assembly) op.RowFunc {
			r := custom.NewTransformer(a.Env, st.Name, st.Options.Refs, supplier)
			a.AddLifecycle(st.Name, r.Lifecycle)
			return r.Transform
		},
	})
}
