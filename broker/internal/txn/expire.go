package txn

import (
	"slices"
	"time"
)

// noTime stops a timer.
func noTime() time.Time { return time.Time{} }

// armAbortTimer starts the periodic check for timed-out transactions unless it is running.
func (t *decision) armAbortTimer() {
	if !t.abortTimerArmed {
		t.abortTimerArmed = true
		t.timer(timerAbort, "", t.now.Add(t.options.AbortCheck))
	}
}

// abortTimedOut aborts transactions that exceeded their timeout. The producer is fenced until it aborts too, so records
// that it sends in the meantime do not join any transaction.
func (t *decision) abortTimedOut() {
	t.abortTimerArmed = false
	var overdue []string
	early := map[string]futureStart{}
	for id, x := range t.durable {
		switch {
		case x.state != Ongoing:
		case t.now.UnixMilli()-t.startTime(id, x, early) > int64(x.timeout):
			overdue = append(overdue, id)
		default:
			t.abortTimerArmed = true
		}
	}
	t.futureStarts = early
	slices.Sort(overdue)
	for _, id := range overdue {
		t.abort(id, t.durable[id], 1)
	}
	if t.abortTimerArmed {
		t.timer(timerAbort, "", t.now.Add(t.options.AbortCheck))
	}
}

// futureStart tracks a transaction whose start time is in the future, because a previous coordinator's clock was ahead or
// this clock was set back. Its timeout runs from when it was first seen; otherwise it would block read_committed consumers
// for as long as the clocks differ.
type futureStart struct{ started, seen int64 }

// startTime returns a transaction's start by the local clock. If its recorded start is in the future, it is added to early.
func (t *decision) startTime(id string, x *transaction, early map[string]futureStart) int64 {
	a, known := t.futureStarts[id]
	if !known || a.started != x.started {
		a = futureStart{x.started, t.now.UnixMilli()}
	}
	if a.started <= a.seen {
		return a.started
	}
	early[id] = a
	return a.seen
}

// expire deletes transactional ids that have been idle for Expiration, unless a transaction is in progress.
func (t *decision) expire() {
	for _, id := range sortedKeys(t.durable) {
		x := t.durable[id]
		if x.state.settled() && t.now.UnixMilli()-x.updated >= t.options.Expiration.Milliseconds() {
			t.set(id, nil)
			delete(t.previousEpochs, id)
		}
	}
	t.timer(timerExpire, "", t.now.Add(t.options.ExpireCheck))
}
