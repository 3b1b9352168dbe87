package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// verify checks that fetched records come from the logs that adjustOffsets saw, and do not precede the target's offsets.
// It goes on after an error, because a truncated log that has grown again must be marked now or never.
func (s *Sink) verify(ctx context.Context, b *sinkBatch) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range b.fetches {
		for _, t := range f.Topics {
			if id := kafka.TopicID(t.TopicID); id != "" && id != s.logs[t.Topic].Topic {
				err = cmp.Or(err, errRejoin)
				continue
			}
			for _, p := range t.Partitions {
				err = cmp.Or(err, s.verifyPartition(ctx, b, t.Topic, &p))
			}
		}
	}
	return err
}

func (s *Sink) verifyPartition(ctx context.Context, b *sinkBatch, topic string, p *kgo.FetchPartition) error {
	tp, f := plugin.Place{Topic: topic, Partition: p.Partition}, sinkposition.Fetch{Start: p.LogStartOffset, First: sinkposition.None, ResetTo: sinkposition.None}
	if lost, ok := errors.AsType[*kgo.ErrDataLoss](p.Err); ok {
		f.ResetTo = lost.ResetTo
	}
	if len(p.Records) > 0 {
		f.First = p.Records[0].Offset
	}
	if held := s.lastHeld(b, tp); held != nil {
		// The machine knows only what was written. It decides anew after an assignment.
		if f.ResetTo != sinkposition.None || f.First != sinkposition.None && (f.First <= held.Offset || f.Start > held.Offset+1) {
			return errRejoin
		}
		return nil
	}
	c := s.positions.Fetched(tp, f)
	if c.Truncated != sinkposition.None {
		return s.markTruncated(ctx, tp, c.Truncated)
	}
	if err := s.reportGap(ctx, tp, c.Gap); err != nil || c.Outdated == sinkposition.None {
		return err
	}
	if c.Outdated != 0 {
		if err := s.keeper.WriteKept(ctx, nil, []plugin.Span{{Place: tp, From: c.Outdated}}); err != nil {
			return err
		}
	}
	s.positions.Replaced(tp)
	return s.setLogs(ctx, map[plugin.Place]string{tp: s.logs[topic].String()})
}

// checkTarget periodically compares the offsets of the task, the logs, the target and the group.
func (s *Sink) checkTarget(ctx context.Context) error {
	if time.Since(s.targetChecked) < cmp.Or(s.checkInterval, targetCheckInterval) {
		return nil
	}
	s.targetChecked = time.Now()
	if ticker, ok := s.sink.(sinkstate.Ticker); ok {
		done := stall.Watch(ctx, "a write to the target")
		err := ticker.Tick(ctx)
		if done(); err != nil && ctx.Err() == nil {
			return err
		}
	}
	if err := s.reportEmptied(ctx); err != nil || s.keeper == nil {
		return err
	}
	if err := s.compareWithTarget(ctx); err != nil {
		return err
	}
	return s.catchUpGroup(ctx)
}

// catchUpGroup commits the offsets that a previous task has stored only in the target. The group would otherwise show a lag until the
// partition gets another record.
func (s *Sink) catchUpGroup(ctx context.Context) error {
	var behind []kafka.Offset
	s.mu.Lock()
	for tp, next := range s.positions.Uncommitted(s.owns) {
		behind = append(behind, kafka.Offset{Topic: tp.Topic, Partition: tp.Partition, Next: next, Metadata: s.offsetMetadata(tp)})
	}
	s.mu.Unlock()
	if len(behind) == 0 {
		return nil
	}
	if abortable, err := s.commitOffsets(ctx, behind, nil); abortable || ctx.Err() != nil {
		return nil // the next check tries again
	} else if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range behind {
		s.positions.Committed(plugin.Place{Topic: o.Topic, Partition: o.Partition})
	}
	return nil
}

// compareWithTarget makes the task rejoin, and so resume at the target's offsets, if one of them has gone back, as after a restore or a
// failover. A write detects that only for its own partitions, so a quiet partition would lack its last records indefinitely.
func (s *Sink) compareWithTarget(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	written := s.positions.Written(s.owns)
	if len(written) == 0 {
		return nil
	}
	inTarget, err := s.kept(ctx, slices.Collect(maps.Keys(written)))
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("read offsets from the target: %w", err)
	}
	_, detects := s.keeper.(LossDetector)
	for tp, next := range written {
		if stored, has := inTarget[tp]; err == nil && (has || detects) && stored < next {
			s.Logger.Warn("the target has gone back to an earlier offset, so the sink writes the later records again",
				slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("offset", stored))
			return errRejoin
		}
	}
	return nil
}

// watchTopics makes the task rejoin when one of its topics is re-created. The client would keep fetching the old topic id.
// It also does when a topic begins or ceases to be mirrored; see [anchors].
func (s *Sink) watchTopics(ctx context.Context) {
	tick := time.NewTicker(logCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s.mu.Lock()
		known, mirrored := maps.Clone(s.logs), maps.Clone(s.anchors.mirrored)
		s.mu.Unlock()
		if len(known) == 0 {
			continue
		}
		current, _ := kafka.Lineages(ctx, s.cl, slices.Collect(maps.Keys(known))) // on error, retry at the next tick
		for topic, l := range current {
			if l.ID != known[topic] {
				s.Logger.Warn("the topic was re-created", slog.String("topic", topic))
				s.stopPolling(errRejoin)
			} else if l.Origin.ReadOnly() != mirrored[topic] {
				s.stopPolling(errRejoin)
			}
		}
	}
}
