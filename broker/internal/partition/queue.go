package partition

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// waiter is an append or an AwaitCommit call that completes when the high watermark reaches need.
type waiter struct {
	need     int64
	deadline time.Time
	done     Completion
	token    int
	result   AppendResult
	err      error
}

// queue holds waiters in append order: first those that are due, then those still waiting. Its slices are reused, so a
// steady stream of appends allocates nothing.
type queue struct {
	due     []waiter
	popped  int // how many of due were popped
	waiting []waiter
}

func (q *queue) push(w waiter) { q.waiting = append(q.waiting, w) }

func (q *queue) len() int { return len(q.waiting) }

// releaseUpTo marks waiters as due, in order, until it finds one that needs more than hw.
func (q *queue) releaseUpTo(hw int64) {
	n := slices.IndexFunc(q.waiting, func(w waiter) bool { return w.need > hw })
	if n < 0 {
		n = len(q.waiting)
	}
	q.release(n)
}

// fail marks all waiters as due with an error.
func (q *queue) fail(err error) {
	for i := range q.waiting {
		q.waiting[i].err = err
	}
	q.release(len(q.waiting))
}

// expire marks the waiters whose deadline has passed as due, and returns the earliest deadline of the rest.
func (q *queue) expire(now time.Time) (next time.Time, any bool) {
	kept := q.waiting[:0]
	for _, w := range q.waiting {
		if !w.deadline.After(now) {
			w.err = kerr.RequestTimedOut
			q.due = append(q.due, w)
			continue
		}
		if !any || w.deadline.Before(next) {
			next, any = w.deadline, true
		}
		kept = append(kept, w)
	}
	clear(q.waiting[len(kept):])
	q.waiting = kept
	return next, any
}

func (q *queue) release(n int) {
	q.due = append(q.due, q.waiting[:n]...)
	q.waiting = slices.Delete(q.waiting, 0, n)
}

// pop removes and returns the first waiter that is due.
func (q *queue) pop() (waiter, bool) {
	if q.popped == len(q.due) {
		clear(q.due)
		q.due, q.popped = q.due[:0], 0
		return waiter{}, false
	}
	w := q.due[q.popped]
	q.popped++
	return w, true
}
