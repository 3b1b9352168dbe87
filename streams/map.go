package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Map replaces the key and value of each record. It marks the stream for repartitioning, which the next aggregation or
// join performs. Options: [Named].
//
//	in   --(a,1)--(b,2)-->
//	Map  --(1,a)--(2,b)-->
func Map[K, V, K2, V2 any](s *Stream[K, V], f func(key K, value V) (K2, V2), opts ...Option) *Stream[K2, V2] {
	return (*Stream[K2, V2])((*stream)(s).mapRecords(adapt.Mapper(f), untyped.Unknown[K2](), untyped.Unknown[V2](), opts))
}

// TryMap is [Map] for a function that can fail. An error goes to [Config.OnError], as a panic would.
//
//	in      --(a,"1")--(b,"x")--(c,"3")-->
//	TryMap  --(1,a)----error----(3,c)---->
func TryMap[K, V, K2, V2 any](s *Stream[K, V], f func(key K, value V) (K2, V2, error), opts ...Option) *Stream[K2, V2] {
	return (*Stream[K2, V2])((*stream)(s).mapRecords(adapt.TryMapper(f), untyped.Unknown[K2](), untyped.Unknown[V2](), opts))
}

// mapRecords adds an operator that replaces values, and keys unless key is nil.
func (s *stream) mapRecords(f op.Mapper, key, value *untyped.Serde, opts []Option) *stream {
	sp := spec{prefix: "KSTREAM-MAP", opts: opts, nilFunc: f == nil, key: key, value: value, mapped: true}
	if key == nil {
		sp.prefix += "VALUES"
	}
	return s.add(sp, func(e *op.Env, name string, next op.Next) op.Next {
		return op.Map(s.nulls(e), name, f, key == nil, next)
	})
}
