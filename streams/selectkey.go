package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// SelectKey gives each record a new key. It marks the stream for repartitioning, which the next aggregation or join
// performs. Options: [Named].
//
//	in         --(a,1)--(b,2)-->
//	SelectKey  --(1,1)--(2,2)-->   (the value)
func SelectKey[K, V, K2 any](s *Stream[K, V], f func(key K, value V) K2, opts ...Option) *Stream[K2, V] {
	return (*Stream[K2, V])((*stream)(s).selectKey(adapt.Func2(f), untyped.Unknown[K2](), opts))
}

func (s *stream) selectKey(f op.Func2, key *untyped.Serde, opts []Option) *stream {
	sp := spec{prefix: "KSTREAM-KEY-SELECT", opts: opts, nilFunc: f == nil, key: key}
	return s.add(sp, func(e *op.Env, name string, next op.Next) op.Next { return op.SelectKey(e, name, f, next) })
}
