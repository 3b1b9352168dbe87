package runtime

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// turn bounds the processing between two polls.
	turn = 200 * time.Millisecond
	// minTurn is how long tasks may process although a commit is due, so that fast ones do not commit single records.
	minTurn = 10 * time.Millisecond
	// slice is how many records a task processes before the next one has its turn.
	slice = 256
)

// alarm tells that a time has passed, at the cost of reading a flag. Reading the clock for each record would slow
// down fast tasks, and reading it for every few would be late when records become slow. It may ring early,
// if it is set again at the moment at which it was due.
type alarm struct {
	timer *time.Timer
	rung  atomic.Bool
}

func (a *alarm) set(d time.Duration) {
	a.stop()
	if a.timer == nil {
		a.timer = time.AfterFunc(d, func() { a.rung.Store(true) })
	} else {
		a.timer.Reset(d)
	}
}

func (a *alarm) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.rung.Store(false)
}

// process gives the tasks their turns, and commits when that is due, until nothing is left or it is time to poll.
func (w *Worker) process(ctx context.Context) error {
	defer w.alarm.stop()
	now := time.Now()
	until := now.Add(turn)
	for w.busy = true; w.busy && ctx.Err() == nil && now.Before(until); now = time.Now() {
		w.alarm.set(max(minTurn, min(until.Sub(now), w.lastCommit.Add(w.o.CommitInterval).Sub(now))))
		if err := w.round(); err != nil {
			return err
		}
		if err := w.commitIfDue(ctx); err != nil {
			return err
		}
	}
	return nil
}

// round gives every task one turn. It ends early when the alarm rings, the commit is full or a task asks for it,
// and the next round starts with the task whose turn it was.
func (w *Worker) round() error {
	w.busy = false
	cached := w.cachedBytes()
	for range w.order {
		w.nextTask %= len(w.order)
		s := w.order[w.nextTask]
		w.nextTask++
		if s.state != running {
			continue
		}
		others, steps := cached-s.task.PendingBytes(), w.pace.steps
		more, err := w.runTask(s, others)
		if err != nil {
			return err
		}
		w.busy = w.busy || more
		cached = others + s.task.PendingBytes()
		spent := w.pace.steps > steps && (w.alarm.rung.Load() || w.pace.full(cached))
		if spent || s.task.CommitRequested() && s.task.Touched() {
			w.busy = true
			return nil
		}
	}
	w.nextTask = 0
	return nil
}

// runTask processes a slice of records, and reports whether there may be more. others is what the other tasks
// have in their caches.
func (w *Worker) runTask(s *slot, others int) (more bool, err error) {
	room := unlimited
	switch {
	case w.o.CacheBytes <= 1:
		room = 1
	case w.pace.maxBytes < w.o.CacheBytes:
		room = w.pace.maxBytes - others
	}
	for range min(slice, max(1, w.pace.maxSteps-w.pace.steps)) {
		if more, err = s.task.ProcessNext(); more || err != nil {
			w.pace.steps++
		}
		if !more || err != nil {
			return false, err
		}
		if w.alarm.rung.Load() || s.task.CommitRequested() || room != unlimited && s.task.PendingBytes() >= room {
			break
		}
	}
	return true, nil
}

// punctuate runs the wall-clock punctuations that are due, task by task, until it is time to poll.
func (w *Worker) punctuate(ctx context.Context) error {
	begun := time.Now()
	for range w.order {
		w.nextPunctuation %= len(w.order)
		s := w.order[w.nextPunctuation]
		w.nextPunctuation++
		if s.state != running {
			continue
		}
		if at, ok := s.task.NextPunctuation(); !ok || at.After(time.Now()) {
			continue
		}
		w.pace.steps++
		if err := s.task.Punctuate(); err != nil {
			return fmt.Errorf("task %s: punctuate: %w", s.id, err)
		}
		if w.pace.full(w.cachedBytes()) || time.Since(begun) >= turn {
			return w.commitIfDue(ctx)
		}
	}
	w.nextPunctuation = 0
	return w.commitIfDue(ctx)
}

// cachedBytes returns the memory of the changes that wait for a commit.
func (w *Worker) cachedBytes() (bytes int) {
	for _, s := range w.order {
		if s.state == running {
			bytes += s.task.PendingBytes()
		}
	}
	return bytes
}
