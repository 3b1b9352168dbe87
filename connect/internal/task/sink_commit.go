package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// sendDeadLetters produces dead letters. It must be called before the offsets move past their records.
func (s *Sink) sendDeadLetters(ctx context.Context, deadLetters []*kgo.Record) error {
	if len(deadLetters) == 0 {
		return nil
	}
	var err error
	if s.producer != nil {
		err = s.sendInTransaction(ctx, deadLetters)
	} else {
		err = kafka.Produce(ctx, cmp.Or(s.dlq, s.cl), deadLetters...)
	}
	if err != nil {
		return fmt.Errorf("dead letter to %s: %w", s.DLQTopic, err)
	}
	return nil
}

// sendInTransaction begins a transaction with all of its dead letters. The producer is idle while there are none, so the
// broker may have expired its transactional id (after a week by default). The task then continues with a new producer.
func (s *Sink) sendInTransaction(ctx context.Context, deadLetters []*kgo.Record) error {
	err := s.producer.Send(ctx, deadLetters, false)
	if !errors.Is(err, kerr.InvalidProducerIDMapping) {
		return err
	}
	producer, err := s.openProducer(ctx)
	if err != nil {
		return err
	}
	s.producer.Close()
	s.producer = producer
	return s.producer.Send(ctx, deadLetters, false)
}

// commitOffsets sends the dead letters that were held, and commits offsets, in one transaction if the task has a producer.
func (s *Sink) commitOffsets(ctx context.Context, offsets []kafka.Offset, deadLetters []*kgo.Record) (abortable bool, err error) {
	if err := s.sendDeadLetters(ctx, deadLetters); err != nil {
		return false, err
	}
	commit := func() error { return kafka.CommitOffsets(ctx, s.cl, offsets, s.guard.Check) }
	add := func() error { return s.producer.AddOffsets(ctx, s.Group, s.cl, offsets, s.guard.Check) }
	if s.producer == nil || !s.producer.InTransaction() { // the client does not commit a transaction without records
		err = kafka.RetryStaleEpoch(ctx, s.cl, commit)
	} else if err = kafka.RetryStaleEpoch(ctx, s.cl, add); err == nil {
		return false, s.producer.Commit(ctx)
	} else if errors.Is(err, kerr.UnknownTopicOrPartition) { // the dead letters are the only copy of a deleted topic's records
		return false, errors.Join(err, s.producer.Commit(ctx))
	}
	return isAbortable(err), err
}

// commit commits the offsets of items, in the same transaction as their dead letters. The records are already written,
// so a stopping task gets a grace period to finish the commit.
func (s *Sink) commit(taskCtx context.Context, items []item) error {
	ctx, cancel := WithGracePeriod(taskCtx)
	defer cancel()
	spans := s.spans(items)
	offsets := make([]kafka.Offset, len(spans))
	for i, span := range spans {
		offsets[i] = kafka.Offset{Topic: span.Topic, Partition: span.Partition, Next: span.Next, Metadata: s.metadata(span.Place)}
	}
	var deadLetters []*kgo.Record
	for i := range items {
		if items[i].held != nil {
			deadLetters = append(deadLetters, items[i].held)
		}
	}
	abortable, err := s.commitOffsets(ctx, offsets, deadLetters)
	if s.producer == nil || !abortable {
		return err
	}
	s.Logger.Debug("a rebalance interrupted the commit; the uncommitted records are redelivered")
	s.rewind(items, s.takeAhead())
	if err := s.producer.Abort(ctx); err != nil {
		return err
	}
	// Polls return records while the member rejoins. Without a backoff, the task would write this batch to the target
	// in a tight loop until the rebalance ends.
	s.cl.AllowRebalance()
	env.Sleep(taskCtx, env.RealClock(), abortBackoff)
	return nil
}
