package task

import (
	"container/heap"
	"time"

	"github.com/weirstream/weir/streams/processor"
)

// schedule is one punctuation. Times are in milliseconds.
type schedule struct {
	due, every int64
	seq        int // breaks ties between schedules that are due at the same time
	call       func(now int64) error
	cancelled  bool
}

// scheduleHeap holds the schedules of one clock, earliest first.
type scheduleHeap []*schedule

// Len implements heap.Interface.
func (h *scheduleHeap) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *scheduleHeap) Less(i, j int) bool {
	x, y := (*h)[i], (*h)[j]
	if x.due != y.due {
		return x.due < y.due
	}
	return x.seq < y.seq
}

// Swap implements heap.Interface.
func (h *scheduleHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }

// Push implements heap.Interface.
func (h *scheduleHeap) Push(x any) {
	if s, ok := x.(*schedule); ok {
		*h = append(*h, s)
	}
}

// Pop implements heap.Interface.
func (h *scheduleHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}

// run calls each due schedule once, however many intervals it missed, and preserves its phase. It reports whether it
// called any. next supplies sequence numbers, so a rescheduled entry runs after those already due at the same time.
func (h *scheduleHeap) run(now int64, next func() int) (bool, error) {
	called := false
	for len(*h) > 0 && (*h)[0].due <= now {
		s := (*h)[0]
		if s.cancelled {
			heap.Pop(h)
			continue
		}
		s.due += ((now-s.due)/s.every + 1) * s.every
		s.seq = next()
		heap.Fix(h, 0)
		called = true
		if err := s.call(now); err != nil {
			return called, err
		}
	}
	return called, nil
}

// Schedule implements processor.Host. Intervals below one millisecond are rounded up.
func (t *Task) Schedule(every time.Duration, kind processor.PunctuationType, f func(now int64) error) (cancel func()) {
	t.effects++
	s := &schedule{every: max(1, every.Milliseconds()), seq: t.nextSeq(), call: func(now int64) error { return t.Handle(f(now)) }}
	if kind == processor.WallClock {
		s.due = t.Now().UnixMilli() + s.every
		heap.Push(&t.wall, s)
	} else {
		heap.Push(&t.stream, s)
	}
	return func() { s.cancelled = true }
}

// nextSeq returns the next schedule sequence number.
func (t *Task) nextSeq() int {
	t.scheduleSeq++
	return t.scheduleSeq
}

// Punctuate calls the wall-clock punctuations that are due.
func (t *Task) Punctuate() error {
	if len(t.wall) == 0 || t.deployment != nil || t.outagePause().After(t.Now()) {
		return nil
	}
	called, err := t.wall.run(t.Now().UnixMilli(), t.nextSeq)
	if called { // its records may have closed windows
		t.dirty = true
		t.Wake()
	}
	return err
}

// NextPunctuation returns the time of the next wall-clock punctuation, and
// false if there is none.
func (t *Task) NextPunctuation() (time.Time, bool) {
	if len(t.wall) == 0 || t.deployment != nil {
		return time.Time{}, false
	}
	if due := time.UnixMilli(t.wall[0].due); due.After(t.outagePause()) {
		return due, true
	}
	return t.outagePause(), true
}
