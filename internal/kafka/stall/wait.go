package stall

import (
	"context"
	"time"

	"github.com/weirstream/weir/internal/env"
)

const (
	slowCall      = 15 * time.Second // may be a large query or upload, so it is only a warning
	stuckCall     = 5 * time.Minute
	lookupTimeout = 5 * time.Second
)

// FindBlockerWith tells [Watch] how to find out what the task of ctx is waiting for. find returns "" if it does not know.
func FindBlockerWith(ctx context.Context, find func(context.Context) string) {
	if r, ok := ctx.Value(reporterKey{}).(*reporter); ok {
		r.findBlocker.Store(&find)
	}
}

// Watch reports a call to an external system that takes long, until done is called. The call must not be one that waits for input.
func Watch(ctx context.Context, what string) (done func()) {
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the call may outlast ctx
	stop := After(slowCall, func() {
		for took := slowCall; ; took += slowCall {
			Report(ctx, blocked(watching, what, took))
			if !env.Sleep(watching, env.RealClock(), slowCall) {
				Report(ctx, Cause{Kind: Blocked})
				return
			}
		}
	})
	return func() {
		cancel()
		stop()
	}
}

func blocked(ctx context.Context, what string, took time.Duration) Cause {
	c := Cause{
		Kind: Blocked, Text: what + " has not finished after 15 seconds", Partial: true,
		Advice: "Look for locks, open transactions or overload in the external system. The task continues when the call returns.",
	}
	if took >= stuckCall {
		c.Text, c.Partial = what+" has not finished after 5 minutes", false
	}
	r, ok := ctx.Value(reporterKey{}).(*reporter)
	if !ok || r.findBlocker.Load() == nil {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if blocker := (*r.findBlocker.Load())(ctx); blocker != "" {
		c.Text, c.Partial = what+" is waiting for "+blocker, false
		c.Advice = "Commit or roll back that transaction. The task then continues."
	}
	return c
}

// After is like [time.AfterFunc], but stop waits for a call of f that has begun, so that f cannot overwrite a later report.
// stop must be called at most once.
func After(d time.Duration, f func()) (stop func()) {
	ended := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(ended)
		f()
	})
	return func() {
		if !timer.Stop() {
			<-ended
		}
	}
}
