package streams

import (
	"iter"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// FlatMapValues replaces each record with zero or more records that have the same key, timestamp and headers. Options:
// [Named].
//
//	in             --(a,"x y")--------(b,"z")-->
//	FlatMapValues  --(a,x)--(a,y)-----(b,z)---->   (words)
func FlatMapValues[K, V, V2 any](s *Stream[K, V], f func(key K, value V) iter.Seq[V2], opts ...Option) *Stream[K, V2] {
	return (*Stream[K, V2])((*stream)(s).flatMap(adapt.FlatValueMapper(f), nil, untyped.Unknown[V2](), opts))
}
