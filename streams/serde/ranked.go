package serde

import (
	"encoding/binary"

	"github.com/weirstream/weir/streams/internal/capability"
)

// Ranked is the key of a group together with a rank in it. The best row has the rank 1.
type Ranked[K any] struct {
	Key  K
	Rank int32
}

const rankTail = 4

// WithRank returns a serde for ranked keys. The encoding is the inner key followed by the rank as 4 big-endian bytes. All ranks of a key are
// in the partition of that key.
func WithRank[K any](inner Serde[K]) Serde[Ranked[K]] { return ranked[K]{innerKey[K]{inner}} }

type ranked[K any] struct{ innerKey[K] }

func (s ranked[K]) Append(dst []byte, topic string, v Ranked[K]) ([]byte, error) {
	out, err := s.inner.Append(dst, topic, v.Key)
	if err != nil {
		return dst, err
	}
	return binary.BigEndian.AppendUint32(out, uint32(v.Rank)), nil
}

func (s ranked[K]) Decode(topic string, b []byte) (Ranked[K], error) {
	return s.DecodeWithHeaders(topic, b, nil)
}

func (s ranked[K]) DecodeWithHeaders(topic string, b []byte, header func(string) []byte) (r Ranked[K], err error) {
	n := len(b) - rankTail
	if n < 0 {
		return r, wrongLength("ranked key", len(b))
	}
	r.Rank = int32(binary.BigEndian.Uint32(b[n:]))
	r.Key, err = s.decodeKey(topic, b[:n], header)
	return r, err
}

// PartitionKey returns the bytes of an encoded key that determine the partition of its group.
func (s ranked[K]) PartitionKey(encoded []byte) []byte {
	if inner, ok := s.inner.(capability.Partitioned); ok {
		return inner.PartitionKey(trimSuffix(encoded, rankTail))
	}
	return trimSuffix(encoded, rankTail)
}
