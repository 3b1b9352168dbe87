package streams

import "github.com/weirstream/weir/streams/internal/op"

// Peek calls f for each record and forwards the record unchanged. f is called again if a record is reprocessed after a
// failure. Options: [Named].
//
//	in    --a--b--c-->
//	Peek  --a--b--c-->   (f sees a, b, c)
func (s *Stream[K, V]) Peek(f func(key K, value V), opts ...Option) *Stream[K, V] {
	return add(s, sameTypeSpec(s, "KSTREAM-PEEK", f == nil, opts),
		func(e *op.Env, name string, next op.Next[K, V]) op.Next[K, V] {
			return op.Peek(e, name, f, next)
		})
}

// ForEach calls f for each record. It is a terminal operation. Options: [Named].
//
//	in       --a--b--c-->
//	ForEach  (f sees a, b, c)
func (s *Stream[K, V]) ForEach(f func(key K, value V), opts ...Option) {
	add(s, sameTypeSpec(s, "KSTREAM-FOREACH", f == nil, opts),
		func(e *op.Env, name string, next op.Next[K, V]) op.Next[K, V] {
			return op.Peek(e, name, f, next)
		})
}
