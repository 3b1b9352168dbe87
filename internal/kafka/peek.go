package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Peek returns the committed records that one fetch finds at an offset, without transaction markers, and the offset at which to
// continue. It uses a client that does not consume, and does not wait for new records. It may find none in tiered storage.
func Peek(ctx context.Context, cl *kgo.Client, topic string, partition int32, from int64) (_ []*kgo.Record, next int64, _ error) {
	raw, _, err := fetchAt(ctx, cl, topic, partition, from, true)
	if raw == nil {
		return nil, from, cmp.Or(err, fmt.Errorf("read %s-%d: the user may not read it, or it is not available", topic, partition))
	}
	read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: partition,
	}, raw, kgo.DefaultDecompressor(), nil)
	return read.Records, next, read.Err
}
