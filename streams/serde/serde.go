// Package serde provides serializers and deserializers for record keys and values.
//
// The encodings match Kafka's own serializers (big-endian numbers, UTF-8 text, Kafka Streams' windowed keys), so other
// clients can read them. All serdes are stateless and safe for concurrent use.
package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/streams/internal/fastjson"
)

// ErrUnavailable is wrapped by the error of a serde that cannot reach a service that it needs, such as a schema registry. The
// record is not at fault, so the caller waits and tries again. It is the same value as schema.ErrUnavailable.
var ErrUnavailable = unavailable.Err

// ErrLength is wrapped by the error that Decode returns if the input has the wrong length for the type.
var ErrLength = errors.New("wrong length")

// Serde encodes and decodes values of one type. The caller handles nulls; neither method receives one. Append must
// always write the same bytes for the same value, because they decide the partition of a key and find its row.
//
// A source's serde may have two more methods, which return a variant of the same type. Streams reads the keys of a topic with
// the result of ForKeys() any, and writes values to stores and internal topics with that of Lossless() any.
type Serde[T any] interface {
	// Append appends the encoding of v to dst and returns the extended slice. topic is the destination topic.
	Append(dst []byte, topic string, v T) ([]byte, error)
	// Decode reads what Append wrote. b belongs to the caller and is valid only
	// during the call: the result shares no memory with it.
	Decode(topic string, b []byte) (T, error)
}

// HeaderDecoder is a serde that needs the headers of a record, for example because they hold its schema ID. Sources call
// DecodeWithHeaders instead of Decode. Stores have no headers, and call Decode. For its values, a global table keeps only the
// header __value_schema_id, or else weir.mongodb.lookup or weir.exact.
type HeaderDecoder[T any] interface {
	// DecodeWithHeaders is like Decode. header returns the value of the last header with the given key, or nil if there is none.
	// It is valid only during the call.
	DecodeWithHeaders(topic string, b []byte, header func(key string) []byte) (T, error)
}

// ManyEncodings is a serde that reads equal values from different bytes, such as JSON with and without an envelope. Equal keys of
// two topics can then be in different partitions. A stream or table that is read with such a key serde is therefore repartitioned
// by the serde's own encoding, before it is joined, aggregated or stored. A global table stores the key in that encoding.
//
// Two such serdes are taken to write the same bytes if they are equal, or if they have the same type and its method
// SameEncoding(other any) bool returns true.
type ManyEncodings interface {
	// ManyEncodings reports whether Decode accepts other bytes for a value than Append writes.
	ManyEncodings() bool
}

// HasManyEncodings reports whether s implements [ManyEncodings] and returns true. Without that method, it reports whether s is a
// [HeaderDecoder], since a schema ID may differ between writers, and may or may not be part of the bytes.
func HasManyEncodings[T any](s Serde[T]) bool {
	if many, ok := s.(ManyEncodings); ok {
		return many.ManyEncodings()
	}
	_, ok := s.(HeaderDecoder[T])
	return ok
}

// String returns a serde for strings. Invalid UTF-8 passes through unchanged.
func String() Serde[string] { return stringSerde{} }

type stringSerde struct{}

func (stringSerde) Append(dst []byte, _ string, v string) ([]byte, error) {
	return append(dst, v...), nil
}

func (stringSerde) Decode(_ string, b []byte) (string, error) { return string(b), nil }

// Bytes returns a serde for raw bytes. Decode returns a copy.
func Bytes() Serde[[]byte] { return bytesSerde{} }

type bytesSerde struct{}

func (bytesSerde) Append(dst []byte, _ string, v []byte) ([]byte, error) {
	return append(dst, v...), nil
}

func (bytesSerde) Decode(_ string, b []byte) ([]byte, error) {
	return append(make([]byte, 0, len(b)), b...), nil
}

// Int32 returns a serde that encodes an int32 as 4 big-endian bytes.
func Int32() Serde[int32] { return int32Serde{} }

type int32Serde struct{}

func (int32Serde) Append(dst []byte, _ string, v int32) ([]byte, error) {
	return binary.BigEndian.AppendUint32(dst, uint32(v)), nil
}

func (int32Serde) Decode(_ string, b []byte) (int32, error) {
	if len(b) != 4 {
		return 0, wrongLength("int32", len(b))
	}
	return int32(binary.BigEndian.Uint32(b)), nil
}

// Int64 returns a serde that encodes an int64 as 8 big-endian bytes.
func Int64() Serde[int64] { return int64Serde{} }

type int64Serde struct{}

func (int64Serde) Append(dst []byte, _ string, v int64) ([]byte, error) {
	return binary.BigEndian.AppendUint64(dst, uint64(v)), nil
}

func (int64Serde) Decode(_ string, b []byte) (int64, error) {
	if len(b) != 8 {
		return 0, wrongLength("int64", len(b))
	}
	return int64(binary.BigEndian.Uint64(b)), nil
}

// Float64 returns a serde that encodes a float64 as 8 big-endian bytes in IEEE 754 format.
func Float64() Serde[float64] { return float64Serde{} }

type float64Serde struct{}

func (float64Serde) Append(dst []byte, _ string, v float64) ([]byte, error) {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(v)), nil
}

func (float64Serde) Decode(_ string, b []byte) (float64, error) {
	if len(b) != 8 {
		return 0, wrongLength("float64", len(b))
	}
	return math.Float64frombits(binary.BigEndian.Uint64(b)), nil
}

// JSON returns a serde that encodes and decodes T with the same results and errors as encoding/json.
//
// It is several times as fast if T consists of booleans, numbers, strings, json.Number, time.Time, structs, pointers, arrays,
// slices and maps with string keys. An interface, the tag option "string" or a custom marshaler anywhere in T leaves T to encoding/json.
//
// Like encoding/json, it ignores unknown fields and leaves missing ones zero. It therefore reads a connector's record, whose row
// is inside an envelope, as all zeros and without an error. Use the serde of [github.com/weirstream/weir/schema/rows] for those.
func JSON[T any]() Serde[T] { return jsonSerde[T]{fastjson.For[T]()} }

type jsonSerde[T any] struct{ codec *fastjson.Codec[T] }

// Copier returns the codec if it can copy values instead of encoding and decoding them, or else nil. Stores find it by a type assertion.
func (s jsonSerde[T]) Copier() any {
	if !s.codec.Plan.Copies() {
		return nil
	}
	return s.codec
}

// Plan returns the codec's fast path, which may be nil. Operators find it by a type assertion, and use it on their own variables.
func (s jsonSerde[T]) Plan() *fastjson.Plan { return s.codec.Plan }

func (s jsonSerde[T]) Append(dst []byte, _ string, v T) ([]byte, error) {
	out, err := s.codec.Append(dst, v)
	if err != nil {
		return dst, fmt.Errorf("encode json: %w", err)
	}
	return out, nil
}

func (s jsonSerde[T]) Decode(_ string, b []byte) (T, error) {
	v, err := s.codec.Decode(b)
	if err != nil {
		return v, fmt.Errorf("decode json: %w", err)
	}
	return v, nil
}

func wrongLength(what string, n int) error {
	return fmt.Errorf("%s in %d bytes: %w", what, n, ErrLength)
}
