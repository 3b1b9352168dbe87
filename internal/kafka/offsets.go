package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Offset is the next offset of a partition, with what its group notes beside it.
type Offset struct {
	Topic     string
	Partition int32
	Next      int64
	Metadata  string
}

// CommitOffsets commits offsets of the group that cl is a member of. It returns the first
// answer that is no success. A commit waits for a rebalance that runs, and goes out in the generation behind it, unless
// the member does not hold the partitions any more.
func CommitOffsets(ctx context.Context, cl *kgo.Client, offsets []Offset, holds CheckMember) error {
	next := map[string]map[int32]kgo.EpochOffset{}
	type place struct {
		topic     string
		partition int32
	}
	metadata := map[place]string{}
	for _, o := range offsets {
		if next[o.Topic] == nil {
			next[o.Topic] = map[int32]kgo.EpochOffset{}
		}
		next[o.Topic][o.Partition] = kgo.EpochOffset{Epoch: -1, Offset: o.Next}
		metadata[place{o.Topic, o.Partition}] = o.Metadata
	}
	ctx = kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error { // which has the generation
		if err := holds.ask(req.MemberID); err != nil {
			return err
		}
		for i := range req.Topics {
			t := &req.Topics[i]
			for j := range t.Partitions {
				text := metadata[place{t.Topic, t.Partitions[j].Partition}]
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

// CheckOffsets takes the results of a request that lists offsets, and adds the error of any partition.
func CheckOffsets(offsets kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if err == nil {
		err = offsets.Error()
	}
	return offsets, err
}
