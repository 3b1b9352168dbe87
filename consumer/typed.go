package consumer

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// Decoder decodes keys or values. The serdes of the packages streams/serde, schema/rows, schema/avro, schema/protobuf and
// schema/jsonschema implement it. If it also has the method of serde.HeaderDecoder, that is called instead.
type Decoder[T any] interface {
	// Decode is called from several goroutines concurrently, and never for a null.
	Decode(topic string, b []byte) (T, error)
}

// Message is a record with its decoded key and value.
type Message[K, V any] struct {
	Key       K
	Value     V
	NullKey   bool // the record has no key, and Key is the zero value
	NullValue bool // the record is a tombstone, and Value is the zero value
	Record    *Record
}

// Typed returns a handler that decodes each record and passes it to handle.
//
// A record that cannot be decoded goes to the dead-letter topic immediately. If a decoder fails with serde.ErrUnavailable, as it
// does while a schema registry is down, the record waits and no attempt is counted. If an argument is nil, so is the handler,
// which [New] rejects.
func Typed[K, V any](key Decoder[K], value Decoder[V], handle func(ctx context.Context, m Message[K, V], out *Output) error) Handler {
	if key == nil || value == nil || handle == nil {
		return nil
	}
	key = forKeys(key)
	return func(ctx context.Context, r *Record, out *Output) (err error) {
		m := Message[K, V]{NullKey: r.Key == nil, NullValue: r.Value == nil, Record: r}
		if m.Key, err = decode(key, r, r.Key); err != nil {
			return decodeError("key", err)
		}
		if m.Value, err = decode(value, r, r.Value); err != nil {
			return decodeError("value", err)
		}
		return handle(ctx, m, out)
	}
}

// forKeys returns the variant of a decoder for keys, as described at serde.Serde. A variant of another type comes from a decoder
// that d embeds, and would bypass d.
func forKeys[K any](d Decoder[K]) Decoder[K] {
	if has, ok := d.(interface{ ForKeys() any }); ok {
		if v, ok := has.ForKeys().(Decoder[K]); ok && reflect.TypeOf(v) == reflect.TypeOf(d) {
			return v
		}
	}
	return d
}

// headerDecoder is serde.HeaderDecoder.
type headerDecoder[T any] interface {
	DecodeWithHeaders(topic string, b []byte, header func(key string) []byte) (T, error)
}

// decode decodes b, which is the key or the value of r.
func decode[T any](d Decoder[T], r *Record, b []byte) (v T, err error) {
	if b == nil {
		return v, nil
	}
	withHeaders, ok := d.(headerDecoder[T])
	if !ok || len(r.Headers) == 0 {
		return d.Decode(r.Topic, b)
	}
	return withHeaders.DecodeWithHeaders(r.Topic, b, func(key string) []byte {
		for _, h := range slices.Backward(r.Headers) {
			if h.Key == key {
				return h.Value
			}
		}
		return nil
	})
}

func decodeError(part string, err error) error {
	if err = fmt.Errorf("decode the %s: %w", part, err); errors.Is(err, unavailable.Err) {
		return err
	}
	return Dead(err)
}
