package route

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
)

// Pending is a delayed response. The handler that created it completes it exactly once, from any goroutine; a second
// completion is a bug and is ignored. The zero value is an incomplete Pending.
type Pending struct {
	mu     sync.Mutex
	waiter Waiter
	done   bool
	err    error
}

// Waiter is notified when a Pending completes. Ready must not block.
type Waiter interface {
	Ready()
}

// NewPending returns an incomplete Pending.
func NewPending() *Pending { return &Pending{} }

// Complete marks the response as ready to be written. It does not block.
func (p *Pending) Complete() { p.finish(nil) }

// Fail completes the Pending without a response. The server logs err and closes the connection.
func (p *Pending) Fail(err error) { p.finish(err) }

func (p *Pending) finish(err error) {
	p.mu.Lock()
	if p.done {
		p.mu.Unlock()
		return
	}
	p.done, p.err = true, err
	w := p.waiter
	p.mu.Unlock() // p may be reused from here on
	if w != nil {
		w.Ready()
	}
}

// Wait arranges for w.Ready to be called when the Pending completes, or immediately if it already has. It may be
// called at most once.
func (p *Pending) Wait(w Waiter) {
	p.mu.Lock()
	p.waiter = w
	done := p.done
	p.mu.Unlock()
	if done {
		w.Ready()
	}
}

// Err returns the error passed to Fail. It is valid once the waiter has been notified.
func (p *Pending) Err() error { return p.err }

// Reset prepares a completed Pending for reuse after its response has been written.
func (p *Pending) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiter, p.done, p.err = nil, false, nil
}

// Go runs f in a new goroutine and completes the returned Pending when f returns. It is for blocking work, such as a
// proposal to the metadata log. The server limits the in-flight requests per connection, which also limits these
// goroutines. A panic in f closes only that connection. f must return when ctx is done.
func Go(ctx context.Context, f func(ctx context.Context)) *Pending {
	p := NewPending()
	go func() {
		defer func() {
			if r := recover(); r != nil {
				p.Fail(fmt.Errorf("%w: %v\n%s", ErrPanic, r, debug.Stack()))
			}
		}()
		f(ctx)
		p.Complete()
	}()
	return p
}
