package task

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// An outage is a serde's failure to reach a service, such as a schema registry. No record is at fault, so the error handler is
// not called and retries are unlimited. The task waits in the first of these ways that is possible:
//
//   - If the current record has had no side effects, the task pauses and processes it again.
//   - If [Options.Block] is set, the task waits inside the call to the serde. Without transactions, a rewind would repeat the
//     output and the store changes since the last commit at every attempt.
//   - The task rewinds to its last commit, and then pauses. No transaction stays open while it waits.

// outageName is the name of the outage's entry in a [FailureHistory].
const outageName = "\x00outage"

// Outage returns the error that the task is waiting to retry, or "" if there is no outage.
func (h FailureHistory) Outage() string {
	for _, name := range []string{outageName, globalWaitName} {
		if rs := h[namedKey(name)]; rs != nil && rs.outage != "" {
			return rs.outage
		}
	}
	return ""
}

// endOutage records that the task has made progress. The failure count remains until the next commit.
func (h FailureHistory) endOutage() {
	if rs := h[namedKey(outageName)]; rs != nil {
		rs.outage = ""
	}
}

// Await is called when a serde reports an outage, and reports whether to call the serde again. If not, the task remembers the
// error, so that the record is repeated even if a processor ignores it.
func (h Host) Await(err error) (again bool) {
	t := h.t
	if t.failures.outage != nil || t.failures.fatal != nil {
		return false
	}
	if !t.isRepeatable() && t.o.Block != nil {
		if _, wait := t.noteOutage(err); t.o.Block(wait) {
			t.o.History.endOutage()
			return true
		}
	}
	t.failures.outage = err
	return false
}

// isRepeatable reports whether the work in progress is a record that has had no side effects.
func (t *Task) isRepeatable() bool {
	return t.work.current != nil && t.sideEffects() == t.work.effectsBefore
}

// noteOutage logs a failed attempt and returns the backoff before the next one.
func (t *Task) noteOutage(err error) (*retryState, time.Duration) {
	rs := t.retryStateFor(namedKey(outageName))
	wait := 100 * time.Millisecond << min(rs.failures, 6)
	rs.failures++
	rs.outage = err.Error()
	t.log.Warn("task is waiting for a service that a serde needs", slog.Any("error", err), slog.Duration("wait", wait))
	return rs, wait
}

// isOutage reports whether an operation that returned err has run into an outage.
func (t *Task) isOutage(err error) bool {
	return t.failures.outage != nil || err != nil && errors.Is(err, unavailable.Err)
}

// pauseForOutage pauses the task. If there were side effects, it also fails the task with an error that makes it rewind.
func (t *Task) pauseForOutage(err error, hasEffects bool) (retry bool, _ error) {
	if !errors.Is(err, unavailable.Err) {
		err = t.failures.outage
	}
	t.failures.outage = nil
	if !errors.As(err, new(behindError)) { // see [Task.awaitsGlobal] for that wait
		rs, wait := t.noteOutage(err)
		rs.due = t.o.Now().Add(wait)
		t.failures.retryAt = rs.due
	}
	if !hasEffects {
		return true, nil
	}
	return false, t.fail(fmt.Errorf("%w: task %s: %w", ErrRewind, t.id, err))
}

// rewindOnOutage returns the error of an operation that cannot be repeated on its own, or one that rewinds if there is an outage.
func (t *Task) rewindOnOutage(err error) error {
	if !t.isOutage(err) {
		return err
	}
	_, err = t.handleError(nil, err, true)
	return err
}

// outagePause returns the end of the pause for an outage, or the zero time. Punctuations wait for it, as they would fail too.
func (t *Task) outagePause() time.Time {
	if rs := t.o.History[namedKey(outageName)]; rs != nil {
		return rs.due
	}
	return time.Time{}
}
