package recomputation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
)

// A row of an output is the application's own if one of its producers has written it. The changelogs show the producers of the rows that
// the stores still have. For closed windows, which they have dropped, the instances save their ids.

const (
	producerRetry = 20 * time.Second
	// producerRetention is how long an id is kept after it was last seen, and producerRefresh how exact that time is.
	producerRetention = 100 * 24 * time.Hour
	producerRefresh   = 24 * time.Hour
)

func savedProducers(records saved.Records) map[string]int64 {
	seen := map[string]int64{}
	for _, key := range records.Keys(recompute.ProducerPrefix) {
		var at int64
		records.Get(key, &at)
		seen[key] = at
	}
	return seen
}

// NoteProducer says that a worker writes with another id from now on.
func (r *Run) NoteProducer(worker int, id int64) {
	r.producing.Store(worker, id)
	env.Notify(r.changed)
}

func (r *Run) followProducers(ctx context.Context) {
	tick := time.NewTicker(producerRetry)
	defer tick.Stop()
	for r.savesProducers() {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-r.changed:
		}
		r.SaveProducers(ctx)
	}
}

func (r *Run) savesProducers() bool {
	return !r.o.IsTrial && slices.ContainsFunc(r.plan.Results, func(result recompute.Result) bool { return result.IsTable && result.Topic != "" })
}

// SaveProducers saves the ids that the instance's producers have now. After an error, the next call tries again.
func (r *Run) SaveProducers(ctx context.Context) {
	if !r.savesProducers() {
		return
	}
	now, changes := time.Now().UnixMilli(), map[string]any{}
	for key, seen := range r.producers {
		if now-seen > producerRetention.Milliseconds() {
			changes[key] = nil
		}
	}
	for _, id := range r.producing.Range {
		if key := fmt.Sprint(recompute.ProducerPrefix, id); now-r.producers[key] > producerRefresh.Milliseconds() {
			changes[key] = now
		}
	}
	if err := r.o.App.Put(ctx, r.o.Replication, changes); err != nil {
		r.o.Logger.Debug("cannot save the ids of the producers yet", slog.Any("error", err))
		return
	}
	for key, value := range changes {
		if r.producers[key] = now; value == nil {
			delete(r.producers, key)
		}
	}
}
