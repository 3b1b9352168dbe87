package remotelog

import (
	"context"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// Pacer limits the average rate of transfers. It is safe for concurrent use.
type Pacer struct {
	Clock env.Clock

	mu   sync.Mutex
	rate int64
	next time.Time // when the transfers so far have been paid for
}

// SetRate sets the limit in bytes per second.
func (p *Pacer) SetRate(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if rate != p.rate {
		p.rate, p.next = rate, time.Time{}
	}
}

// Wait blocks until a transfer of n bytes may start, or ctx is done.
func (p *Pacer) Wait(ctx context.Context, n int) {
	for {
		if wait := p.take(n); wait <= 0 || !env.Sleep(ctx, p.Clock, min(wait, time.Second)) { // a new rate applies within a second
			return
		}
	}
}

// take pays for a transfer, or returns how long the earlier ones still take.
func (p *Pacer) take(n int) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.Clock.Now()
	if wait = p.next.Sub(now); wait <= 0 && p.rate > 0 {
		p.next = now.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	}
	return wait
}
