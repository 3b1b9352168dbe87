package goka

import (
	"encoding/binary"
	"hash"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// Partitioner returns goka's default partitioner: the FNV-1a hash of the key modulo the partition count, as in sarama. Use
// it in a client whose topics must be co-partitioned with those of a goka application.
func Partitioner() kgo.Partitioner {
	return kgo.StickyKeyPartitioner(kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		_, _ = h.Write(key) // never fails
		return h.Sum32()
	}))
}

// Murmur2 returns a hasher for goka.WithHasher, goka.WithEmitterHasher and goka.WithViewHasher. With it, goka partitions
// keys as the Java client and Weir's streams do, so their tables are co-partitioned.
func Murmur2() func() hash.Hash32 {
	return func() hash.Hash32 { return new(murmur2) }
}

// murmur2 buffers the key, because the hash is seeded with the key length.
type murmur2 struct{ key []byte }

// Write implements hash.Hash32.
func (m *murmur2) Write(p []byte) (int, error) {
	m.key = append(m.key, p...)
	return len(p), nil
}

// Sum32 implements hash.Hash32. The sign bit is cleared, as in Kafka's default partitioner.
func (m *murmur2) Sum32() uint32 { return runtime.Hash(m.key) }

// Sum implements hash.Hash32.
func (m *murmur2) Sum(b []byte) []byte { return binary.BigEndian.AppendUint32(b, m.Sum32()) }

// Reset implements hash.Hash32.
func (m *murmur2) Reset() { m.key = m.key[:0] }

// Size implements hash.Hash32.
func (m *murmur2) Size() int { return 4 }

// BlockSize implements hash.Hash32.
func (m *murmur2) BlockSize() int { return 4 }
