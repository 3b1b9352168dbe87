package op

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"reflect"
	"strconv"
	"sync"

	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// GlobalKeys implements graph.KeyEncoding for a key serde with many encodings.
type GlobalKeys struct {
	Topic string
	Serde *untyped.Serde

	arenas sync.Pool // apps can share a topology
}

// Normalize decodes a key and encodes it again.
func (g *GlobalKeys) Normalize(dst, b []byte, header func(string) []byte) ([]byte, error) {
	values, ok := g.arenas.Get().(*Arena)
	if !ok {
		values = new(Arena)
	}
	defer g.arenas.Put(values)
	defer values.Release(0)
	key, err := g.Serde.Decode(values, g.Topic, b, header)
	if err != nil {
		return dst, err
	}
	return g.Serde.Append(dst, NoTopic, key)
}

// Version returns a hash of the serde's type, the key's fields, and the encoding of the zero key.
func (g *GlobalKeys) Version() string {
	text := fmt.Appendf(nil, "%T", g.Serde.Typed)
	text = appendFields(text, g.Serde.Type.Reflect, map[reflect.Type]bool{})
	text = append(text, encodeAny(g.Serde, NoTopic, Value{})...)
	h := fnv.New64a()
	_, _ = h.Write(text) // a hash never fails
	return strconv.FormatUint(h.Sum64(), 16)
}

// appendFields appends a description of a type and of all the types in it.
func appendFields(dst []byte, t reflect.Type, seen map[reflect.Type]bool) []byte {
	if dst = fmt.Appendf(dst, " %v %v", t, t.Kind()); seen[t] {
		return dst
	}
	seen[t] = true
	switch kind := t.Kind(); kind {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return appendFields(dst, t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous {
				dst = appendFields(fmt.Appendf(dst, " %s %q", f.Name, f.Tag), f.Type, seen)
			}
		}
	default:
	}
	return dst
}

// globalValues decodes the row that was last read from a global table, with its headers.
type globalValues struct {
	untyped.Coder
	decoder *Decoder
	rows    host.GlobalHeaders
}

// Decode implements untyped.Coder.
func (g globalValues) Decode(_ *Arena, topic string, b []byte, _ func(string) []byte) (v Value, err error) {
	m := processor.Message{Topic: topic}
	if m.Headers, err = g.rows.Headers(); err != nil {
		return v, err
	}
	return g.decoder.Decode(&m, b)
}

// OpenGlobalRows returns the lookup of a global table.
func OpenGlobalRows(e *Env, store, topic string, key, value *untyped.Serde) (Lookup, error) {
	rows, err := e.Global(store)
	if err != nil {
		return nil, err
	}
	if stored, ok := rows.(host.GlobalHeaders); ok && value.ReadsHeaders {
		value = &untyped.Serde{Type: value.Type, Coder: globalValues{value.Coder, NewDecoder(e.Values, value), stored}}
	}
	keyTopic := topic
	if key.ManyEncodings {
		keyTopic = NoTopic
	}
	keys, values := e.Codec(key, keyTopic), e.Codec(value, topic)
	var k, row, failed []byte
	return func(of Value, _ int64) (v Value, at int64, ok bool, err error) {
		if k, err = keys.Append(k[:0], of); err != nil {
			return v, 0, false, err
		}
		// An update between the reads of a row and of its header takes the header away, so a failure counts only if the row stays.
		var failure error
		for failedAt := int64(0); ; failed, failedAt = append(failed[:0], row...), at {
			if row, at, ok, err = rows.Get(row[:0], k); err != nil || !ok {
				return Value{}, 0, false, err
			}
			if failure != nil && at == failedAt && bytes.Equal(row, failed) {
				return Value{}, at, false, failure
			}
			if v, failure = values.Decode(row); failure == nil {
				return v, at, true, nil
			}
		}
	}, nil
}

// ConfirmingMisses returns the rows of the global table of a topic, which lack only those that were not written before the current record.
func ConfirmingMisses(e *Env, topic string, rows Lookup) Lookup {
	return func(key Value, asOf int64) (row Value, at int64, ok bool, err error) {
		for again := true; again; {
			if row, at, ok, err = rows(key, asOf); ok || err != nil {
				break
			}
			again, err = e.ConfirmMiss(topic)
		}
		return row, at, ok, err
	}
}
