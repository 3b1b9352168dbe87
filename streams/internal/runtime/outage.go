package runtime

import (
	"errors"
	"time"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// blocker lets a task wait inside a call to a serde whose service is unavailable. Worker.mu guards it.
type blocker struct {
	sleep   func(time.Duration) bool // nil outside of a step: a rebalance or a shutdown must not wait
	resumed chan struct{}            // nil unless a task is waiting
}

// skipsCommit reports whether err ended a commit or a step in a way that the next start makes up for.
func skipsCommit(err error) bool {
	return errors.Is(err, ErrRetry) || errors.Is(err, unavailable.Err)
}

// blockFunc returns the value for task.Options.Block. Under exactly-once tasks do not block, because the transaction would expire.
func (w *Worker) blockFunc() func(time.Duration) bool {
	if w.o.TransactionTimeout > 0 {
		return nil
	}
	return w.block
}

// block waits for d. It releases the lock, so that the worker's status can be read. The task is in the middle
// of a record, so all other users of the tasks check the blocker.
func (w *Worker) block(d time.Duration) bool {
	sleep := w.blocker.sleep
	if sleep == nil {
		return false
	}
	resumed := make(chan struct{})
	w.blocker.resumed = resumed
	w.mu.Unlock()
	slept := sleep(d)
	w.mu.Lock()
	w.blocker.resumed = nil
	close(resumed)
	return slept
}

// lockTasks locks the worker at a time when no task is in the middle of a record.
func (w *Worker) lockTasks() {
	for w.mu.Lock(); w.blocker.resumed != nil; w.mu.Lock() {
		resumed := w.blocker.resumed
		w.mu.Unlock()
		<-resumed
	}
}
