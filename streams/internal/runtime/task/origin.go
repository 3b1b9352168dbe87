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
func (t *Task) Origin() uint64 {
	if t.flushing != 0 {
		return t.flushing
	}
	topic, offset := t.last.Topic, t.last.offset
	if t.current != nil {
		topic, offset = t.current.Topic, t.current.Offset
	}
	i := slices.IndexFunc(t.queues, func(q *queue) bool { return q.tp.Topic == topic })
	if i < 0 || offset>>offsetBits != 0 || i+1 >= 1<<(64-offsetBits) {
		return 0
	}
	return uint64(i+1)<<offsetBits | uint64(offset)
}

// TrackResults registers a function that describes the buffered result that an operator is emitting, if any. f returns the
// encoded result, a name that is stable across attempts, and the origin if the operator knows it.
func (t *Task) TrackResults(f func() (m *processor.Message, name string, origin uint64)) {
	t.emitting = f
}

// result returns the result being emitted, with the topic, partition and offset of its origin.
func (t *Task) result() (m *processor.Message, name string, ok bool) {
	if t.emitting == nil {
		return nil, "", false
	}
	m, name, origin := t.emitting()
	if m == nil {
		return nil, "", false
	}
	if origin == 0 {
		origin = t.Origin()
	}
	m.Partition, m.Offset = -1, -1
	if origin != 0 {
		tp := t.queues[origin>>offsetBits-1].tp
		m.Topic, m.Partition, m.Offset = tp.Topic, tp.Partition, int64(origin&(1<<offsetBits-1))
	}
	return m, name, true
}
