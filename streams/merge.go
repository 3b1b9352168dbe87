package streams

import (
	"errors"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
)

// Merge combines two streams of the same type. Records of one input keep their order; within a task, records of the two
// inputs are interleaved by timestamp. Merging a stream with itself emits each record twice. The result uses the serdes
// of s. Options: [Named].
//
//	s      --a-----b----->
//	other  -----1-----2-->
//	Merge  --a--1--b--2-->
func (s *Stream[K, V]) Merge(other *Stream[K, V], opts ...Option) *Stream[K, V] {
	return (*Stream[K, V])((*stream)(s).merge((*stream)(other), opts))
}

func (s *stream) merge(other *stream, opts []Option) *stream {
	if s.failed() || other.failed() {
		build.MissingInput("Merge", s.builder(), other.builder())
		return failedStream()
	}
	st := s.b.Next("KSTREAM-MERGE", collect(opts), build.Named)
	if s.b != other.b {
		st.Check(errors.New("the streams belong to different builders"))
	}
	st.AddProcessor(s.out.Name, other.out.Name)
	st.SetRole(graph.Stateless)
	if st.Failed {
		return failedStream()
	}
	out := &flow{Name: st.Name}
	mapped := s.mapped || other.mapped
	for _, in := range []*stream{s, other} {
		in.out.ThenNode(st.Name, out.Into(func(a *assembly, next op.Next) (op.Next, error) {
			if mapped {
				next = in.nulls(a.Env).Merge(next)
			}
			return next, nil
		}))
	}
	rekeyed := s.rekeyed || other.rekeyed || build.NeedsAligning(other.key, s.key)
	return &stream{b: s.b, out: out, key: s.key, value: s.value, rekeyed: rekeyed, mapped: mapped}
}
