package task

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// A topic may have got more partitions before a sink first reads it. No metadata says so, but the oldest records of its first partitions
// then have keys that belong elsewhere now, where their newer records are.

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

func (k *keySample) add(records []*kgo.Record) {
	for _, r := range records {
		if len(r.Key) == 0 || r.Attrs.IsControl() {
			continue
		}
		k.fitting = slices.DeleteFunc(k.fitting, func(p kgo.TopicPartitioner) bool { return p.Partition(r, k.partitions) != int(r.Partition) })
		if k.left--; k.left == 0 || len(k.fitting) == 0 {
			return
		}
	}
}

// checkKeys raises a condition if the first records of a partition show that keys have moved.
func (s *Sink) checkKeys(tp plugin.Place, records []*kgo.Record) {
	k := s.samples[tp]
	if k == nil {
		return
	}
	if k.add(records); len(k.fitting) == 0 {
		s.raise(plugin.TaskCondition{Code: conditions.PartitionsAdded, Table: tp.Topic, Text: fmt.Sprintf(
			"Topic %s has keys outside of their usual partitions, as when partitions were added, so the records of a key may be written out of order.", tp.Topic)})
	}
	if k.left == 0 || len(k.fitting) == 0 {
		delete(s.samples, tp)
	}
}
