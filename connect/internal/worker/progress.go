package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
)

// progressWord is how often the log and the other workers learn how far a task is. This worker
// knows at any time.
const progressWord = 10 * time.Second

// progress returns what a task calls to tell how far a long piece of work is.
func (w *Worker) progress(ctx context.Context, p piece, log *slog.Logger) func(what string, done, total int64) {
	tally := w.tallies.of(p)
	tally.progress.Store(nil)
	var mu sync.Mutex
	told, others := time.Now(), false // whether other workers know of this work
	return func(what string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		now := &state.Progress{What: what, Done: done, Total: total}
		over := done == total
		if over {
			now = nil
		}
		tally.progress.Store(now)
		if time.Since(told) < progressWord && (!over || !others) {
			return
		}
		told, others = time.Now(), !over
		log.Info("progress", slog.String("what", what), slog.Int64("done", done), slog.Int64("total", total))
		w.reportActive(p)
	}
}

// backlogWord is how often the other workers learn of a backlog that changes.
const backlogWord = time.Minute

// backlog returns what a task calls to tell how much its system keeps for it.
func (w *Worker) backlog(ctx context.Context, p piece, log *slog.Logger) func(bytes int64, note string) {
	tally := w.tallies.of(p)
	tally.backlog.Store(nil)
	var told time.Time
	return func(bytes int64, note string) {
		if ctx.Err() != nil {
			return
		}
		before := tally.backlog.Swap(&state.Backlog{Bytes: bytes, Note: note})
		first := before == nil || (before.Note == "") != (note == "") || bytes == 0 && before.Note != note
		if !first && (before.Bytes == bytes || time.Since(told) < backlogWord) {
			return
		}
		if told = time.Now(); note != "" && bytes > 0 {
			log.Warn("the system keeps much for this task", slog.Int64("bytes", bytes), slog.String("note", note))
		}
		w.reportActive(p)
	}
}
