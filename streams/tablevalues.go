package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// MapTableValues replaces the value of each row and keeps its key. Options: those
// of [Table.Filter].
//
//	table           --a:1-----b:2-----a gone-->
//	MapTableValues  --a:10----b:20----a gone-->   (times ten)
func MapTableValues[K, V, V2 any](t *Table[K, V], f func(key K, value V) V2, opts ...Option) *Table[K, V2] {
	return (*Table[K, V2])((*table)(t).MapTableValues(adapt.Func2(f), untyped.Unknown[V2](), opts))
}

// MapTableValues is exported for the same reason as [table.ToStream].
func (t *table) MapTableValues(f op.Func2, value *untyped.Serde, opts []Option) *table {
	return t.derive(derivedSpec{
		prefix: "KTABLE-MAPVALUES", opts: opts, nilFunc: f == nil, value: value,
		each: func(st *build.Step, a *assembly) op.RowFunc { return op.MapRows(a.Env, st.Name, f) },
	})
}
