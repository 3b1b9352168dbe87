package dbcopy

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstream/weir/internal/env"
)

// targetLock lets one process at a time alter the target: weir copy run, or the command that ends the copy. The goroutines of a process
// share it.
type targetLock struct {
	mu      sync.Mutex
	holders int
	release func()
}

func (c *Copy) sharedLock() *targetLock {
	c.lock.CompareAndSwap(nil, &targetLock{})
	return c.lock.Load()
}

// tryLockTarget returns a nil function if another process has the lock.
func (c *Copy) tryLockTarget(ctx context.Context) (unlock func(), err error) {
	l := c.sharedLock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holders == 0 {
		if l.release, err = c.Target.TryLock(ctx, c.Name.Prefix()); err != nil {
			return nil, fmt.Errorf("lock %s: %w", c.TargetURL, err)
		} else if l.release == nil {
			return nil, nil
		}
	}
	l.holders++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.holders--; l.holders == 0 {
			l.release()
		}
	}, nil
}

func (c *Copy) lockTarget(ctx context.Context) (unlock func(), err error) {
	say := c.rarely()
	for {
		if unlock, err = c.tryLockTarget(ctx); unlock != nil || err != nil {
			return unlock, err
		}
		say("waiting for another weir copy command, which is altering the target")
		if !env.Sleep(ctx, c.Clock, 3*pollInterval) { // each attempt is a connection
			return nil, ctx.Err()
		}
	}
}
