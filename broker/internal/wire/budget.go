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
func (a *MemoryBudget) Limit(bytes int) { a.limit = bytes }

// grow increases a reservation to the given size. It reports whether it had to wait and whether it succeeded.
func (a *MemoryBudget) grow(l *reservation, bytes int, clock env.Clock) (waited, ok bool) {
	if a.limit == 0 {
		return false, true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.wakeNext() // the remainder may be enough for another waiter
	more := bytes - l.bytes
	enough := func() bool { return a.reserved+more <= a.limit || a.overLimit == nil || a.overLimit == l }
	if waited = !enough(); waited && !a.wait(l, enough, clock) {
		return true, false
	}
	if a.reserved+more > a.limit {
		a.overLimit = l
	}
	a.reserved += more
	l.bytes = bytes
	return waited, true
}

// wait blocks until enough returns true. It returns false on timeout.
func (a *MemoryBudget) wait(l *reservation, enough func() bool, clock env.Clock) bool {
	l.wake.L = &a.mu
	late := false
	timer := clock.AfterFunc(frameGrace, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		late = true
		l.wake.Signal()
	})
	defer timer.Stop()
	a.waiting = append(a.waiting, l)
	for !enough() && !late {
		l.wake.Wait()
	}
	at := slices.Index(a.waiting, l)
	a.waiting = slices.Delete(a.waiting, at, at+1)
	return !late
}

// wakeNext wakes the newest waiter. The caller holds the mutex.
func (a *MemoryBudget) wakeNext() {
	if n := len(a.waiting); n > 0 {
		a.waiting[n-1].wake.Signal()
	}
}

// release returns a reservation to the budget.
func (a *MemoryBudget) release(l *reservation) {
	if l.bytes == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reserved -= l.bytes
	l.bytes = 0
	if a.overLimit == l {
		a.overLimit = nil
	}
	a.wakeNext()
}

// hasWaiters reports whether any holder is waiting.
func (a *MemoryBudget) hasWaiters() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.waiting) > 0
}
