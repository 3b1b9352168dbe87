package task

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/streams/processor"
)

var errNoDeadLetters = errors.New("there is no dead-letter topic")

// deadLetter sends what failed to the dead-letter topic, as a part of the unit: the dead letter counts when the progress
// past the record does. It has the record that was read or the result that was emitted, or else what was to be sent, if
// anything. Its time is that of the failure, so that no retention deletes it for its age. If it cannot be sent the task fails.
func (t *Task) deadLetter(f *failure) error {
	if t.o.DeadLetters == "" {
		return errNoDeadLetters
	}
	d := deadRecord{letter: t.letter(f)}
	var own []processor.Header
	switch {
	case f.Message != nil:
		d.key, d.value, own = f.Message.Key, f.Message.Value, f.Message.Headers
	case f.sent != nil:
		d.key, d.value, own = f.sent.Key, f.sent.Value, f.sent.Headers
	}
	for _, h := range own {
		d.headers = append(d.headers, dlqheaders.Header(h))
	}
	d.letter.Lineage(d.headers)
	if before := f.trial.before; before != nil {
		d.letter.Replays, d.letter.ReplayedFrom = before.Replays, before.ReplayedFrom
	}
	if f.Result && f.Topic != "" { // a replay must not send a result to an input topic
		if f.sent != nil {
			d.truncated(dlqheaders.Input)
		} else {
			d.truncated(dlqheaders.Value)
		}
	}
	t.touched = true
	for {
		err := t.sendDeadLetter(&processor.Outgoing{
			Topic: t.o.DeadLetters, Partition: processor.AnyPartition, Timestamp: d.letter.LastFailedAt,
			Key: d.key, Value: d.value, Headers: write(&d.letter, d.headers),
		})
		if err == nil {
			return nil
		}
		if !tooLarge(err) || !d.shrink() {
			return t.fail(fmt.Errorf("dead letter to %s: %w", t.o.DeadLetters, err))
		}
	}
}

// sendDeadLetter waits for the answer to a dead letter that is larger than those before it. A refusal that showed only at the
// commit would cost a rewind, and at least once the stores would count records twice.
func (t *Task) sendDeadLetter(o *processor.Outgoing) error {
	size := len(o.Key) + len(o.Value)
	for _, h := range o.Headers {
		size += len(h.Key) + len(h.Value)
	}
	if t.sync == nil || size <= t.largestLetter {
		return t.o.Collector.Send(o)
	}
	err := t.sync.SendSync(o)
	if err == nil {
		t.largestLetter = size
	}
	return err
}

// deadRecord is a dead letter before it is encoded.
type deadRecord struct {
	letter     dlqheaders.DeadLetter
	key, value []byte
	headers    []dlqheaders.Header
}

// How much of a part stays when it is truncated: at first, and at last.
const (
	longPart  = 16 << 10
	shortPart = 128
)

// shrink gives up the least valuable part of a dead letter that is too large, and reports whether there was one. The limit
// of the topic is not known, and applies after compression, so only an attempt shows what fits.
func (d *deadRecord) shrink() bool {
	e := &d.letter.Error
	switch {
	case e.Stack != "":
		e.Stack = ""
	case len(d.value) > longPart:
		d.value = d.value[:longPart]
		d.truncated(dlqheaders.Value)
	case len(d.value) > shortPart:
		d.value = d.value[:shortPart]
		d.truncated(dlqheaders.Value)
	case len(d.headers) > 0:
		d.headers = nil
		d.truncated(dlqheaders.Headers)
	case len(d.key) > shortPart:
		d.key = d.key[:shortPart]
		d.truncated(dlqheaders.Key)
	case len(e.Message) > shortPart:
		e.Message = e.Message[:shortPart]
	default:
		return false
	}
	return true
}

func (d *deadRecord) truncated(part dlqheaders.Parts) {
	d.letter.Truncated = d.letter.Truncated.With(part)
}

func write(l *dlqheaders.DeadLetter, own []dlqheaders.Header) []processor.Header {
	all := l.Append(slices.Clip(own), dlqheaders.Streams)
	headers := make([]processor.Header, len(all))
	for i, h := range all {
		headers[i] = processor.Header(h)
	}
	return headers
}

// letter says what is known of a failure.
func (t *Task) letter(f *failure) dlqheaders.DeadLetter {
	e, o := &f.ErrorEvent, f.sent
	l := dlqheaders.DeadLetter{
		Origin: dlqheaders.UnknownOrigin(), Component: t.o.ApplicationID, Task: t.id.String(),
		Stage: e.Err.Stage.String(), Operator: e.Err.Operator,
		Error:    dlqheaders.Error{Class: dlqheaders.Class(e.Err.Err), Message: e.Err.Error(), Stack: string(e.Err.Stack)},
		Attempts: int32(e.Attempts), FirstFailedAt: e.FirstFailed.UnixMilli(),
	}
	switch {
	case e.Result && e.Topic != "":
		l.Origin = dlqheaders.Origin{Topic: e.Topic, Partition: e.Partition, Offset: e.Offset, Timestamp: e.Message.Timestamp}
	case e.read():
		l.Origin = t.origin(e.Message)
		if t.returns(e.Topic) {
			l.Group = t.o.ApplicationID
		}
	case o != nil:
		l.Origin.Topic, l.Origin.Timestamp = o.Topic, o.Timestamp
	}
	l.Error.Code = int32(kafkaCode(e.Err.Err))
	var random [10]byte
	_, _ = rand.Read(random[:]) // never fails
	l.Seal(t.Now().UnixMilli(), random)
	return l
}

// came returns the time that a message had when it came.
func (t *Task) came(m *processor.Message) int64 {
	if q := t.queue(TP{m.Topic, m.Partition}); q != nil && q.stamped {
		return q.came
	}
	return m.Timestamp
}
