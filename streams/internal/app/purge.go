package app

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime"
)

const (
	defaultPurgeInterval = 30 * time.Second
	// purgeStep is how much event time must have passed before a changelog is purged again.
	purgeStep = time.Hour
)

// purger deletes records.
type purger interface {
	FirstAt(ctx context.Context, times map[TopicPartition]int64) (map[TopicPartition]int64, error)
	DeleteRecords(ctx context.Context, before map[TopicPartition]int64) error
}

// purge periodically deletes processed records from repartition topics, and expired windows from changelogs.
func (a *App) purge(ctx context.Context, admin purger, workers []*runtime.Worker) {
	tick := time.NewTicker(cmp.Or(max(0, a.config.PurgeInterval), defaultPurgeInterval))
	defer tick.Stop()
	purgedAt := map[TopicPartition]int64{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		a.purgeOnce(ctx, admin, workers, purgedAt)
	}
}

func (a *App) purgeOnce(ctx context.Context, admin purger, workers []*runtime.Worker, purgedAt map[TopicPartition]int64) {
	if a.config.PurgeInterval > 0 {
		a.purgeRepartitions(ctx, admin, workers)
	}
	a.purgeChangelogs(ctx, admin, workers, purgedAt)
}

func (a *App) purgeRepartitions(ctx context.Context, admin purger, workers []*runtime.Worker) {
	before := map[TopicPartition]int64{}
	for _, w := range workers {
		maps.Copy(before, w.Purgeable())
	}
	if len(before) == 0 {
		return
	}
	err := admin.DeleteRecords(ctx, before)
	if err != nil && ctx.Err() == nil {
		a.log.Warn("purge of repartition topics failed", slog.Any("error", err))
	}
	if !errors.Is(err, runtime.ErrRetry) {
		for _, w := range workers {
			w.Purged(before)
		}
	}
}

// purgeChangelogs deletes the records whose windows have expired in event time. purgedAt has the timestamps of earlier calls.
func (a *App) purgeChangelogs(ctx context.Context, admin purger, workers []*runtime.Worker, purgedAt map[TopicPartition]int64) {
	times := map[TopicPartition]int64{}
	for _, w := range workers {
		for tp, at := range w.Expired() { // a worker also remembers the tasks that it has lost
			times[tp] = max(times[tp], at)
		}
	}
	maps.DeleteFunc(times, func(tp TopicPartition, at int64) bool { return at < purgedAt[tp]+purgeStep.Milliseconds() })
	if len(times) == 0 {
		return
	}
	before, err := admin.FirstAt(ctx, times)
	maps.DeleteFunc(before, func(_ TopicPartition, offset int64) bool { return offset == 0 })
	if len(before) > 0 {
		err = admin.DeleteRecords(ctx, before)
	}
	if err != nil && ctx.Err() == nil {
		a.log.Warn("cannot delete expired windows from changelogs, which grow until that works: "+
			"the application needs the Delete permission on its internal topics", slog.Any("error", err))
	}
	if !errors.Is(err, runtime.ErrRetry) {
		maps.Copy(purgedAt, times)
	}
}
