package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SkipEmptyTail returns the offset behind what is committed at next and has no records, which
// compaction may leave: the client does not tell of such batches, so whoever waits for the end of a
// partition would wait for ever. It returns next if there is a record, or if nobody knows yet.
func SkipEmptyTail(ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64) (int64, error) {
	past, _, err := Tail(ctx, cl, topic, partition, next, true)
	return past, err
}

// Tail is [SkipEmptyTail] for a reader of committed records, to which aborted ones are none,
// or of all. It also returns the high watermark, or -1 if nobody knows yet.
func Tail(ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64, committed bool) (past, end int64, err error) {
	raw, err := fetchAt(ctx, cl, topic, partition, next, committed)
	if raw == nil {
		return next, -1, err
	}
	readable, isolation := raw.HighWatermark, kgo.ReadUncommitted()
	if committed {
		readable, isolation = raw.LastStableOffset, kgo.ReadCommitted()
	}
	read, after := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: next, IsolationLevel: isolation, Topic: topic, Partition: partition,
	}, raw, kgo.DefaultDecompressor(), nil)
	switch {
	case read.Err != nil || len(read.Records) > 0: // the reader gets them, or meets the batch that cannot be read
	case after > next:
		next = after
	case len(raw.RecordBatches) == 0 && readable > next:
		next = readable
	}
	return next, raw.HighWatermark, nil //nolint:nilerr // the reader reports a batch that cannot be read
}

// fetchAt fetches from the leader of a partition without waiting. Without an answer that
// counts it returns nil, and the caller asks again.
func fetchAt(
	ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64, committed bool,
) (*kmsg.FetchResponseTopicPartition, error) {
	topics, err := kadm.NewClient(cl).ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return nil, err
	}
	leader, ok := topics[topic].Partitions[partition]
	if !ok || leader.Leader < 0 {
		return nil, nil // there will be one
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = 100, 1<<20, -1
	if committed {
		req.IsolationLevel = 1
	}
	of, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	of.Topic, of.TopicID = topic, topics[topic].ID
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, next, 1<<20
	of.Partitions = append(of.Partitions, part)
	req.Topics = append(req.Topics, of)
	answer, err := cl.Broker(int(leader.Leader)).Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("read %s-%d: %w", topic, partition, err)
	}
	resp, ok := answer.(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil, nil
	}
	return &resp.Topics[0].Partitions[0], nil
}
