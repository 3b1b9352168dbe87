// Package reread reads the topics of a sink task beside its consumer: to learn what they still hold, to find the keys of a sweep, and
// to compare them with replayed dead letters and with the documents of a target.
package reread

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkorder"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// listTimeout keeps a partition without a leader from delaying others for long.
const listTimeout = 2 * time.Second

// Logs reads logs.
type Logs struct {
	Consumer *kgo.Client // lists offsets, since it knows all partitions of the task
	// Fetcher returns the client for fetches, which would otherwise wait for those of the consumer.
	Fetcher func() (*kgo.Client, error)
}

func listed(all kadm.ListedOffsets, p plugin.Place, fallback int64) int64 {
	if o, ok := all.Lookup(p.Topic, p.Partition); ok && o.Err == nil && o.Offset >= 0 {
		return o.Offset
	}
	return fallback
}

// Partitions returns how many a topic has now.
func (l Logs) Partitions(ctx context.Context, topic string) (int, error) {
	described, err := kafka.DescribeTopics(ctx, l.Consumer, []string{topic})
	if len(described) == 0 {
		return 0, err
	}
	return len(described[0].Partitions), kerr.ErrorForCode(described[0].ErrorCode)
}

// Ends returns the high watermarks of topics by partition. Where it cannot, they are [sinkorder.Unlisted] or missing.
func (l Logs) Ends(ctx context.Context, topics ...string) map[string][]int64 {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	// The client's cache would hide new partitions. After an error, the other partitions must not wait for the failed ones.
	described, _ := kafka.DescribeTopics(ctx, l.Consumer, topics)
	offsets, _ := kadm.NewClient(l.Consumer).ListEndOffsets(ctx, topics...)
	ends := map[string][]int64{}
	for _, topic := range topics {
		ends[topic] = nil
	}
	for _, t := range described {
		for i := range int32(len(t.Partitions)) {
			ends[*t.Topic] = append(ends[*t.Topic], listed(offsets, plugin.Place{Topic: *t.Topic, Partition: i}, sinkorder.Unlisted))
		}
	}
	return ends
}

// IsEmpty reports whether a partition is known to have no committed record in [from, to), now or later.
func (l Logs) IsEmpty(ctx context.Context, p plugin.Place, from, to int64) bool {
	if from >= to {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	stable, _ := kadm.NewClient(l.Consumer).ListCommittedOffsets(ctx, p.Topic) // another partition may have no leader
	cl, err := l.Fetcher()
	if err != nil || listed(stable, p, -1) < to {
		return false
	}
	scanner := kafka.Scanner{Client: cl, Topic: p.Topic, Partition: p.Partition, Committed: true, MaxBytes: 64 << 10}
	first, err := scanner.First(ctx, from, to, func(*kgo.Record) bool { return true })
	return err == nil && first == to
}

// Timestamp returns that of the record at an offset, or the zero time if the log no longer has it.
func (l Logs) Timestamp(ctx context.Context, p plugin.Place, offset int64) (at time.Time, _ error) {
	cl, err := l.Fetcher()
	if err != nil {
		return at, err
	}
	scanner := kafka.Scanner{Client: cl, Topic: p.Topic, Partition: p.Partition, MaxBytes: 1}
	err = scanner.Scan(ctx, offset, offset+1, func(r *kgo.Record) bool {
		at = r.Timestamp
		return false
	})
	return at, err
}

// BeginsAtZero reports whether no partition of a topic has lost records at its start. Compaction does not move that.
func (l Logs) BeginsAtZero(ctx context.Context, topic string) (bool, error) {
	starts, err := kafka.Check(kadm.NewClient(l.Consumer).ListStartOffsets(ctx, topic))
	for _, start := range starts[topic] {
		if start.Offset > 0 {
			return false, nil
		}
	}
	return err == nil, err
}

// HasOldGap reports whether records from an offset on were removed that were older than some age.
func (l Logs) HasOldGap(ctx context.Context, p plugin.Place, from int64, age time.Duration) (bool, error) {
	adm := kadm.NewClient(l.Consumer)
	young, err := kafka.Check(adm.ListOffsetsAfterMilli(ctx, time.Now().Add(-age).UnixMilli(), p.Topic))
	to := listed(young, p, 0)
	if err != nil || to <= from {
		return false, err
	}
	cl, err := l.Fetcher()
	if err != nil {
		return false, err
	}
	first, err := kafka.FirstGap(ctx, cl, p.Topic, p.Partition, from, to)
	return first < to, err
}
