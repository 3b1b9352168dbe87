package streams

import (
	"iter"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// FlatMap replaces each record with zero or more records, which inherit its timestamp and headers. It marks the stream
// for repartitioning. Options: [Named].
//
//	in       --(a,xy)----------(b,z)-->
//	FlatMap  --(x,a)--(y,a)----(z,b)-->
func FlatMap[K, V, K2, V2 any](s *Stream[K, V], f func(key K, value V) iter.Seq2[K2, V2], opts ...Option) *Stream[K2, V2] {
	return (*Stream[K2, V2])((*stream)(s).flatMap(adapt.FlatMapper(f), untyped.Unknown[K2](), untyped.Unknown[V2](), opts))
}

// flatMap is like [stream.mapRecords].
func (s *stream) flatMap(f op.FlatMapper, key, value *untyped.Serde, opts []Option) *stream {
	sp := spec{prefix: "KSTREAM-FLATMAP", opts: opts, nilFunc: f == nil, key: key, value: value, mapped: true, selects: true}
	if key == nil {
		sp.prefix += "VALUES"
	}
	return s.add(sp, func(e *op.Env, name string, next op.Next) op.Next {
		return op.FlatMap(s.nulls(e), name, f, key == nil, next)
	})
}
