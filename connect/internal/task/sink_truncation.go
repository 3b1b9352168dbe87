package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// refuseTruncated stops a [sinkstate.Deduplicator] if a log ends before the group's offset, or did so earlier.
func (s *Sink) refuseTruncated(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	if s.deduplicator == nil || len(logs) == 0 {
		return nil
	}
	marks, err := s.store.Logs(ctx, slices.Collect(maps.Keys(logs)))
	if err != nil {
		return fmt.Errorf("read stored topic ids: %w", err)
	}
	for tp, log := range logs {
		offset := committed[tp.Topic][tp.Partition].EpochOffset().Offset
		if log.isMarkedTruncated(marks[tp]) {
			err = errors.Join(err, s.reusedOffsetsError(tp, s.deduplicator))
		} else if v, _ := log.classify(tp, offset, s.committedLogs[tp]); v == beyondEnd {
			err = errors.Join(err, s.markTruncated(ctx, tp, offset))
		}
	}
	return err
}

// truncationMark includes the log id, so that it does not apply to a re-created topic.
func truncationMark(id kafka.LogID) string { return truncatedLog + " " + id.String() }

// markTruncated records that a log has lost records before next, and returns the error that stops the task.
// Only another log id shows that the topic was re-created instead. Without an id the mark is stored too, because the next task
// could not detect the truncation once the log had grown.
func (s *Sink) markTruncated(ctx context.Context, tp plugin.Place, next int64) error {
	current, _ := kafka.LogIDs(ctx, s.cl, []string{tp.Topic})
	if id, known := current[tp.Topic]; known && id != s.logs[tp.Topic] {
		return errRejoin
	}
	s.buffer.setTruncated()
	ctx, cancel := WithGracePeriod(ctx)
	defer cancel()
	mark, err := truncatedLog, s.truncationError(tp, next)
	if s.deduplicator != nil {
		mark, err = truncationMark(s.logs[tp.Topic]), s.reusedOffsetsError(tp, s.deduplicator)
	}
	return errors.Join(err, s.setLogs(ctx, map[plugin.Place]string{tp: mark}))
}

func (s *Sink) reusedOffsetsError(tp plugin.Place, d sinkstate.Deduplicator) error {
	return fmt.Errorf("the log of %s-%d ended before the sink's offset, as after a restore or an unclean election, so new records "+
		"would be taken for duplicates. To continue, %s. Then %s", tp.Topic, tp.Partition, d.TruncationAdvice(), s.recoveryAdvice())
}
