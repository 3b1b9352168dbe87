package owner

import (
	"sync"
	"time"
)

const (
	// maxStep is the largest clock step that is accepted immediately.
	maxStep = 10 * time.Second
	// jumpHoldoff is how long a larger step is ignored. A clock that is briefly wrong then sends nothing early, and a
	// clock that correctly jumps after a suspend delays records by at most this long.
	jumpHoldoff = time.Minute
)

// StableClock filters wall clock jumps for all owners of a process. It outlives them, because a restarted owner with its
// own filter would accept a jump that happened a moment ago.
type StableClock struct {
	mu    sync.Mutex
	start time.Time
	jumpFilter
}

func (c *StableClock) read(at time.Time) (now int64, jumped time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.initialized {
		c.start = at
	}
	return c.now(at, at.Sub(c.start))
}

// jumpFilter detects wall clock jumps by comparing the wall clock with a monotonic clock.
type jumpFilter struct {
	initialized   bool
	offset        time.Duration // accepted offset of the wall clock from the monotonic clock
	suspect       bool
	suspectOffset time.Duration // the offset since the suspect jump
	since         time.Duration // monotonic time of that jump
}

// now returns the time in milliseconds since 1970. jumped is the size of a jump, and is reported once for each jump.
func (f *jumpFilter) now(wall time.Time, elapsed time.Duration) (now int64, jumped time.Duration) {
	ahead := time.Duration(wall.UnixNano()) - elapsed
	step := ahead - f.offset
	switch {
	case !f.initialized || step.Abs() <= maxStep:
		f.initialized, f.offset, f.suspect = true, ahead, false
	case !f.suspect || (ahead-f.suspectOffset).Abs() > maxStep:
		f.suspect, f.suspectOffset, f.since, jumped = true, ahead, elapsed, step
	case elapsed-f.since >= jumpHoldoff:
		f.offset, f.suspect = ahead, false
	}
	return (f.offset + elapsed).Milliseconds(), jumped
}

// rateLimiter is a token bucket that limits the records per second.
type rateLimiter struct {
	rate   int // 0 for no limit
	tokens float64
	at     int64
}

// allow returns how many of n records may be sent now. If none may, wait is the time until the next, in milliseconds.
func (l *rateLimiter) allow(now int64, n int) (allowed int, wait int64) {
	if l.rate <= 0 {
		return n, 0
	}
	burst := max(1, float64(l.rate)/10) // a tenth of a second's worth
	l.tokens = min(burst, l.tokens+float64(max(0, now-l.at))*float64(l.rate)/1000)
	l.at = now
	if l.tokens < 1 {
		return 0, 1 + int64((1-l.tokens)*1000/float64(l.rate))
	}
	return min(n, int(l.tokens)), 0
}

func (l *rateLimiter) consume(n int) { l.tokens -= float64(n) }
