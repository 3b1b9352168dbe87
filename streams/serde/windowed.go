package serde

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// Windowed is a key together with its window. Start and End are in milliseconds since the epoch. End is exclusive for a
// time window; for a session it is the timestamp of the last record.
type Windowed[K any] struct {
	Key        K
	Start, End int64
}

// Sizes of the suffix that follows the inner key in a windowed key.
const (
	timeTail    = 8
	sessionTail = 16
)

// innerKey is the part of a windowed serde that concerns the key without its window.
type innerKey[K any] struct{ inner Serde[K] }

// ManyEncodings implements [ManyEncodings].
func (s innerKey[K]) ManyEncodings() bool { return HasManyEncodings(s.inner) }

// PartitionSerde returns the serde whose bytes determine the partition.
func (s innerKey[K]) PartitionSerde() any { return s.inner }

// decodeKey decodes the inner key. header is nil if there is no record.
func (s innerKey[K]) decodeKey(topic string, b []byte, header func(string) []byte) (K, error) {
	if withHeaders, ok := s.inner.(HeaderDecoder[K]); ok && header != nil {
		return withHeaders.DecodeWithHeaders(topic, b, header)
	}
	return s.inner.Decode(topic, b)
}

// TimeWindowed returns a serde for keys in time windows of the given size. The encoding is the inner key followed by the
// 8-byte window start; Decode computes the end from size. If size is math.MaxInt64, so is every end.
func TimeWindowed[K any](inner Serde[K], size time.Duration) Serde[Windowed[K]] {
	if size == math.MaxInt64 {
		return timeWindowed[K]{innerKey: innerKey[K]{inner}, size: math.MaxInt64}
	}
	return timeWindowed[K]{innerKey: innerKey[K]{inner}, size: size.Milliseconds()}
}

type timeWindowed[K any] struct {
	innerKey[K]
	size int64
}

func (s timeWindowed[K]) Append(dst []byte, topic string, v Windowed[K]) ([]byte, error) {
	out, err := s.inner.Append(dst, topic, v.Key)
	if err != nil {
		return dst, err
	}
	return binary.BigEndian.AppendUint64(out, uint64(v.Start)), nil
}

func (s timeWindowed[K]) Decode(topic string, b []byte) (Windowed[K], error) {
	return s.DecodeWithHeaders(topic, b, nil)
}

func (s timeWindowed[K]) DecodeWithHeaders(topic string, b []byte, header func(string) []byte) (w Windowed[K], err error) {
	n := len(b) - timeTail
	if n < 0 {
		return w, wrongLength("time windowed key", len(b))
	}
	start := int64(binary.BigEndian.Uint64(b[n:]))
	if start < 0 {
		return w, fmt.Errorf("time windowed key: negative start %d", start)
	}
	if w.Key, err = s.decodeKey(topic, b[:n], header); err != nil {
		return w, err
	}
	w.Start, w.End = start, math.MaxInt64
	if start <= math.MaxInt64-s.size {
		w.End = start + s.size
	}
	return w, nil
}

// PartitionKey returns the inner key of an encoded key. Only the inner key determines the partition.
func (timeWindowed[K]) PartitionKey(encoded []byte) []byte { return trimSuffix(encoded, timeTail) }

// SessionWindowed returns a serde for keys in session windows. The encoding is the inner key, the 8-byte end, and the
// 8-byte start.
func SessionWindowed[K any](inner Serde[K]) Serde[Windowed[K]] {
	return sessionWindowed[K]{innerKey[K]{inner}}
}

type sessionWindowed[K any] struct{ innerKey[K] }

func (s sessionWindowed[K]) Append(dst []byte, topic string, v Windowed[K]) ([]byte, error) {
	out, err := s.inner.Append(dst, topic, v.Key)
	if err != nil {
		return dst, err
	}
	out = binary.BigEndian.AppendUint64(out, uint64(v.End))
	return binary.BigEndian.AppendUint64(out, uint64(v.Start)), nil
}

func (s sessionWindowed[K]) Decode(topic string, b []byte) (Windowed[K], error) {
	return s.DecodeWithHeaders(topic, b, nil)
}

func (s sessionWindowed[K]) DecodeWithHeaders(topic string, b []byte, header func(string) []byte) (w Windowed[K], err error) {
	n := len(b) - sessionTail
	if n < 0 {
		return w, wrongLength("session key", len(b))
	}
	end := int64(binary.BigEndian.Uint64(b[n:]))
	start := int64(binary.BigEndian.Uint64(b[n+8:]))
	if start < 0 || end < start {
		return w, fmt.Errorf("session key: invalid session bounds %d to %d", start, end)
	}
	if w.Key, err = s.decodeKey(topic, b[:n], header); err != nil {
		return w, err
	}
	w.Start, w.End = start, end
	return w, nil
}

// PartitionKey returns the inner key of an encoded key.
func (sessionWindowed[K]) PartitionKey(encoded []byte) []byte {
	return trimSuffix(encoded, sessionTail)
}

// trimSuffix returns b without its last n bytes.
func trimSuffix(b []byte, n int) []byte { return b[:max(0, len(b)-n)] }
