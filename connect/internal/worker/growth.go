package worker

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// Compaction works within a partition. After partitions were added, a row's old record stays in its old partition for good, and its
// tombstone is in the new one. Invariant: such a topic keeps its tombstones, or a reader that starts later would get deleted rows.

// keepTombstones is the delete.retention.ms of such a topic. Kafka adds it to a timestamp, so the largest number would overflow.
const keepTombstones = 100 * 365 * 24 * time.Hour

// followGrowth makes a topic keep its tombstones if it has more partitions than the worker has compacted it with. It updates the
// origin, which the caller stores.
func (t *tableTopics) followGrowth(ctx context.Context, origin *marktopic.Origin, partitions int) error {
	if origin.Partitions == 0 || partitions <= origin.Partitions {
		return nil
	}
	if err := t.worker.holdTombstones(ctx, t.values, origin.Topic); err != nil {
		return err
	}
	origin.Partitions = 0
	return nil
}

// watchGrowth looks for added partitions while the task runs. Tombstones last a week, so it is in no hurry.
func (t *tableTopics) watchGrowth(ctx context.Context) {
	for env.Sleep(ctx, env.RealClock(), compactionInterval) {
		if err := t.checkGrowth(ctx); err != nil && ctx.Err() == nil {
			t.log.Warn("the task cannot follow the partitions of its topics", slog.Any("error", err))
		}
	}
}

func (t *tableTopics) checkGrowth(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.claimed) == 0 {
		return nil
	}
	cl, err := t.client()
	if err != nil {
		return err
	}
	found, err := kafka.DescribeTopics(ctx, cl, slices.Collect(maps.Keys(t.claimed)))
	if err != nil {
		return err
	}
	for _, topic := range found {
		origin := t.claimed[*topic.Topic]
		if err := t.followGrowth(ctx, &origin, len(topic.Partitions)); err != nil {
			return err
		}
		t.claimed[*topic.Topic] = origin // the next claim stores it
	}
	return nil
}
