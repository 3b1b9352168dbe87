package reread

import (
	"context"
	"hash/crc32"
	"hash/fnv"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

const sampleTimeout = 5 * time.Second

// HasMovedKeys reports whether a topic seems to have got more partitions, or cannot be read. No metadata says that, but the oldest
// records of its first partitions then have keys that belong elsewhere now, where their newer records are.
func (l Logs) HasMovedKeys(ctx context.Context, topic string, partitions int) bool {
	cl, err := l.Fetcher()
	if err != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	ends, _ := kadm.NewClient(cl).ListEndOffsets(ctx, topic) // a missing one fails below
	for partition := range int32(partitions - 1) {
		k, scanner := newKeySample(partitions), kafka.Scanner{Client: cl, Topic: topic, Partition: partition}
		err := scanner.Scan(ctx, 0, listed(ends, plugin.Place{Topic: topic, Partition: partition}, 1), k.add)
		if err != nil || len(k.fitting) == 0 {
			return true
		}
	}
	return false
}

// sampledKeys is how many keys of a partition are checked.
const sampledKeys = 1000

// keySample checks the first keys of a partition.
type keySample struct {
	partitions int
	left       int
	fitting    []kgo.TopicPartitioner // those that would put all keys so far into the partition
}

// newKeySample begins with the default partitioners of the Java client, librdkafka and Sarama.
func newKeySample(partitions int) *keySample {
	fnv1a := func(key []byte) uint32 {
		h := fnv.New32a()
		_, _ = h.Write(key) // it cannot fail
		return h.Sum32()
	}
	k := &keySample{partitions: partitions, left: sampledKeys}
	for _, hasher := range []kgo.PartitionerHasher{nil, kgo.SaramaHasher(crc32.ChecksumIEEE), kgo.SaramaCompatHasher(fnv1a)} {
		k.fitting = append(k.fitting, kgo.StickyKeyPartitioner(hasher).ForTopic(""))
	}
	return k
}

// add reports whether more records are needed.
func (k *keySample) add(r *kgo.Record) bool {
	if k.left--; len(r.Key) > 0 {
		k.fitting = slices.DeleteFunc(k.fitting, func(p kgo.TopicPartitioner) bool { return p.Partition(r, k.partitions) != int(r.Partition) })
	}
	return k.left > 0 && len(k.fitting) > 0
}
