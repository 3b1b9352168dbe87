package client

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// RetryLog follows the committed records of an app's retry log.
type RetryLog struct{ table *kafka.Table }

// OpenRetryLog passes the records that are in a topic to apply, and then those that are added. apply may keep their slices.
func OpenRetryLog(ctx context.Context, c kafka.Cluster, topic string, apply func(*runtime.Message)) (*RetryLog, error) {
	table, err := kafka.OpenTable(ctx, c, topic, func(r *kgo.Record) { apply(cloneRecord(r)) })
	if err != nil {
		return nil, classifyLookup(err)
	}
	return &RetryLog{table}, nil
}

// refreshTimeout limits how long an open transaction keeps a worker from its other tasks.
const refreshTimeout = 2 * time.Second

// Refresh waits for all records that the topic has now. It returns a [runtime.ErrRetry] if that takes long.
func (l *RetryLog) Refresh(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	err := l.table.Refresh(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: a transaction is open in the retry log, or its broker is slow", runtime.ErrRetry)
	}
	return classifyLookup(err)
}

// Err returns why the log is no longer followed, or nil.
func (l *RetryLog) Err() error { return l.table.Err() }

// Close stops following the log.
func (l *RetryLog) Close() { l.table.Close() }

// FirstUnread returns, for each partition of a topic, the first record that the group has not read. A partition's offset may have expired, so
// without one only the records since a time count.
func (a *Admin) FirstUnread(ctx context.Context, topic runtime.Topic, since time.Time) (first []*runtime.Message, _ error) {
	var tps []runtime.TopicPartition
	times := map[runtime.TopicPartition]int64{}
	for partition := range topic.Partitions {
		tp := runtime.TopicPartition{Topic: topic.Name, Partition: partition}
		tps, times[tp] = append(tps, tp), since.UnixMilli()
	}
	starts, startErr := a.Starts(ctx, tps)
	ends, endErr := a.Readable(ctx, tps)
	commits, commitErr := a.LastCommits(ctx, tps)
	from, err := a.FirstAt(ctx, times)
	if err = cmp.Or(startErr, endErr, commitErr, err); err != nil {
		return nil, err
	}
	for tp, c := range commits {
		if c.Offset >= 0 {
			from[tp] = max(c.Offset, starts[tp])
		}
	}
	for tp, offset := range from {
		s := kafka.Scanner{Client: a.cl, Topic: tp.Topic, Partition: tp.Partition, Committed: true}
		if err := s.Scan(ctx, offset, ends[tp], func(r *kgo.Record) bool {
			first = append(first, cloneRecord(r))
			return false
		}); err != nil {
			return nil, err
		}
	}
	return first, nil
}

// Scan passes on the committed records of a topic, each partition in order.
func (a *Admin) Scan(ctx context.Context, topic string, visit func(*runtime.Message)) error {
	ends, err := kafka.Check(kadm.NewClient(a.cl).ListCommittedOffsets(ctx, topic))
	for partition, end := range ends[topic] {
		if err == nil {
			s := kafka.Scanner{Client: a.cl, Topic: topic, Partition: partition, Committed: true}
			err = s.Scan(ctx, 0, end.Offset, func(r *kgo.Record) bool { visit(cloneRecord(r)); return true })
		}
	}
	return classifyLookup(err)
}

// cloneRecord returns a message that does not keep the whole fetch in memory.
func cloneRecord(r *kgo.Record) *runtime.Message {
	m := &runtime.Message{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}
	m.Key, m.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
	for _, h := range r.Headers {
		m.Headers = append(m.Headers, runtime.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return m
}
