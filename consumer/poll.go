package consumer

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/kafka"
)

// read polls until ctx ends. No partition moves between a poll that brings something and
// AllowRebalance, so records never come of a partition that is gone.
func (s *session) read(ctx context.Context) {
	for {
		s.settleDown(ctx)
		room := s.steer()
		if room == 0 {
			poke(s.full)
			select {
			case <-ctx.Done():
				return
			case <-s.room:
			}
			continue
		}
		fetches := s.cl.PollRecords(ctx, room)
		if ctx.Err() != nil {
			return
		}
		for _, e := range fetches.Errors() {
			if err := s.unread(e); err != nil {
				s.fail(err)
				return
			}
		}
		s.add(fetches)
		s.cl.AllowRebalance()
	}
}

// settleDown gives quick handlers a moment to get through most of what is in memory. A pause makes the client drop what it has
// fetched, so only partitions that are slow should pause.
func (s *session) settleDown(ctx context.Context) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for range int(look / time.Millisecond) {
		s.mu.Lock()
		calm := s.flow.Calm()
		s.mu.Unlock()
		if calm {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// unread returns an error of a fetch that ends the run. The client tries again by itself.
func (s *session) unread(e kgo.FetchError) error {
	switch kafka.ClassifyPoll(e.Err) {
	case kafka.PollDataLoss:
		s.c.Logger.Warn("records are gone before they were read", slog.String("topic", e.Topic), slog.Int("partition", int(e.Partition)), slog.Any("error", e.Err))
	case kafka.PollUnknownTopic:
		return fmt.Errorf("topic %s was deleted: %w", e.Topic, e.Err)
	case kafka.PollFatal:
		return fmt.Errorf("read %s: %w", e.Topic, e.Err)
	default:
		s.c.Logger.Warn("cannot read for now", slog.String("topic", e.Topic), slog.Int("partition", int(e.Partition)), slog.Any("error", e.Err))
	}
	return nil
}

func (s *session) add(fetches kgo.Fetches) {
	s.mu.Lock()
	fetches.EachPartition(func(from kgo.FetchTopicPartition) {
		at := flow.Place{Topic: from.Topic, Partition: from.Partition}
		if p := s.flow.Part(at); p != nil {
			s.flow.SetEnd(at, from.LastStableOffset)
			if s.flow.Add(p, from.Records) {
				s.c.Logger.Warn("a partition is read from an earlier offset than expected; it has lost records, or its commit was beyond its end",
					slog.String("record", place(from.Records[0])))
			}
		}
	})
	s.after()
}
