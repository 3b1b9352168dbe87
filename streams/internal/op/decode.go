package op

import (
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Decoder decodes the keys or the values of a source's messages, for one task.
type Decoder struct {
	serde   *untyped.Serde
	values  *Arena
	headers []processor.Header // of the message that is being decoded
	header  func(key string) []byte
	peeked  map[string]*decoded // by topic, since the heads of all of a task's queues are peeked at
}

// decoded is a value with the bytes that it came from.
type decoded struct {
	from  []byte
	value Value
}

// NewDecoder returns a decoder whose results are variables of an arena.
func NewDecoder(values *Arena, s *untyped.Serde) *Decoder {
	d := &Decoder{serde: s, values: values, peeked: map[string]*decoded{}}
	d.header = func(key string) []byte { return lastHeader(d.headers, key) }
	return d
}

// Decode decodes b, which is the key or the value of m. It hands out a peeked value only once, since operators may modify it.
func (d *Decoder) Decode(m *processor.Message, b []byte) (Value, error) {
	if len(d.peeked) > 0 {
		if p := d.peeked[m.Topic]; p != nil && len(b) > 0 && len(p.from) == len(b) && &p.from[0] == &b[0] {
			p.from = nil
			return p.value, nil
		}
	}
	if d.serde.ReadsHeaders {
		d.headers = m.Headers
	}
	return d.serde.Decode(d.values, m.Topic, b, d.header)
}

// Peek decodes the value of m for the source with the given name, and keeps it for the next call to Decode.
func (d *Decoder) Peek(name string, m *processor.Message) (Value, error) {
	defer d.values.Release(d.values.Len())
	v, err := d.Decode(m, m.Value)
	if err != nil {
		return Value{}, deserializeError(name, "value", m, err)
	}
	p := d.peeked[m.Topic]
	if p == nil {
		p = new(decoded)
		d.peeked[m.Topic] = p
	}
	p.from, p.value = m.Value, untyped.Assign(p.value, v)
	return p.value, nil
}
