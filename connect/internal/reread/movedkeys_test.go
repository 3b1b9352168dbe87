package reread

import (
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestKeysShowThatPartitionsWereAdded(t *testing.T) {
	t.Parallel()
	for name, hasher := range map[string]kgo.PartitionerHasher{"Java": nil, "librdkafka": kgo.SaramaHasher(crc32.ChecksumIEEE)} {
		for _, before := range []int{1, 2, 3, 4} {
			partitioner, records := kgo.StickyKeyPartitioner(hasher).ForTopic(""), []*kgo.Record{{}}
			for i := range 100 {
				if r := (&kgo.Record{Key: fmt.Append(nil, i)}); partitioner.Partition(r, before) == 0 {
					records = append(records, r)
				}
			}
			k := newKeySample(4)
			for _, r := range records {
				k.add(r)
			}
			if (len(k.fitting) == 0) != (before < 4) {
				t.Errorf("%s with %d partitions: %d partitioners fit", name, before, len(k.fitting))
			}
		}
	}
}
