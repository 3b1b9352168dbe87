package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
)

// Filter keeps the records for which keep is true. Options: [Named].
//
//	in      --1--2--3--4-->
//	Filter  -----2-----4-->   (even)
func (s *Stream[K, V]) Filter(keep func(key K, value V) bool, opts ...Option) *Stream[K, V] {
	return (*Stream[K, V])((*stream)(s).filter(adapt.Predicate(keep), true, opts))
}

// FilterNot drops the records for which drop is true. Options: [Named].
//
//	in         --1--2--3--4-->
//	FilterNot  --1-----3----->   (even)
func (s *Stream[K, V]) FilterNot(drop func(key K, value V) bool, opts ...Option) *Stream[K, V] {
	return (*Stream[K, V])((*stream)(s).filter(adapt.Predicate(drop), false, opts))
}

// TryFilter is [Stream.Filter] for a function that can fail. An error goes to [Config.OnError], as a panic would.
//
//	in         --"1"--"2"--"x"----"4"-->
//	TryFilter  -------"2"--error--"4"-->   (even)
func (s *Stream[K, V]) TryFilter(keep func(key K, value V) (bool, error), opts ...Option) *Stream[K, V] {
	return (*Stream[K, V])((*stream)(s).tryFilter(adapt.TryPredicate(keep), opts))
}

func (s *stream) tryFilter(keep func(key, value op.Value) (bool, error), opts []Option) *stream {
	return s.add(spec{prefix: "KSTREAM-FILTER", opts: opts, nilFunc: keep == nil, selects: true}, func(e *op.Env, name string, next op.Next) op.Next {
		return op.TryFilter(e, name, keep, next)
	})
}

func (s *stream) filter(test op.Predicate, want bool, opts []Option) *stream {
	return s.add(spec{prefix: "KSTREAM-FILTER", opts: opts, nilFunc: test == nil, selects: true},
		func(e *op.Env, name string, next op.Next) op.Next {
			return op.Filter(e, name, test, want, next)
		})
}
