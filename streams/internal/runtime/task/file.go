package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/route"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/processor"
)

// Delay and DeadLetter are the same to a task: it files the record in the retry log, with the branches that have processed it. They differ
// in who sends it back. See ADR 58.

// Trail implements host.Task.
func (h Host) Trail() *route.Trail {
	if l := h.t.returns.ledger; l != nil {
		return &l.Trail
	}
	return nil
}

// follows reports whether the ledger follows the records. It does not follow those that a fill reads again.
func (t *Task) follows() bool {
	return t.returns.ledger != nil && (t.jobs.Router() == nil || !t.jobs.Router().Rereading)
}

// begin tells the ledger of the head of a queue, and reports whether the operators get that.
func (t *Task) begin(q *queue, m *processor.Message, timestamp int64) bool {
	if !t.follows() {
		return true
	}
	a := retry.Attempt{Message: m, Timestamp: timestamp, Identity: q.identity}
	if t.failures.recordFailed, t.returns.failures = false, nil; q == t.returns.queue {
		a.Return = t.returns.current
	}
	if len(t.o.History) > 0 {
		if rs := t.o.History[t.messageKey(m)]; rs != nil && rs.skip != nil {
			f := &failure{ErrorEvent: rs.skip.event, state: rs, decision: rs.skip.decision}
			a.Undone, a.Keep, f.Message, t.returns.failures = true, rs.skip.keep, m, []*failure{f}
		}
	}
	runs, lateAt := t.returns.ledger.Begin(&a)
	if t.failures.recordFailed = t.returns.ledger.Limited(); lateAt > 0 {
		t.orders.time = max(t.orders.time, lateAt)
	}
	return runs
}

// follow passes the head of a queue to the operators. If it has failed before, it may get only as far as it did then.
func (t *Task) follow(q *queue, m *processor.Message) error {
	if !t.begin(q, m, q.originalTime) {
		return nil
	}
	if err := t.runOperators(q, m); err != nil && !errors.Is(err, route.ErrEnd) {
		return err
	}
	return nil
}

func (t *Task) stays(topic string) string { return retry.Stays(t.o.ApplicationID, t.sub, topic) }

// delayable returns why a record cannot be delayed, or nil.
func (t *Task) delayable(e *ErrorEvent) error {
	switch {
	case e.Message == nil:
		return errors.New("only an input record can be delayed: OnError must not return Delay if Message is nil")
	case t.returns.ledger == nil:
		return fmt.Errorf("a delayed record needs the topic %s: give the app's user the role streams", retrylog.Topic(t.o.ApplicationID))
	case t.stays(e.Topic) != "":
		return fmt.Errorf("the record cannot be delayed: %s; OnError must not return Delay for %s", t.stays(e.Topic), e.Topic)
	default:
		return nil
	}
}

// mustUndo reports whether the record has changed an operator that its return will pass again. keep is what it may do before that one.
// Without transactions a rewind repeats other records too, so a dead letter causes none.
func (t *Task) mustUndo(f *failure, decision Decision) (keep route.Done, undo bool) {
	trail := &t.returns.ledger.Trail
	if f.sent != nil && decision == DeadLetter { // the record goes on
		trail.Fail()
		return nil, false
	}
	keep, ok := trail.Repeatable()
	if ok && f.sent != nil {
		return trail.Done(), true
	}
	return keep, !ok && t.stays(f.Topic) == "" && (decision == Delay || t.o.Transactional || t.sync == nil)
}

// file ends a record, and adds its outcome to the retry log unless it is to be repeated.
func (t *Task) file(m *processor.Message, again bool, err error) error {
	l, failures := t.returns.ledger, t.returns.failures
	if !l.Following() {
		return err
	}
	defer l.End()
	if again || err != nil {
		return err
	}
	ticket, err := l.File(t.outcome(m, failures))
	for _, f := range failures {
		if ticket != nil && err == nil && f.decision == DeadLetter {
			err = t.deadLetter(f, ticket)
		}
	}
	if err == nil {
		err = t.fileClosed(m)
	}
	if err != nil && len(failures) > 0 && !errors.Is(err, ErrRetry) {
		return &FailureError{fmt.Errorf("task %s: %s: %w; %w", t.id, failures[0].location(), err, failures[0].Err), failures[0].cause(), false}
	}
	return err
}

func (t *Task) outcome(m *processor.Message, failures []*failure) retry.Outcome {
	o := retry.Outcome{Failed: t.failures.recordFailed}
	if len(failures) == 0 {
		return o
	}
	if f := failures[0]; f.decision == Delay {
		o.Due, o.Lineage = t.o.Now().Add(t.o.Delay), &retry.Lineage{}
		if f.state.previous != nil {
			*o.Lineage = *f.state.previous
		}
		o.Lineage.Origin, o.Lineage.Attempts, o.Lineage.FirstFailedAt = t.origin(m), int32(f.Attempts), f.FirstFailed.UnixMilli()
		return o
	}
	o.Letter, o.Stays = true, t.stays(m.Topic)
	if slices.ContainsFunc(failures, func(f *failure) bool { return f.sent != nil }) {
		if _, ok := t.returns.ledger.Trail.Repeatable(); !ok || len(failures) > 1 {
			o.Stays = "a broker has rejected only some of its results, and the others would count twice"
		}
	}
	return o
}

// fileClosed makes the current record a dead letter if it has returned, and an operator has dropped it as late.
func (t *Task) fileClosed(m *processor.Message) error {
	late, ok := t.returns.ledger.Trail.Late()
	if ok && late.Handled {
		t.returns.ledger.FileLate(late.Time)
	} else if ok {
		return t.fileLate(m, retry.LateError(late), late.Time)
	}
	return nil
}

// fileLate writes the dead letter of the current record, which was late by a time, unless an earlier run has.
func (t *Task) fileLate(m *processor.Message, cause *processor.Error, at int64) error {
	if ticket := t.returns.ledger.FileLate(at); ticket != nil {
		return t.fail(t.deadLetter(t.ownFailure(m, false, cause), ticket))
	}
	return nil
}

// sendEntries sends the task's entries for the retry log. Without transactions, one that preceded a lost dead letter would lose its record.
func (t *Task) sendEntries() (err error) {
	entries := t.returns.ledger.Unsent()
	if len(entries) > 0 && !t.o.Transactional && t.sync != nil {
		err = t.sync.AwaitAcks()
	}
	for i := 0; i < len(entries) && err == nil; i++ {
		if err = t.o.Collector.Send(&entries[i]); err != nil {
			err = fmt.Errorf("task %s: write to %s: %w", t.id, entries[i].Topic, err)
		}
	}
	return err
}
