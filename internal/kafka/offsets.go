package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Offset is the next offset to read in a partition, with its commit metadata.
type Offset struct {
	Topic     string
	Partition int32
	Next      int64
	Metadata  string
}

// CommitOffsets commits offsets for the group that cl is a member of, and returns the first error. The commit waits for
// a rebalance in progress and is sent in the new generation, unless check reports that the partitions were lost.
func CommitOffsets(ctx context.Context, cl *kgo.Client, offsets []Offset, check CheckMember) error {
	next := map[string]map[int32]kgo.EpochOffset{}
	type topicPartition struct {
		topic     string
		partition int32
	}
	metadata := map[topicPartition]string{}
	for _, o := range offsets {
		if next[o.Topic] == nil {
			next[o.Topic] = map[int32]kgo.EpochOffset{}
		}
		next[o.Topic][o.Partition] = kgo.EpochOffset{Epoch: -1, Offset: o.Next}
		metadata[topicPartition{o.Topic, o.Partition}] = o.Metadata
	}
	ctx = kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error { // the generation is fixed by now
		if err := check.run(req.MemberID); err != nil {
			return err
		}
		for i := range req.Topics {
			t := &req.Topics[i]
			for j := range t.Partitions {
				text := metadata[topicPartition{t.Topic, t.Partitions[j].Partition}]
				t.Partitions[j].Metadata = &text
			}
		}
		return nil
	})
	var failed error
	cl.CommitOffsetsSync(ctx, next, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if failed = err; err != nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil && failed == nil {
					failed = fmt.Errorf("offset of %s-%d: %w", t.Topic, p.Partition, err)
				}
			}
		}
	})
	return failed
}
