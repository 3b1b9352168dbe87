package task

import "errors"

// Most results that fail can only be retried by repeating all work since the last commit. An operator that takes its results from a store
// one by one, as timers do, can retry each like an input record: in place if it had no effects, and otherwise right after a commit.
//
// The results of one key share their history, because a timer can get another time when the record that sets it is repeated.

// attempts is the part of a history that concerns [Host.Attempt].
type attempts struct {
	pending  bool  // a result has yet to be attempted again
	failedAt int64 // its timestamp; after a rewind, the key's earlier results come first
	askedBy  *Task // has requested a commit before the result with the timestamp askedFor
	askedFor int64
}

// resultState returns the failure history of the result that is being emitted, or nil, and its timestamp.
func (t *Task) resultState() (*retryState, int64) {
	if len(t.o.History) == 0 {
		return nil, 0
	}
	m, name, _ := t.result()
	return t.o.History[namedKey(name)], m.Timestamp
}

// CommitsBeforeResult reports whether the result that is being emitted has to wait for a commit, and requests that. It does so once,
// since each tick can give the task something to commit.
func (h Host) CommitsBeforeResult() bool {
	t := h.t
	rs, at := t.resultState()
	if rs == nil || !rs.commitFirst || rs.askedBy == t && rs.askedFor == at || !t.NeedsCommit() {
		return false
	}
	rs.askedBy, rs.askedFor, t.commit.Requested = t, at, true
	return true
}

// Attempt implements host.Task.
func (h Host) Attempt(emit, putBack func() error) (again bool, err error) {
	t := h.t
	before := t.sideEffects()
	if err = emit(); err == nil {
		if rs, at := t.resultState(); rs != nil && at >= rs.failedAt {
			t.commit.Requested = t.commit.Requested || rs.commitFirst // the next failure must not rewind past it
			rs.pending, rs.commitFirst = false, false
		}
		return false, nil
	}
	if t.o.OnError == nil || t.isOutage(err) {
		return false, err
	}
	hasEffects := t.sideEffects() != before
	if !hasEffects {
		if err := putBack(); err != nil {
			return false, t.fail(err)
		}
	}
	return t.handleAttempt(err, hasEffects)
}

func (t *Task) handleAttempt(err error, hasEffects bool) (again bool, _ error) {
	if rs, _ := t.resultState(); rs != nil && !rs.pending { // that was another result
		rs.failures, rs.first = 0, t.o.Now()
	}
	m, _, _ := t.result()
	t.failures.attemptAt = m.Timestamp
	again, err = t.handleError(nil, err, hasEffects)
	t.failures.attemptAt = 0
	// An earlier result that is skipped again after a rewind must leave the history of the pending one alone.
	if rs, at := t.resultState(); rs != nil && (again || err != nil || !rs.pending || at >= rs.failedAt) {
		rs.commitFirst = rs.commitFirst && again || errors.Is(err, ErrRewind)
		rs.pending, rs.failedAt = again || rs.commitFirst, at
	}
	if failed, ok := errors.AsType[*FailureError](err); ok {
		failed.Committable = false // a task that has failed cannot flush
	}
	return again, t.fail(err)
}
