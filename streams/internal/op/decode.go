package op

import (
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Decoder decodes the keys or the values of a source's messages, for one task.
type Decoder[T any] struct {
	serde       serde.Serde[T]
	withHeaders serde.HeaderDecoder[T] // nil if the serde does not read headers
	headers     []processor.Header     // of the message that is being decoded
	header      func(key string) []byte
	peeked      map[string]decoded[T] // by topic, since the heads of all of a task's queues are peeked at
}

// decoded is a value with the bytes that it came from.
type decoded[T any] struct {
	from  []byte
	value T
}

// NewDecoder returns a decoder that uses s.
func NewDecoder[T any](s serde.Serde[T]) *Decoder[T] {
	d := &Decoder[T]{serde: s}
	d.withHeaders, _ = s.(serde.HeaderDecoder[T])
	d.header = func(key string) []byte { return lastHeader(d.headers, key) }
	return d
}

// Decode decodes b, which is the key or the value of m. It hands out a peeked value only once, since operators may modify it.
func (d *Decoder[T]) Decode(m *processor.Message, b []byte) (T, error) {
	if len(d.peeked) > 0 {
		if p := d.peeked[m.Topic]; len(b) > 0 && len(p.from) == len(b) && &p.from[0] == &b[0] {
			delete(d.peeked, m.Topic)
			return p.value, nil
		}
	}
	if d.withHeaders == nil {
		return d.serde.Decode(m.Topic, b)
	}
	d.headers = m.Headers
	return d.withHeaders.DecodeWithHeaders(m.Topic, b, d.header)
}

// Peek decodes the value of m for the source with the given name, and keeps it for the next call to Decode.
func (d *Decoder[T]) Peek(name string, m *processor.Message) (T, error) {
	v, err := d.Decode(m, m.Value)
	if err != nil {
		return v, deserializeError(name, "value", m, err)
	}
	if d.peeked == nil {
		d.peeked = map[string]decoded[T]{}
	}
	d.peeked[m.Topic] = decoded[T]{m.Value, v}
	return v, nil
}
