package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
)

// progressInterval is how often progress is logged and published to the other workers. The local worker always has the
// latest value.
const progressInterval = 10 * time.Second

// progress returns the callback with which a task reports the progress of a long-running operation.
func (w *Worker) progress(ctx context.Context, p workItem, log *slog.Logger) func(what string, done, total int64) {
	stats := w.stats.get(p)
	stats.progress.Store(nil)
	var mu sync.Mutex
	lastPublished, published := time.Now(), false // whether the other workers have seen this operation
	return func(what string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		now := &state.Progress{What: what, Done: done, Total: total}
		finished := done == total
		if finished {
			now = nil
		}
		stats.progress.Store(now)
		if time.Since(lastPublished) < progressInterval && (!finished || !published) {
			return
		}
		lastPublished, published = time.Now(), !finished
		log.Info("progress", slog.String("what", what), slog.Int64("done", done), slog.Int64("total", total))
		w.reportActive(p)
	}
}

// backlogInterval is how often a changing backlog is published to the other workers.
const backlogInterval = time.Minute

// backlog returns the callback with which a task reports how much data its external system retains for it.
func (w *Worker) backlog(ctx context.Context, p workItem) func(bytes int64) {
	stats := w.stats.get(p)
	stats.backlog.Store(nil)
	var lastPublished time.Time
	return func(bytes int64) {
		if ctx.Err() != nil {
			return
		}
		before := stats.backlog.Swap(&state.Backlog{Bytes: bytes})
		if before != nil && (before.Bytes == bytes || time.Since(lastPublished) < backlogInterval) {
			return
		}
		lastPublished = time.Now()
		w.reportActive(p)
	}
}

// swept returns the callback with which a sink reports how far it has applied the marks.
func (w *Worker) swept(ctx context.Context, p workItem) func(offset int64) {
	stats := w.stats.get(p)
	return func(offset int64) {
		now := &offset
		if offset < 0 {
			now = nil
		}
		if before := stats.swept.Load(); ctx.Err() == nil && before != now && (before == nil || *before != offset) {
			stats.swept.Store(now)
			w.reportActive(p)
		}
	}
}
