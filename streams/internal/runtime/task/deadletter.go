package task

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/processor"
)

var errNoDeadLetters = errors.New("there is no dead-letter topic")

// DeadLetter implements host.Task.
func (h Host) DeadLetter(cause *processor.Error) error {
	t := h.t
	t.work.effects++
	m, _, isResult := t.result()
	if !isResult && t.returns.ledger.Following() {
		return t.fileLate(t.work.current, cause, 0)
	} else if !isResult {
		m = t.work.current
	}
	return t.fail(t.deadLetter(t.ownFailure(m, isResult, cause), nil))
}

// ownFailure describes a failure that does not go to the error handler. m may be nil.
func (t *Task) ownFailure(m *processor.Message, isResult bool, cause *processor.Error) *failure {
	cause.Call, cause.Pos = t.sub.Call(cause.Operator)
	f := &failure{ErrorEvent: ErrorEvent{Task: t.id, Err: cause, Message: m, Result: isResult, Attempts: 1, FirstFailed: t.o.Now()}, state: &retryState{}}
	if m != nil {
		f.Topic, f.Partition, f.Offset = m.Topic, m.Partition, m.Offset
	}
	if f.isInput() {
		f.state = cmp.Or(t.o.History[t.messageKey(m)], f.state)
	}
	return f
}

// deadLetter sends the failed record to the dead-letter topic, so that it is committed together with the offset after
// the record. The dead letter holds the input record or the emitted result, or else the outgoing record, if any. ticket may be nil.
// If it cannot be sent, the task fails.
func (t *Task) deadLetter(f *failure, ticket *retrylog.Ticket) error {
	if t.o.DeadLetters == "" {
		return errNoDeadLetters
	}
	if t.commit.Dirty = true; f.Result && !t.returns.ledger.FileResult(f.Message) {
		return nil
	}
	d := retry.Letter{Meta: t.newDeadLetter(f)}
	switch {
	case f.Message != nil:
		d.Key, d.Value, d.Headers = f.Message.Key, f.Message.Value, f.Message.Headers
	case f.sent != nil:
		d.Key, d.Value, d.Headers = f.sent.Key, f.sent.Value, f.sent.Headers
	}
	if d.Inherit(f.state.previous); ticket != nil {
		d.Meta.Ticket = ticket.String()
	}
	if f.Result && f.Topic != "" { // a replay must not send a result to an input topic
		if f.sent != nil {
			d.Truncated(dlqheaders.Input)
		} else {
			d.Truncated(dlqheaders.Value)
		}
	}
	for {
		err := t.sendDeadLetter(d.Encode(t.o.DeadLetters))
		if err == nil {
			return nil
		}
		if !tooLarge(err) || !d.Shrink() {
			return t.fail(fmt.Errorf("dead letter to %s: %w", t.o.DeadLetters, err))
		}
	}
}

// sendDeadLetter sends a dead letter, synchronously if it is the largest so far. A rejection that surfaced only at
// commit time would force a rewind, and under at-least-once the stores would count records twice.
func (t *Task) sendDeadLetter(o *host.Outgoing) error {
	size := len(o.Key) + len(o.Value)
	for _, h := range o.Headers {
		size += len(h.Key) + len(h.Value)
	}
	if t.sync == nil || size <= t.failures.largestDeadLetter {
		return t.o.Collector.Send(o)
	}
	err := t.sync.SendSync(o)
	if err == nil {
		t.failures.largestDeadLetter = size
	}
	return err
}

// newDeadLetter returns the dead-letter metadata for a failure.
func (t *Task) newDeadLetter(f *failure) dlqheaders.DeadLetter {
	e, o := &f.ErrorEvent, f.sent
	unlocated := *e.Err // for the fingerprint, which must not change when the code moves to another file
	unlocated.Call = ""
	l := dlqheaders.DeadLetter{
		Origin: dlqheaders.UnknownOrigin(), Component: t.o.ApplicationID, Task: t.id.String(),
		Stage: e.Err.Stage.String(), Operator: e.Err.Operator,
		Error:    dlqheaders.Error{Class: dlqheaders.Class(e.Err.Err), Message: unlocated.Error(), Stack: string(e.Err.Stack)},
		Attempts: int32(e.Attempts), FirstFailedAt: e.FirstFailed.UnixMilli(),
	}
	switch {
	case e.Result && e.Topic != "":
		l.Origin = dlqheaders.Origin{Topic: e.Topic, Partition: e.Partition, Offset: e.Offset, Timestamp: e.Message.Timestamp}
	case e.isInput():
		l.Origin = t.origin(e.Message)
		if retry.ReadsRetryTopic(t.o.ApplicationID, t.sub, e.Topic) {
			l.Group = t.o.ApplicationID
		}
	case o != nil:
		l.Origin.Topic, l.Origin.Timestamp = o.Topic, o.Timestamp
	}
	l.Error.Code = int32(kafkaCode(e.Err.Err))
	var random [10]byte
	_, _ = rand.Read(random[:]) // never fails
	l.Seal(t.o.Now().UnixMilli(), random)
	l.Error.Message = e.Err.Error()
	return l
}

// origin returns where a message was first read, before any redelivery, with its timestamp before the extraction.
func (t *Task) origin(m *processor.Message) dlqheaders.Origin {
	if rs := t.o.History[t.messageKey(m)]; rs != nil && rs.previous != nil && rs.previous.Origin.Topic != "" {
		return rs.previous.Origin
	}
	o := dlqheaders.Origin{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Timestamp: m.Timestamp}
	if q := t.queue(TopicPartition{Topic: m.Topic, Partition: m.Partition}); q != nil && q.stamped {
		o.Timestamp = q.originalTime
	}
	return o
}
