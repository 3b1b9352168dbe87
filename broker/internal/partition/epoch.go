package partition

import (
	"context"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// AwaitEpoch waits until this broker knows the given leader epoch or a later one. A client may learn of an epoch first,
// and would back off for a second if it got an error. AwaitEpoch gives up after the timeout or when ctx is done.
func (p *Partition) AwaitEpoch(ctx context.Context, epoch int32, timeout time.Duration) {
	changed := make(changeSignal, 1)
	w := Watch{Watcher: changed}
	p.Watch(&w)
	defer w.Cancel()
	timedOut := make(chan struct{})
	timer := p.env.Clock.AfterFunc(timeout, func() { close(timedOut) })
	defer timer.Stop()
	for p.IsFutureEpoch(epoch) {
		select {
		case <-changed:
		case <-timedOut:
			return
		case <-ctx.Done():
			return
		}
	}
}

// IsFutureEpoch reports whether a leader epoch is later than the one that this broker knows.
func (p *Partition) IsFutureEpoch(epoch int32) bool {
	current, _ := p.leadership()
	return epoch > current
}

// changeSignal is a Watcher that signals a channel of capacity 1.
type changeSignal chan struct{}

// Advanced signals the channel without blocking.
func (s changeSignal) Advanced(*Partition) { env.Notify(s) }
