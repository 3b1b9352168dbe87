package task

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Host is a task as its operators see it.
type Host struct{ t *Task }

var _ host.Task = Host{}

// Host returns what the task's operators call. Queries read the stores through it.
func (t *Task) Host() Host { return Host{t} }

// ApplicationID implements host.Task.
func (h Host) ApplicationID() string { return h.t.o.ApplicationID }

// TaskID implements host.Task.
func (h Host) TaskID() processor.TaskID { return h.t.id }

// Store implements host.Task.
func (h Host) Store(name string) (statestore.Store, error) {
	if s := h.t.storeState(name); s != nil {
		return s.Rows, nil
	}
	return nil, fmt.Errorf("task %s has no store %s", h.t.id, name)
}

// OwnState implements host.Task.
func (h Host) OwnState() bool { return h.t.o.OwnState }

// Keys implements host.Task.
func (h Host) Keys() host.Keys { return h.t.o.Keys }

// PartitionCount implements host.Task.
func (h Host) PartitionCount(topic string) int32 { return h.t.o.Partitions[topic] }

// Global implements host.Task.
func (h Host) Global(store string) (host.GlobalRows, error) { return h.t.o.Globals.Rows(store) }

// Send implements host.Task.
func (h Host) Send(o host.Outgoing) error {
	t := h.t
	t.commit.Dirty = true
	t.work.effects++
	t.work.sending = o // the address of o would move it to the heap
	t.numbering.Number(&t.work.sending)
	if l := t.returns.ledger; l != nil {
		l.Identify(&t.work.sending)
	}
	t.stamp(&t.work.sending)
	t.place.Check(&t.work.sending, t.id.Partition)
	err := t.o.Collector.Send(&t.work.sending)
	t.work.sending = host.Outgoing{}
	if errors.Is(err, ErrRefused) {
		refused := o
		return t.handleRefused(&refused, err)
	}
	return t.fail(err)
}

// StreamTime implements host.Task.
func (h Host) StreamTime() int64 { return h.t.time }

// Now implements host.Task.
func (h Host) Now() time.Time { return h.t.o.Now() }

// EmitInterval implements host.Task.
func (h Host) EmitInterval() time.Duration { return h.t.o.EmitInterval }

// Remember implements host.Task.
func (h Host) Remember(name string, n int64) {
	h.t.work.effects++
	h.t.work.harmless++
	h.t.commit.Marks[name] = n
}

// Forget implements host.Task.
func (h Host) Forget(prefix string) {
	for name := range h.t.commit.Marks {
		if strings.HasPrefix(name, prefix) {
			delete(h.t.commit.Marks, name)
			h.t.commit.AllPartitions, h.t.commit.Dirty = true, true
		}
	}
}

// NoteEffect implements host.Task.
func (h Host) NoteEffect() { h.t.work.effects, h.t.commit.Dirty = h.t.work.effects+1, true }

// RecordLimit implements host.Task.
func (h Host) RecordLimit(topic string) int {
	if h.t.sync == nil {
		return math.MaxInt
	}
	size, _ := h.t.sync.Limits(topic)
	return size
}

// MayFit implements host.Task.
func (h Host) MayFit(topic string, value []byte) bool {
	return h.t.sync == nil || h.t.sync.MayFit(topic, value)
}

// Remembered implements host.Task.
func (h Host) Remembered(name string) (int64, bool) {
	n, ok := h.t.commit.Marks[name]
	return n, ok
}

// CountRemembered implements host.Task.
func (h Host) CountRemembered() int { return len(h.t.commit.Marks) }

// Meta implements host.Task.
func (h Host) Meta() (topic string, partition int32, offset int64, ok bool) {
	if h.t.work.current == nil {
		return "", 0, 0, false
	}
	return h.t.work.current.Topic, h.t.work.current.Partition, h.t.work.current.Offset, true
}

// RequestCommit implements host.Task.
func (h Host) RequestCommit() { h.t.commit.Requested = true }

// Logger implements host.Task.
func (h Host) Logger() *slog.Logger { return h.t.log }

// Timeline implements host.Task.
func (h Host) Timeline() *watermark.Timeline { return h.t.o.Timeline }

// Waker implements host.Task.
func (h Host) Waker() func() { return h.t.o.Wake }

// Router implements host.Task.
func (h Host) Router() *fill.Router { return h.t.jobs.Router() }

// Incomplete implements host.Task.
func (h Host) Incomplete(store string) bool { return h.t.o.Plan != nil && h.t.o.Plan.Incomplete[store] }

// TTLTime implements host.Task.
func (h Host) TTLTime() int64 { return h.t.expiry.Time() }

// OnExpire implements host.Task.
func (h Host) OnExpire(store string, f func(key []byte, now int64) error) {
	h.t.expiry.OnExpire(store, f)
}
