package route

import "sync/atomic"

// Countdown counts the outstanding replies of a request that fans out to several coordinators.
type Parts struct {
	left atomic.Int64
	last func()
}

// NewCountdown returns a Countdown that calls last after n calls of Done, or immediately if n is 0.
func NewParts(n int, last func()) *Parts {
	p := &Parts{last: last}
	if p.left.Store(int64(n)); n == 0 {
		last()
	}
	return p
}

// Done records one reply. It may be called from any goroutine.
func (p *Parts) Done() {
	if p.left.Add(-1) == 0 {
		p.last()
	}
}
