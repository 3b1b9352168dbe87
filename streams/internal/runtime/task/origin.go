package task

import (
	"slices"

	"github.com/weirstream/weir/streams/processor"
)

// An origin names an input record in one number, so that every cached row can have one at no cost: the index of the record's
// queue plus one, and below it the offset. 0 is none. Origins are never stored.
const offsetBits = 48

// Origin returns the origin of what the operators are doing: of the row that is flushed, or else the record that is processed,
// or else the last one that was.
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

// TrackResults takes the function that describes the result that an operator is emitting, if it had held that back: its bytes,
// a name that is the same at each attempt, and its origin if the operator knows that.
func (t *Task) TrackResults(f func() (m *processor.Message, name string, origin uint64)) {
	t.emitting = f
}

// result returns the result that is being emitted, in the place of its origin.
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
