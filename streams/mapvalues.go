package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// MapValues replaces the value of each record and keeps its key. For a tombstone, f receives the zero value; if it returns the zero
// value, [Stream.To] and [Stream.ToTable] take that for a tombstone again. See also [MapNullable]. Options: [Named].
//
//	in         --(a,1)--(b,2)-->
//	MapValues  --(a,10)-(b,20)->   (times ten)
func MapValues[K, V, V2 any](s *Stream[K, V], f func(key K, value V) V2, opts ...Option) *Stream[K, V2] {
	return (*Stream[K, V2])((*stream)(s).mapRecords(adapt.ValueMapper(f), nil, untyped.Unknown[V2](), opts))
}

// TryMapValues is [MapValues] for a function that can fail. An error goes to [Config.OnError], as a panic would.
//
//	in            --(a,"1")--(b,"x")--(c,"3")-->
//	TryMapValues  --(a,1)----error----(c,3)---->
func TryMapValues[K, V, V2 any](s *Stream[K, V], f func(key K, value V) (V2, error), opts ...Option) *Stream[K, V2] {
	return (*Stream[K, V2])((*stream)(s).mapRecords(adapt.TryValueMapper(f), nil, untyped.Unknown[V2](), opts))
}
