package async

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/weirstream/weir/streams/internal/op"
)

// Pool runs the calls of one operator of a task, each on a goroutine of its own.
type Pool struct {
	limit    int
	timeout  time.Duration
	timedOut error
	wake     func()          // may be nil
	ctx      context.Context //nolint:containedctx // it ends the calls when the task closes
	cancel   context.CancelFunc

	mu      sync.Mutex
	running int
	waiting []*call
}

// call is one call of the user's function. Only the task reads its result, after done is closed.
type call struct {
	pool     *Pool
	operator string
	step     int // the index of the step that forwards its result
	f        func(context.Context) (op.Value, error)
	done     chan struct{}
	value    op.Value
	err      error
	stack    []byte // of a panic
	repeated bool
}

func newPool(limit int, timeout time.Duration, wake func()) *Pool {
	p := &Pool{limit: limit, timeout: timeout, wake: wake}
	p.timedOut = fmt.Errorf("the call took longer than its CallTimeout of %v: %w", timeout, context.DeadlineExceeded)
	p.ctx, p.cancel = context.WithCancel(context.Background()) //nolint:forbidigo // a task has no context, and Close ends this one
	return p
}

// HasRoom reports whether the pool wants more calls. As many wait as run, so that a call can start without the task's help.
func (p *Pool) HasRoom() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting) < p.limit
}

// Close cancels the calls. It does not wait for them.
func (p *Pool) Close() error {
	p.mu.Lock()
	p.waiting = nil
	p.mu.Unlock()
	p.cancel()
	return nil
}

func (p *Pool) submit(c *call) {
	c.done = make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running >= p.limit {
		p.waiting = append(p.waiting, c)
		return
	}
	p.running++
	go p.run(c)
}

// run makes a call. It ends at its timeout even if the function ignores the context, or a few such calls would stop the task for good.
func (p *Pool) run(c *call) {
	var once sync.Once
	finish := func(value op.Value, err error, stack []byte) {
		once.Do(func() {
			c.value, c.err, c.stack = value, err, stack
			close(c.done)
			p.release()
		})
	}
	ctx, cancel := context.WithTimeoutCause(p.ctx, p.timeout, p.timedOut)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { finish(op.Value{}, context.Cause(ctx), nil) })
	defer func() {
		if v := recover(); v != nil {
			finish(op.Value{}, op.PanicError(v), debug.Stack())
		}
	}()
	value, err := c.f(ctx)
	// After the timeout, that is the error, whatever the function has made of it. The result of stop does not show this, because a
	// context closes Done before it starts its AfterFunc.
	if stop(); ctx.Err() != nil {
		value, err = op.Value{}, context.Cause(ctx)
	}
	finish(value, err, nil)
}

// release passes the place of a call that has ended to the next.
func (p *Pool) release() {
	p.mu.Lock()
	if len(p.waiting) == 0 {
		p.running--
	} else {
		go p.run(p.waiting[0])
		p.waiting[0], p.waiting = nil, p.waiting[1:]
	}
	p.mu.Unlock()
	if p.wake != nil {
		p.wake()
	}
}

// isDone reports whether the call has ended. It waits for that if nothing would wake the task.
func (c *call) isDone() bool {
	if c.pool.wake == nil {
		<-c.done
	}
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}
