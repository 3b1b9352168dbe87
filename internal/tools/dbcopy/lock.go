package dbcopy

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// targetLock lets one process at a time alter the target: weir copy run, or the command that ends the copy. The goroutines of a process
// share it.
type targetLock struct {
	mu      sync.Mutex
	holders int
	lock    *sqldb.Lock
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
		if l.lock, err = c.Target.TryLock(ctx, c.Name.Prefix()); err != nil {
			return nil, fmt.Errorf("lock %s: %w", c.TargetURL, err)
		} else if l.lock == nil {
			return nil, nil
		}
	}
	l.holders++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.holders--; l.holders == 0 {
			l.lock.Release()
		}
	}, nil
}

// hasLostLock reports whether another process may have had the lock since this one took it, as after a server has ended idle sessions.
func (c *Copy) hasLostLock(ctx context.Context) bool {
	l := c.sharedLock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.holders == 0 || !l.lock.IsHeld(ctx)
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
