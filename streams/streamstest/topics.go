package streamstest

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// InputTopic writes typed records to a topic that the topology reads.
type InputTopic[K, V any] struct {
	d     *Driver
	topic string
	key   serde.Serde[K]
	value serde.Serde[V]
}

// Input returns a writer of a topic.
func Input[K, V any](d *Driver, topic string, key serde.Serde[K], value serde.Serde[V]) *InputTopic[K, V] {
	return &InputTopic[K, V]{d: d, topic: topic, key: key, value: value}
}

// Pipe writes and processes one record. timestamp is in milliseconds.
func (in *InputTopic[K, V]) Pipe(key K, value V, timestamp int64) error {
	return in.PipeRecord(processor.Record[K, V]{Key: key, Value: value, Timestamp: timestamp})
}

// PipeRecord writes and processes one record, whose key or value may be null.
func (in *InputTopic[K, V]) PipeRecord(r processor.Record[K, V]) error {
	m := processor.Message{Topic: in.topic, Timestamp: r.Timestamp, Headers: r.Headers}
	var err error
	if !r.NullKey {
		if m.Key, err = in.key.Append([]byte{}, in.topic, r.Key); err != nil {
			return fmt.Errorf("key for %s: %w", in.topic, err)
		}
	}
	if !r.NullValue {
		if m.Value, err = in.value.Append([]byte{}, in.topic, r.Value); err != nil {
			return fmt.Errorf("value for %s: %w", in.topic, err)
		}
	}
	return in.d.PipeMessage(m)
}

// OutputTopic reads typed records from a topic that the topology writes.
type OutputTopic[K, V any] struct {
	d     *Driver
	topic string
	read  op.SourceFunc
	got   []processor.Record[K, V]
}

// Output returns a reader of a topic.
func Output[K, V any](d *Driver, topic string, key serde.Serde[K], value serde.Serde[V]) *OutputTopic[K, V] {
	out := &OutputTopic[K, V]{d: d, topic: topic}
	values := new(untyped.Arena)
	out.read = op.Source(topic, op.NewDecoder(values, untyped.SerdeOf(key)), op.NewDecoder(values, untyped.SerdeOf(value)), func(r op.Record) error {
		out.got = append(out.got, adapt.Record[K, V](&r))
		values.Release(0)
		return nil
	})
	return out
}

// Drain returns the records written to the topic that have not been drained yet, in order.
func (out *OutputTopic[K, V]) Drain() ([]processor.Record[K, V], error) {
	out.got = nil
	rest := out.d.sent[:0:0]
	for i := range out.d.sent {
		m := &out.d.sent[i]
		if m.Topic != out.topic {
			rest = append(rest, *m)
			continue
		}
		if err := out.read(m); err != nil {
			return nil, err
		}
	}
	out.d.sent = rest
	return out.got, nil
}
