// Package rows reads the records of connectors into Go structs, and writes structs with their schema for sinks.
//
// [Serde] reads JSON with or without Kafka Connect's envelope and, given the option of a format such as avro.Rows,
// records of a schema registry. A field reads the column that its row tag names, or else its json tag, or else the
// column of its own name, ignoring case and underscores. Other columns are skipped. A field without a column, a value
// that does not fit its field, and a null in a field that cannot be nil are errors that name the field.
//
//	type Order struct {
//		ID       int64
//		Total    data.Decimal `row:"amount,scale=2"`
//		PlacedAt time.Time
//		Note     *string
//	}
//
// The options of a tag are:
//
//   - optional: the column may be absent or null, which leaves the zero value.
//   - scale=N, precision=N: the decimal is written with N places, or as a column of N digits. The scale is also
//     needed to read a decimal from JSON without a schema.
//   - base64, hex, text: how a string holds bytes, or a decimal that has no schema. With text, a string also takes numbers.
//   - date, seconds, millis, micros, nanos: the unit in which a time is written, and in which a number is read if its
//     schema has none.
//   - time: the time is written as a time of day.
//
// The tag row:"-" gives a field no column. docs/schemas/rows.md lists the types.
package rows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"sync"

	"github.com/weirstream/weir/internal/schema/rowcodec"
)

// Option is an option of [Serde]. The packages of the registry's formats each provide one, named Rows.
type Option = rowcodec.Option

// Column writes a plain value as a struct with one column of the given name, as connectors write keys.
func Column(name string) Option { return func(s *rowcodec.Settings) { s.Column = name } }

// Name sets the name of the schema that is written, such as "shop.Order". By default it has none.
func Name(name string) Option { return func(s *rowcodec.Settings) { s.Name = name } }

// ForKey writes decimals that have no scale in their tag without trailing zeros, so that 1.5 and 1.50 are the same
// key. Equal values of all other types have equal bytes without it. It also makes a column without a field an error.
func ForKey() Option { return func(s *rowcodec.Settings) { s.Key = true } }

// IgnoreKeyColumns names the columns of a key that its struct needs no field for. Keys that differ only in them are equal.
func IgnoreKeyColumns(names ...string) Option {
	return func(s *rowcodec.Settings) { s.Ignored = append(s.Ignored, names...) }
}

// Placeholder sets the connector's unavailable.value.placeholder, if that is not the default.
func Placeholder(text string) Option { return func(s *rowcodec.Settings) { s.Placeholder = text } }

// Codec is a serde for streams and consumer. It is safe for concurrent use. Create it with [Serde].
type Codec[T any] struct {
	codec    *rowcodec.Codec
	values   *sync.Pool // of zero *T, because a value whose address is passed on would escape to the heap
	lossless bool
}

// Serde returns the serde for T, which is a struct, a [Change], or a plain value such as a key of one column.
// A struct also reads the new row of a change event.
func Serde[T any](options ...Option) Codec[T] {
	t := reflect.TypeFor[T]()
	change, ok := any(new(T)).(interface{ changeType() reflect.Type })
	return Codec[T]{
		codec:  rowcodec.New(t, ok && change.changeType() == t, options),
		values: &sync.Pool{New: func() any { return new(T) }},
	}
}

// Append appends v with its schema: in the JSON envelope, or in the format of the registry that an option names.
func (c Codec[T]) Append(dst []byte, topic string, v T) (out []byte, err error) {
	if value := reflect.ValueOf(&v).Elem(); c.lossless {
		out, err = c.codec.AppendLossless(dst, value)
	} else {
		out, err = c.codec.Append(dst, topic, value)
	}
	if err != nil {
		return dst, fmt.Errorf("encode %v: %w", reflect.TypeFor[T](), err)
	}
	return out, nil
}

// Decode reads a record. The result shares no memory with b.
func (c Codec[T]) Decode(topic string, b []byte) (T, error) {
	return c.DecodeWithHeaders(topic, b, nil)
}

// DecodeWithHeaders is like Decode, and also reads the record's headers: a schema id, and the exact values that a connector
// adds where a field loses digits. header returns the last value of a key, or nil.
func (c Codec[T]) DecodeWithHeaders(topic string, b []byte, header func(key string) []byte) (T, error) {
	if c.lossless {
		if v, ok := fromEncodingJSON[T](b); ok {
			return v, nil
		}
	}
	var v, zero T
	p, _ := c.values.Get().(*T)
	err := c.codec.Decode(topic, b, header, rowcodec.Pointer(p))
	v, *p = *p, zero
	c.values.Put(p)
	if err != nil {
		return zero, fmt.Errorf("decode %v: %w", reflect.TypeFor[T](), err)
	}
	return v, nil
}

// fromEncodingJSON reads b if it is exactly what encoding/json writes for a struct. A store has such rows from before its
// topology used this serde, and the names and units of row tags do not apply to them.
func fromEncodingJSON[T any](b []byte) (zero T, ok bool) {
	if !bytes.HasPrefix(b, []byte("{")) || reflect.TypeFor[T]().Kind() == reflect.Map || reflect.TypeFor[T]().Kind() == reflect.Interface {
		return zero, false
	}
	var v T
	if json.Unmarshal(b, &v) != nil {
		return zero, false
	}
	again, err := json.Marshal(v)
	return v, err == nil && bytes.Equal(again, b)
}

// ManyEncodings reports that equal values can arrive as different bytes, since each connector names its schemas.
// Streams therefore repartitions by this serde's own bytes before it joins or aggregates on such a key.
func (Codec[T]) ManyEncodings() bool { return true }

// ForKeys returns a Codec[T] for which a column without a field is an error, since different keys would be read as equal.
// Streams and consumer call it for the serde of a topic's keys. Other programs use the option [ForKey].
func (c Codec[T]) ForKeys() any {
	c.codec = c.codec.ForKeys()
	return c
}

// Lossless returns a Codec[T] that writes every field as it is, whatever its tag, in JSON that only this package reads. Streams
// calls it for the values in stores and internal topics.
func (c Codec[T]) Lossless() any {
	c.lossless = true
	return c
}

// RegistryClient is for package streams, whose trials show records with it.
func (c Codec[T]) RegistryClient() any { return c.codec.RegistryClient() }
