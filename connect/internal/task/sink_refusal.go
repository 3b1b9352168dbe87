package task

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// refusal returns why the task cannot resume a partition, or nil. stored is its log id in the target, or a mark.
func (s *Sink) refusal(ctx context.Context, tp plugin.Place, log partitionLog, r sinkposition.Resume, stored string) error {
	switch next := r.Stored.Offset; {
	case s.deduplicator != nil && log.isMarkedTruncated(stored):
		return s.reusedOffsetsError(tp, s.deduplicator)
	case !r.Refused:
		return nil
	case r.Stored.Validity == sinkposition.BeyondCopy: // the stored id stays, so the offset is refused also when the log has grown past it
		return s.beyondCopyError(tp, next, r.Stored.CopyEnd)
	case r.Stored.Validity == sinkposition.Unpromoted:
		return fmt.Errorf("the target has offset %d for %s-%d of the source cluster: %w. Then restart the task",
			next, tp.Topic, tp.Partition, log.lineage.CheckPromoted(tp.Topic))
	case r.Stored.Validity == sinkposition.OtherCluster:
		return fmt.Errorf("the target has offset %d for %s-%d of the cluster %s, but this is the cluster %s. Connect the worker to that "+
			"cluster again, or %s", next, tp.Topic, tp.Partition, kafka.ParseLogID(stored).Cluster, log.id.Cluster, s.recoveryAdvice())
	case stored == truncatedLog:
		return s.truncationError(tp, next)
	default:
		return s.markTruncated(ctx, tp, next)
	}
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

func (s *Sink) truncationError(tp plugin.Place, next int64) error {
	return fmt.Errorf("the target has offset %d for %s-%d, but the log there ended before it: the topic was re-created, restored or "+
		"truncated, and the same offsets now hold other records. To continue, %s", next, tp.Topic, tp.Partition, s.recoveryAdvice())
}

func (s *Sink) recoveryAdvice() string {
	return fmt.Sprintf("stop the connector (PUT /connectors/%[1]s/stop), then either reset its offsets to read the topics from their start "+
		"(DELETE /connectors/%[1]s/offsets) or set them (PATCH /connectors/%[1]s/offsets), and resume it", s.Connector)
}
