package task

import (
	"slices"

	"github.com/weirstream/weir/streams/processor"
)

// An origin identifies an input record in a single integer, so that every cached row can carry one cheaply. The high bits
// hold the record's queue index plus one, the low bits its offset. 0 means none. Origins are never persisted.
const offsetBits = 48

// Origin returns the origin of the current work: the row being flushed, or else the record being processed, or else the
// last processed record.
func (h Host) Origin() uint64 {
	t := h.t
	if t.work.flushing != 0 {
		return t.work.flushing
	}
	topic, offset := t.work.last.Topic, t.work.last.offset
	if t.work.current != nil {
		topic, offset = t.work.current.Topic, t.work.current.Offset
	}
	i := slices.IndexFunc(t.queues, func(q *queue) bool { return q.tp.Topic == topic })
	if i < 0 || offset>>offsetBits != 0 || i+1 >= 1<<(64-offsetBits) {
		return 0
	}
	return uint64(i+1)<<offsetBits | uint64(offset)
}

// TrackResults implements host.Task.
func (h Host) TrackResults(f func() (m *processor.Message, name string, origin uint64)) {
	h.t.work.emitting = f
}

// result returns the result being emitted, with the topic, partition and offset of its origin.
func (t *Task) result() (m *processor.Message, name string, ok bool) {
	if t.work.emitting == nil {
		return nil, "", false
	}
	m, name, origin := t.work.emitting()
	if m == nil {
		return nil, "", false
	}
	if origin == 0 {
		origin = t.Host().Origin()
	}
	m.Partition, m.Offset = -1, -1
	if origin != 0 {
		tp := t.queues[origin>>offsetBits-1].tp
		m.Topic, m.Partition, m.Offset = tp.Topic, tp.Partition, int64(origin&(1<<offsetBits-1))
	}
	return m, name, true
}
