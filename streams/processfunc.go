package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// ProcessFunc is [Process] for a processor that is one function. All tasks call f, concurrently, so it keeps its state in stores.
// It may call [StoreRef.Open] for each record: only the first call in a task opens the store. For punctuations, use a [Processor].
//
//	in           --a--b--c-->
//	ProcessFunc  --?--?--?-->
func ProcessFunc[K, V, K2, V2 any](s *Stream[K, V], f func(ctx Context[K2, V2], r Record[K, V]) error, opts ...Option) *Stream[K2, V2] {
	var supplier func() Processor[K, V, K2, V2]
	if f != nil {
		supplier = func() Processor[K, V, K2, V2] { return adapt.NewFuncProcessor(f) }
	}
	return (*Stream[K2, V2])((*stream)(s).process(adapt.Processor(supplier), untyped.Unknown[K2](), untyped.Unknown[V2](), opts))
}

// ProcessValuesFunc is [ProcessValues] for a processor that is one function. See [ProcessFunc].
//
//	in                 --(a,1)--(b,2)-->
//	ProcessValuesFunc  --(a,?)--(b,?)-->
func ProcessValuesFunc[K, V, V2 any](s *Stream[K, V], f func(ctx FixedContext[V2], r Record[K, V]) error, opts ...Option) *Stream[K, V2] {
	var supplier func() FixedProcessor[K, V, V2]
	if f != nil {
		supplier = func() FixedProcessor[K, V, V2] { return adapt.NewFuncProcessor(f) }
	}
	return (*Stream[K, V2])((*stream)(s).process(adapt.FixedProcessor(supplier), nil, untyped.Unknown[V2](), opts))
}
