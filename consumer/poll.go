package consumer

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// pollLoop polls until ctx is done. Rebalances are blocked between a non-empty poll and AllowRebalance, so records of
// a revoked partition are never added.
func (s *session) pollLoop(ctx context.Context) {
	for {
		s.awaitFreeMemory(ctx)
		capacity := s.applyFetchPlan()
		if capacity == 0 {
			env.Notify(s.commitNow)
			select {
			case <-ctx.Done():
				return
			case <-s.pollWake:
			}
			continue
		}
		fetches := s.cl.PollRecords(ctx, capacity)
		if ctx.Err() != nil {
			return
		}
		for _, e := range fetches.Errors() {
			if err := s.checkFetchError(e); err != nil {
				s.fail(err)
				return
			}
		}
		s.add(fetches)
		s.cl.AllowRebalance()
	}
}

// awaitFreeMemory briefly lets fast handlers work through the buffered records. Pausing a partition makes the client
// discard what it has prefetched, so only slow partitions should be paused.
func (s *session) awaitFreeMemory(ctx context.Context) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for range int(checkInterval / time.Millisecond) {
		s.mu.Lock()
		free := s.flow.MostlyFree()
		s.mu.Unlock()
		if free {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// checkFetchError returns an error if a fetch error is fatal. It logs the others, which the client retries.
func (s *session) checkFetchError(e kgo.FetchError) error {
	switch kafka.ClassifyPoll(e.Err) {
	case kafka.PollDataLoss:
		s.c.Logger.Warn("data loss: records were removed before they were read", slog.String("topic", e.Topic),
			slog.Int("partition", int(e.Partition)), slog.Any("error", e.Err))
	case kafka.PollUnknownTopic:
		return fmt.Errorf("topic %s was deleted: %w", e.Topic, e.Err)
	case kafka.PollFatal:
		return fmt.Errorf("read %s: %w", e.Topic, e.Err)
	default:
		s.c.Logger.Warn("fetch failed; will retry", slog.String("topic", e.Topic), slog.Int("partition", int(e.Partition)),
			slog.Any("error", e.Err))
	}
	return nil
}

func (s *session) add(fetches kgo.Fetches) {
	s.mu.Lock()
	fetches.EachPartition(func(from kgo.FetchTopicPartition) {
		tp := flow.TopicPartition{Topic: from.Topic, Partition: from.Partition}
		if p := s.flow.Partition(tp); p != nil {
			s.flow.SetEnd(tp, from.LastStableOffset)
			if s.flow.Add(p, from.Records) {
				s.c.Logger.Warn("a partition is read from an earlier offset than expected; it has lost records, or its commit was beyond its end",
					slog.String("record", recordPosition(from.Records[0])))
			}
		}
	})
	s.unlockAndNotify()
}
