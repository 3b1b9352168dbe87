package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Repartition sends the stream through an internal topic, so that all records with the same key reach the same task.
// Records with a null key are dropped unless a downstream left or outer join needs them. Options: [Named], [Partitions],
// [PartitionBy], [KeySerde], [ValueSerde].
//
//	in           --(a,1)--(b,2)--(a,3)-->
//	topic        --(a,1)--(b,2)--(a,3)-->
//	Repartition  --(a,1)--(b,2)--(a,3)-->
func (s *Stream[K, V]) Repartition(opts ...Option) *Stream[K, V] {
	return (*Stream[K, V])((*stream)(s).Repartition(opts...))
}

// Repartition is exported for the same reason as [table.ToStream].
func (s *stream) Repartition(opts ...Option) *stream {
	if s.failed() {
		return failedStream()
	}
	o := collect(opts)
	st := &build.Step{Builder: s.b, Options: o, Name: o.Name}
	if o.Has(build.Named) {
		st.Check(graph.CheckName(o.Name))
	} else {
		st.Name = s.b.Generate("KSTREAM-REPARTITION")
	}
	st.Check(o.CheckAllowed(build.Named | build.Partitions | build.PartitionBy | build.KeySerde | build.ValueSerde))
	st.Require(!o.Has(build.Partitions) || o.Partitions > 0, "a topic needs at least one partition")
	return repartition(st, s.withSerdes(st), st.Name)
}

// shared is a repartition topic that other operators on the same stream use too.
type shared struct {
	from *flow
	out  *stream
}

// repartition adds a repartition topic downstream of s, or reuses the one with the same name.
func repartition(st *build.Step, s *stream, base string) *stream {
	return repartitionBy(st, s, base, nil, nil)
}

// repartitionBy is repartition with other bytes than those of the key to choose the partition: those that the serde to writes for the key,
// or else those from hashed. Both may be nil. See [op.Partitioner.Hashed].
func repartitionBy(st *build.Step, s *stream, base string, to *untyped.Serde, hashed func(*op.Env) func(op.Record) ([]byte, error)) *stream {
	b, r := s.b, s.b.RepartitionNames(base)
	if old, ok := b.Repartitions[r.Topic].(shared); ok && old.from == s.out {
		return old.out
	}
	partitioner := st.Partitioner(s.key.Type, s.value.Type)
	if st.AddRepartition(r, base, s.out.Name, s.value.Type.Reflect); st.Failed {
		return failedStream()
	}
	out := &flow{Name: r.Source}
	s.out.ThenNode(r.Filter, func(a *assembly) (op.Next, error) {
		topic := graph.RepartitionTopic(a.Env.ApplicationID(), r.Topic)
		by := partitioner
		if to != nil {
			by = &op.Partitioner{Hashed: op.HashedBy(a.Env, to, topic)}
		} else if hashed != nil {
			by = &op.Partitioner{Hashed: hashed(a.Env)}
		}
		value := s.value
		if out.IgnoresValues() { // values that are only counted lose nothing
			value = value.Unchecked()
		}
		write := op.EqualKeys(a.Env, s.key.Type, op.Sink(a.Env, r.Sink, topic, s.key, value, by))
		if s.forTable {
			write = s.nulls(a.Env).Resolve(write) // the serde may be unable to write a nil pointer
		} else {
			write = s.nulls(a.Env).Tag(write)
		}
		if s.keepsNullKeys || b.Graph.NeedsNullKeys(r.Filter) {
			return write, nil
		}
		return op.DropNullKeys(a.Env, r.Filter, write), nil
	})
	wiring.Feed(b.Sources[r.Topic], out, s.key, s.value)
	if to != nil || partitioner != nil {
		b.Sources[r.Topic].PlaceBy(to)
	}
	build.UseRepartitionSerdes(st, s.key, s.value, out)
	stream := &stream{b: b, out: out, key: s.key, value: s.value, mapped: s.mapped, rekeyed: hashed != nil}
	b.Repartitions[r.Topic] = shared{from: s.out, out: stream}
	return stream
}
