package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// To writes the stream to a topic, which must exist unless [Config.CreateOutputs] is set. Null keys and values are written as
// null. So is a value that is a nil pointer or a nil interface, or the zero value that a mapping function returned for a tombstone.
// Records are partitioned by key as in the Java client; a windowed key is partitioned by its inner key. Options: [Named],
// [PartitionBy].
//
//	in     --a--b--c-->
//	topic  --a--b--c-->
func (s *Stream[K, V]) To(topic string, key serde.Serde[K], value serde.Serde[V], opts ...Option) {
	(*stream)(s).to(topic, untyped.SerdeOf(key), untyped.SerdeOf(value), opts)
}

func (s *stream) to(topic string, key, value *untyped.Serde, opts []Option) {
	if s.failed() {
		return
	}
	st := s.b.Next("KSTREAM-SINK", collect(opts), build.Named|build.PartitionBy)
	st.Require(key != nil && value != nil, "a serde is nil")
	st.Check(graph.CheckName(topic))
	partitioner := st.Partitioner(s.key.Type, s.value.Type)
	if !st.Failed {
		st.Check(s.b.Graph.AddSink(st.Name, topic, s.out.Name))
	}
	if st.Failed {
		return
	}
	if s.b.NoteRegistry(key, value); s.rekeyed {
		s.b.Graph.SetRekeyed(st.Name)
	}
	s.out.ThenNode(st.Name, func(a *assembly) (op.Next, error) {
		return s.nulls(a.Env).Resolve(op.Sink(a.Env, st.Name, topic, key, value, partitioner)), nil
	})
}
