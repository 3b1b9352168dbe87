package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SkipEmptyTail returns the offset after the committed range at next that has no records, which compaction can leave.
// The client does not report such batches, so a caller waiting for the end offset would wait forever. It returns next
// if there is a record, or if the result is not known yet.
func SkipEmptyTail(ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64) (int64, error) {
	skipTo, _, err := Tail(ctx, cl, topic, partition, next, true)
	return skipTo, err
}

// Tail is [SkipEmptyTail] with a choice of isolation level. If committed is set, aborted records are skipped too. It
// also returns the high watermark, or -1 if that is not known yet.
func Tail(ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64, committed bool) (skipTo, end int64, err error) {
	raw, leader, err := fetchAt(ctx, cl, topic, partition, next, committed)
	if errors.Is(err, ErrDownloading) {
		err = nil
	}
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
	case read.Err != nil || len(read.Records) > 0: // the reader will get the records, or the error
	case after > next:
		next = after
	case len(raw.RecordBatches) == 0 && readable > next && ConfirmGap(ctx, leader, topic, partition, next) == nil:
		next = readable
	}
	return next, raw.HighWatermark, nil //nolint:nilerr // the reader reports a batch that cannot be read
}

// fetchAt fetches from a partition's leader with a minimal wait. It returns nil if there is no usable response, and the
// caller retries.
func fetchAt(
	ctx context.Context, cl *kgo.Client, topic string, partition int32, next int64, committed bool,
) (*kmsg.FetchResponseTopicPartition, *kgo.Broker, error) {
	topics, err := kadm.NewClient(cl).ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	leader, ok := topics[topic].Partitions[partition]
	if !ok || leader.Leader < 0 {
		return nil, nil, nil // no leader yet
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = 100, 1<<20, -1
	if committed {
		req.IsolationLevel = 1
	}
	reqTopic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	reqTopic.Topic, reqTopic.TopicID = topic, topics[topic].ID
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, next, 1<<20
	reqTopic.Partitions = append(reqTopic.Partitions, part)
	req.Topics = append(req.Topics, reqTopic)
	broker := cl.Broker(int(leader.Leader))
	raw, err := broker.Request(ctx, req)
	if err != nil {
		return nil, nil, fmt.Errorf("read %s-%d: %w", topic, partition, err)
	}
	resp, ok := raw.(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, nil, nil
	}
	switch result := &resp.Topics[0].Partitions[0]; result.ErrorCode {
	case 0:
		return result, broker, nil
	case kerr.ReplicaNotAvailable.Code:
		return nil, nil, ConfirmGap(ctx, broker, topic, partition, next)
	}
	return nil, nil, nil
}
