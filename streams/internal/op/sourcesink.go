package op

import (
	"fmt"

	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// SourceFunc passes one polled message through the operators downstream of a source.
type SourceFunc func(*processor.Message) error

// Source deserializes each message and forwards it as a record.
func Source[K, V any](name string, key serde.Serde[K], value serde.Serde[V], next Next[K, V]) SourceFunc {
	return SourceOf(name, NewDecoder(key), NewDecoder(value), next)
}

// SourceOf is Source with decoders. If value is nil, records have the zero value, and still say whether theirs is null.
func SourceOf[K, V any](name string, key *Decoder[K], value *Decoder[V], next Next[K, V]) SourceFunc {
	var marks marker
	return func(m *processor.Message) error {
		r := processor.Record[K, V]{
			NullKey: m.Key == nil, NullValue: m.Value == nil, Timestamp: m.Timestamp, Headers: m.Headers,
		}
		if len(m.Headers) > 0 {
			r.Headers = marks.mark(m)
		}
		var err error
		if !r.NullKey {
			if r.Key, err = key.Decode(m, m.Key); err != nil {
				if !isKeyless(value, m) {
					return deserializeError(name, "key", m, err)
				}
				r.Key, r.NullKey = *new(K), true
			}
		}
		if !r.NullValue && value != nil {
			if r.Value, err = value.Decode(m, m.Value); err != nil {
				return deserializeError(name, "value", m, err)
			}
		}
		return next(r)
	}
}

// Keyless is a value that may concern no single row, such as the event of a dropped collection. MongoDB's connector gives such
// a record a key all the same, which is not of the type of the other keys.
type Keyless interface{ Keyless() bool }

// isKeyless reports whether the value of m says that its record has no key.
func isKeyless[V any](value *Decoder[V], m *processor.Message) bool {
	if _, ok := any(new(V)).(Keyless); !ok || value == nil || m.Value == nil {
		return false
	}
	v, err := value.Decode(m, m.Value)
	keyless, _ := any(&v).(Keyless)
	return err == nil && keyless.Keyless()
}

// CheckKeyless fails a record of a source if it has no key and check rejects its value.
func CheckKeyless[K, V any](source string, check func(V) error, next Next[K, V]) Next[K, V] {
	return func(r processor.Record[K, V]) error {
		if r.NullKey && !r.NullValue {
			if err := check(r.Value); err != nil {
				return Fail(source, processor.Deserialize, err)
			}
		}
		return next(r)
	}
}

func deserializeError(name, part string, m *processor.Message, err error) error {
	return Fail(name, processor.Deserialize,
		fmt.Errorf("%s of %s-%d at offset %d: %w", part, m.Topic, m.Partition, m.Offset, err))
}

// partitioned is a serde whose output is partitioned by only a part of its bytes. A windowed key, for example, goes to
// the same partition as the key without the window.
type partitioned interface {
	PartitionKey(encoded []byte) []byte
}

// Sink writes each record to a topic. It reuses its buffers, so only the serdes allocate.
func Sink[K, V any](e *Env, name, topic string, key serde.Serde[K], value serde.Serde[V]) Next[K, V] {
	return SinkAt(e, name, topic, key, value, nil)
}

// Partitioner selects the partition of a record. A negative result means that the key decides.
type Partitioner[K, V any] struct {
	FromValue func(V) int32           // reads the partition from the value; may be nil
	Choose    func(K, V, int32) int32 // chooses a partition, given the partition count; if nil, the key decides
	// Hashed returns the bytes that are hashed in place of the key, or nil for the key. It may be nil.
	Hashed func(processor.Record[K, V]) ([]byte, error)
}

// SinkAt is Sink with a partitioner. If at is nil, the key decides.
func SinkAt[K, V any](e *Env, name, topic string, key serde.Serde[K], value serde.Serde[V], at *Partitioner[K, V]) Next[K, V] {
	s := &sink[K, V]{
		e: e, name: name, topic: topic, key: Retrying(e, key), value: Retrying(e, value), partitioner: at,
		kbuf: make([]byte, 0, 64), vbuf: make([]byte, 0, 256),
	}
	s.plain, _ = key.(partitioned)
	return s.send
}

type sink[K, V any] struct {
	e           *Env
	name, topic string
	key         serde.Serde[K]
	value       serde.Serde[V]
	plain       partitioned        // nil if the whole key decides the partition
	partitioner *Partitioner[K, V] // nil if the key decides
	kbuf, vbuf  []byte
	marks       marker
}

func (s *sink[K, V]) send(r processor.Record[K, V]) (err error) {
	s.e.Enter(s.name)
	o := processor.Outgoing{
		Topic: s.topic, Partition: processor.AnyPartition, Timestamp: r.Timestamp, Headers: r.Headers,
	}
	if !r.NullKey {
		if s.kbuf, err = s.key.Append(s.kbuf[:0], s.topic, r.Key); err != nil {
			return serializeError(s.name, "key", s.topic, err)
		}
		o.Key = s.kbuf
		if s.plain != nil {
			o.PartitionKey = s.plain.PartitionKey(s.kbuf)
		}
	}
	if s.partitioner != nil {
		if err := s.partitioner.choose(&o, r); err != nil {
			return Fail(s.name, processor.Serialize, err)
		}
	}
	if !r.NullValue {
		if s.vbuf, err = s.value.Append(s.vbuf[:0], s.topic, r.Value); err != nil {
			return serializeError(s.name, "value", s.topic, err)
		}
		o.Value = s.vbuf
	}
	if len(o.Headers) > 0 {
		o.Headers = s.marks.unmark(o.Headers, o.Key, o.Value)
	}
	return Fail(s.name, processor.Process, s.e.Send(o))
}

func serializeError(name, part, topic string, err error) error {
	return Fail(name, processor.Serialize, fmt.Errorf("%s for %s: %w", part, topic, err))
}

// choose sets the partition of o, or what it is computed from.
func (p *Partitioner[K, V]) choose(o *processor.Outgoing, r processor.Record[K, V]) error {
	switch key, value := r.Key, r.Value; {
	case p.FromValue != nil:
		o.Partition = p.FromValue(value)
	case p.Choose != nil:
		o.Choose = func(partitions int32) int32 { return p.Choose(key, value, partitions) }
	case p.Hashed != nil:
		hashed, err := p.Hashed(r)
		if hashed != nil {
			o.PartitionKey = hashed
		}
		return err
	}
	return nil
}
