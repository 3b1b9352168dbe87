package route

import "sync/atomic"

// Countdown counts the outstanding replies of a request that fans out to several coordinators.
type Countdown struct {
	remaining atomic.Int64
	last      func()
}

// NewCountdown returns a Countdown that calls last after n calls of Done, or immediately if n is 0.
func NewCountdown(n int, last func()) *Countdown {
	c := &Countdown{last: last}
	if c.remaining.Store(int64(n)); n == 0 {
		last()
	}
	return c
}

// Done records one reply. It may be called from any goroutine.
func (c *Countdown) Done() {
	if c.remaining.Add(-1) == 0 {
		c.last()
	}
}
