package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/env"
)

// scanner reads a range of one partition with individual fetch requests. Unlike a consumer, it can see that offsets
// have no readable record because they were aborted or compacted away.
type scanner struct {
	topicPartition
	client    *kgo.Client
	committed bool             // read_committed
	metadata  kadm.TopicDetail // reloaded after an error
}

// scan calls visit for each record in [from, to) except markers, until visit returns false.
func (s *scanner) scan(ctx context.Context, from, to int64, visit func(*kgo.Record) bool) error {
	for from < to {
		records, next, err := s.fetchWithRetries(ctx, from, to)
		if err != nil {
			return fmt.Errorf("%s-%d: %w", s.topic, s.partition, err)
		}
		for _, r := range records {
			if r.Offset >= to || !visit(r) {
				return nil
			}
		}
		from = next
	}
	return nil
}

// first returns the offset of the first record in [from, to) that matches, or to.
func (s *scanner) first(ctx context.Context, from, to int64, match func(*kgo.Record) bool) (int64, error) {
	found := to
	err := s.scan(ctx, from, to, func(r *kgo.Record) bool {
		if match(r) {
			found = r.Offset
		}
		return found == to
	})
	return found, err
}

// last returns the offset at which the last n records of [from, to) begin. It reads backwards in growing steps.
func (s *scanner) last(ctx context.Context, from, to, n int64) (int64, error) {
	for step := n; to-from > n; step *= 2 {
		begin := max(from, to-step)
		var offsets []int64
		err := s.scan(ctx, begin, to, func(r *kgo.Record) bool {
			offsets = append(offsets, r.Offset)
			return true
		})
		if err != nil {
			return 0, err
		}
		if extra := int64(len(offsets)) - n; extra >= 0 {
			return offsets[extra], nil
		}
		to, n = begin, n-int64(len(offsets))
	}
	return from, nil
}

// fetchWithRetries retries a fetch for long enough to survive a leader change.
func (s *scanner) fetchWithRetries(ctx context.Context, at, to int64) ([]*kgo.Record, int64, error) {
	for deadline := time.Now().Add(cli.ConnectTimeout); ; {
		records, next, err := s.fetch(ctx, at, to)
		brokerErr, isBrokerErr := errors.AsType[*kerr.Error](err)
		if err == nil || isBrokerErr && !brokerErr.Retriable || time.Now().After(deadline) {
			return records, next, err
		}
		s.metadata = kadm.TopicDetail{}
		if !env.Sleep(ctx, env.RealClock(), 100*time.Millisecond) {
			return nil, 0, ctx.Err()
		}
	}
}

// fetch sends one request. It returns records, and the offset for the next request.
func (s *scanner) fetch(ctx context.Context, at, to int64) ([]*kgo.Record, int64, error) {
	opts := kgo.ProcessFetchPartitionOpts{Offset: at, Topic: s.topic, Partition: s.partition, KeepControlRecords: true}
	raw, err := s.request(ctx, at)
	if errors.Is(err, kerr.OffsetOutOfRange) { // retention may have removed it meanwhile
		starts, errList := kadm.NewClient(s.client).ListStartOffsets(ctx, s.topic)
		if start := starts[s.topic][s.partition].Offset; errList == nil && start > at {
			return nil, start, nil
		}
	}
	if err != nil {
		return nil, 0, err
	}
	readable := raw.HighWatermark
	if s.committed {
		opts.IsolationLevel, readable = kgo.ReadCommitted(), raw.LastStableOffset
	}
	fetched, next := kgo.ProcessFetchPartition(opts, raw, kgo.DefaultDecompressor(), nil)
	switch {
	case fetched.Err != nil || next > at:
		return slices.DeleteFunc(fetched.Records, func(r *kgo.Record) bool { return r.Attrs.IsControl() }), next, fetched.Err
	case len(raw.RecordBatches) == 0 && readable >= to:
		return nil, to, nil // compaction has removed the rest
	}
	return nil, 0, kerr.OffsetNotAvailable // a new leader's high watermark has not caught up yet
}

func (s *scanner) request(ctx context.Context, at int64) (*kmsg.FetchResponseTopicPartition, error) {
	if s.metadata.Partitions == nil {
		metadata, err := kadm.NewClient(s.client).Metadata(ctx, s.topic)
		if err != nil {
			return nil, err
		}
		s.metadata = metadata.Topics[s.topic]
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.partition, at, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.topic, TopicID: s.metadata.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if s.committed {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, s.client.Broker(int(s.metadata.Partitions[s.partition].Leader)))
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 { // as for a client that is over its quota
		return nil, fmt.Errorf("the fetch response is missing the partition (error code %d); try again", resp.ErrorCode)
	}
	raw := &resp.Topics[0].Partitions[0]
	return raw, kerr.ErrorForCode(raw.ErrorCode)
}
