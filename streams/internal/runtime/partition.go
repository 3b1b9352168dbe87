package runtime

import "github.com/weirstream/weir/streams/internal/graph"

// Partition returns the partition of a key among n as Kafka's default
// partitioner does: murmur2 of the bytes, without the sign, modulo n.
func Partition(key []byte, n int32) int32 {
	return int32(Hash(key) % uint32(n))
}

// Hash is [graph.Hash].
func Hash(key []byte) uint32 { return graph.Hash(key) }
