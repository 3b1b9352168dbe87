package wire

import (
	"slices"
	"sync"

	"github.com/weirstream/weir/internal/env"
)

// MemoryBudget limits the memory that many holders use together. A holder grows its reservation in steps and releases it
// all at once. When the budget is exhausted holders wait, except for one that may exceed the limit, so that at least one
// always makes progress. Waiters are served newest first and time out after frameGrace, so any number of stalled holders
// delay the others no longer than a single one does. The zero value has no limit. It is safe for concurrent use.
type MemoryBudget struct {
	mu        sync.Mutex
	limit     int // bytes; 0 is unlimited
	reserved  int
	overLimit *reservation   // the holder that may exceed the limit
	waiting   []*reservation // the newest is last
}

// reservation is one holder's share of a MemoryBudget.
type reservation struct {
	bytes int
	wake  sync.Cond // signaled when the holder should check the budget again
}

// Limit sets the budget in bytes. It must be called before the first reservation.
func (b *MemoryBudget) Limit(bytes int) { b.limit = bytes }

// grow increases a reservation to the given size. It reports whether it had to wait and whether it succeeded.
func (b *MemoryBudget) grow(l *reservation, bytes int, clock env.Clock) (waited, ok bool) {
	if b.limit == 0 {
		return false, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.wakeNext() // the remainder may be enough for another waiter
	more := bytes - l.bytes
	enough := func() bool { return b.reserved+more <= b.limit || b.overLimit == nil || b.overLimit == l }
	if waited = !enough(); waited && !b.wait(l, enough, clock) {
		return true, false
	}
	if b.reserved+more > b.limit {
		b.overLimit = l
	}
	b.reserved += more
	l.bytes = bytes
	return waited, true
}

// wait blocks until enough returns true. It returns false on timeout.
func (b *MemoryBudget) wait(l *reservation, enough func() bool, clock env.Clock) bool {
	l.wake.L = &b.mu
	late := false
	timer := clock.AfterFunc(frameGrace, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		late = true
		l.wake.Signal()
	})
	defer timer.Stop()
	b.waiting = append(b.waiting, l)
	for !enough() && !late {
		l.wake.Wait()
	}
	at := slices.Index(b.waiting, l)
	b.waiting = slices.Delete(b.waiting, at, at+1)
	return !late
}

// wakeNext wakes the newest waiter. The caller holds the mutex.
func (b *MemoryBudget) wakeNext() {
	if n := len(b.waiting); n > 0 {
		b.waiting[n-1].wake.Signal()
	}
}

// release returns a reservation to the budget.
func (b *MemoryBudget) release(l *reservation) {
	if l.bytes == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserved -= l.bytes
	l.bytes = 0
	if b.overLimit == l {
		b.overLimit = nil
	}
	b.wakeNext()
}

// hasWaiters reports whether any holder is waiting.
func (b *MemoryBudget) hasWaiters() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}
