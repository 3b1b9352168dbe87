package op

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"reflect"
	"strconv"

	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// noTopic is the topic for bytes that are only compared. A serde registers no schema for it, and needs no registry.
const noTopic = ""

// GlobalKeys implements graph.KeyEncoding for a key serde with many encodings.
type GlobalKeys[K any] struct {
	Topic string
	Serde serde.Serde[K]
}

// Normalize decodes a key and encodes it again.
func (g *GlobalKeys[K]) Normalize(dst, b []byte, header func(string) []byte) (_ []byte, err error) {
	var key K
	if withHeaders, ok := g.Serde.(serde.HeaderDecoder[K]); ok {
		key, err = withHeaders.DecodeWithHeaders(g.Topic, b, header)
	} else {
		key, err = g.Serde.Decode(g.Topic, b)
	}
	if err != nil {
		return dst, err
	}
	return g.Serde.Append(dst, noTopic, key)
}

// Version returns a hash of the serde's type, the key's fields, and the encoding of the zero key.
func (g *GlobalKeys[K]) Version() string {
	text := fmt.Appendf(nil, "%T", g.Serde)
	text = appendFields(text, reflect.TypeFor[K](), map[reflect.Type]bool{})
	text = append(text, encodeAny(g.Serde, noTopic, *new(K))...)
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

// storedHeaders is a global table that has headers for the row that was last read.
type storedHeaders interface {
	Headers() ([]processor.Header, error)
}

// globalValues decodes the row that was last read from a global table, with its headers.
type globalValues[V any] struct {
	serde.Serde[V]
	decoder *Decoder[V]
	rows    storedHeaders
}

// Decode implements serde.Serde.
func (g globalValues[V]) Decode(topic string, b []byte) (v V, err error) {
	m := processor.Message{Topic: topic}
	if m.Headers, err = g.rows.Headers(); err != nil {
		return v, err
	}
	return g.decoder.Decode(&m, b)
}

// OpenGlobalRows returns the lookup of a global table.
func OpenGlobalRows[K, V any](e *Env, store, topic string, key serde.Serde[K], value serde.Serde[V]) (Lookup[K, V], error) {
	rows, err := e.Global(store)
	if err != nil {
		return nil, err
	}
	if stored, ok := rows.(storedHeaders); ok {
		if d := NewDecoder(value); d.withHeaders != nil {
			value = globalValues[V]{value, d, stored}
		}
	}
	keyTopic := topic
	if serde.HasManyEncodings(key) {
		keyTopic = noTopic
	}
	key, value = Retrying(e, key), Retrying(e, value)
	var k, row, failed []byte
	return func(of K, _ int64) (v V, at int64, ok bool, err error) {
		if k, err = key.Append(k[:0], keyTopic, of); err != nil {
			return v, 0, false, err
		}
		// An update between the reads of a row and of its header takes the header away, so a failure counts only if the row stays.
		var failure error
		for failedAt := int64(0); ; failed, failedAt = append(failed[:0], row...), at {
			if row, at, ok, err = rows.Get(row[:0], k); err != nil || !ok {
				return *new(V), 0, false, err
			}
			if failure != nil && at == failedAt && bytes.Equal(row, failed) {
				return v, at, false, failure
			}
			if v, failure = value.Decode(topic, row); failure == nil {
				return v, at, true, nil
			}
		}
	}, nil
}
