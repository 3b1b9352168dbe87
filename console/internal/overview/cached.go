package overview

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
)

const (
	// minLifetime is the shortest time for which a result is used, and the time for which an error is.
	minLifetime = time.Second
	// patience is how long requests wait for a load if they can take the previous result instead.
	patience = 500 * time.Millisecond
	// loadTimeout bounds a load.
	loadTimeout = 12 * time.Second
)

var errPending = errors.New("there is no response yet")

// loader reads a value, and says for how long it may be used beyond minLifetime. It gets the last value that was loaded.
type loader[T any] func(ctx context.Context, previous T) (T, time.Duration, error)

// spawner is the Go method of a session.
type spawner func(work func(context.Context))

// cached is a value that is loaded again when a request finds it too old, so a console that nobody looks at does nothing.
// One load runs at a time. It belongs to the session: a request that gives up does not waste it.
type cached[T any] struct {
	mu      sync.Mutex
	value   T
	err     error
	expires time.Time
	valid   bool     // a load has ended, and it started after the last invalidation
	running *loading // nil if there is none
}

type loading struct {
	done      chan struct{}
	started   time.Time
	overtaken bool // by an invalidation
}

// invalidate makes the next get wait for a new load.
func (c *cached[T]) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.valid = false; c.running != nil {
		c.running.overtaken = true
	}
}

// get returns the result of the last load, which callers must not change.
func (c *cached[T]) get(ctx context.Context, spawn spawner, clock env.Clock, load loader[T]) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.valid && clock.Now().Before(c.expires) {
		return c.value, c.err
	}
	for {
		if c.running == nil {
			c.start(spawn, clock, load)
		}
		c.wait(ctx)
		if c.valid {
			return c.value, c.err
		}
		if ctx.Err() != nil {
			var none T
			return none, errPending
		}
	}
}

// wait releases the lock until the running load has ended, or the caller should do without it.
func (c *cached[T]) wait(ctx context.Context) {
	running := c.running
	if c.valid {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, running.started.Add(patience))
		defer cancel()
	}
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-running.done:
	case <-ctx.Done():
	}
}

func (c *cached[T]) start(spawn spawner, clock env.Clock, load loader[T]) {
	running, previous := &loading{done: make(chan struct{}), started: time.Now()}, c.value
	c.running = running
	spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, loadTimeout)
		defer cancel()
		value, lifetime, err := load(ctx, previous)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.err = err; err == nil {
			c.value = value
		}
		c.expires, c.valid, c.running = clock.Now().Add(minLifetime+lifetime), !running.overtaken, nil
		close(running.done)
	})
}
