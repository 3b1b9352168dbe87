package task

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/processor"
)

// ApplicationID implements processor.Host.
func (t *Task) ApplicationID() string { return t.o.ApplicationID }

// TaskID implements processor.Host.
func (t *Task) TaskID() processor.TaskID { return t.id }

// Store implements processor.Host.
func (t *Task) Store(name string) (statestore.Store, error) {
	if s := t.storeState(name); s != nil {
		return s.Rows, nil
	}
	return nil, fmt.Errorf("task %s has no store %s", t.id, name)
}

// OwnState returns [Options.OwnState].
func (t *Task) OwnState() bool { return t.o.OwnState }

// Global implements processor.Host.
func (t *Task) Global(store string) (processor.GlobalRows, error) { return t.o.Globals.Rows(store) }

// Send implements processor.Host.
func (t *Task) Send(o processor.Outgoing) error {
	t.dirty = true
	t.effects++
	t.sending = o // the address of o would move it to the heap
	t.numbering.number(&t.sending)
	err := t.o.Collector.Send(&t.sending)
	t.sending = processor.Outgoing{}
	if errors.Is(err, ErrRefused) {
		refused := o
		return t.handleRefused(&refused, err)
	}
	return t.fail(err)
}

// StreamTime implements processor.Host.
func (t *Task) StreamTime() int64 { return t.time }

// Now implements processor.Host.
func (t *Task) Now() time.Time { return t.o.Now() }

// EmitInterval implements processor.Host.
func (t *Task) EmitInterval() time.Duration { return t.o.EmitInterval }

// Remember implements processor.Host.
func (t *Task) Remember(name string, n int64) {
	t.effects++
	t.marks[name] = n
}

// NoteEffect records that an operator has changed something in its memory, which a retry of the record would change again.
func (t *Task) NoteEffect() { t.effects, t.dirty = t.effects+1, true }

// RecordLimit returns the largest size of a key and a value that the client sends to a topic.
func (t *Task) RecordLimit(topic string) int {
	if t.sync == nil {
		return math.MaxInt
	}
	size, _ := t.sync.Limits(topic)
	return size
}

// Remembered implements processor.Host.
func (t *Task) Remembered(name string) (int64, bool) {
	n, ok := t.marks[name]
	return n, ok
}

// Meta implements processor.Host.
func (t *Task) Meta() (topic string, partition int32, offset int64, ok bool) {
	if t.current == nil {
		return "", 0, 0, false
	}
	return t.current.Topic, t.current.Partition, t.current.Offset, true
}

// RequestCommit implements processor.Host.
func (t *Task) RequestCommit() { t.commitRequested = true }

// CommitRequested reports whether an operator asked for a commit since the last
// one.
func (t *Task) CommitRequested() bool { return t.commitRequested }

// Logger implements processor.Host.
func (t *Task) Logger() *slog.Logger { return t.log }

// fail records an error that does not come from user code, so that it bypasses the error handler.
func (t *Task) fail(err error) error {
	if err != nil && t.fatalErr == nil {
		t.fatalErr = err
	}
	return err
}
