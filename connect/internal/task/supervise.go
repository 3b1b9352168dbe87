package task

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcetxn"
	"github.com/weirstream/weir/internal/env"
)

// The pauses between the tries of a task that fails.
const (
	minBackoff = time.Second
	maxBackoff = time.Minute
	// settled is how long a task has to run until a failure counts as the first again.
	settled = 2 * time.Minute
)

// How long a task that failed has to run, without writing anything, until it counts as running again.
const (
	shortestTrial = 10 * time.Second
	longestTrial  = 30 * time.Minute
	// trialTick is how often its counts are read. It has to outlive its first write by as much: a sink may write the start of a
	// batch in each try, and then fail on the rest.
	trialTick = 500 * time.Millisecond
)

// State is what became of a task. Without Err it runs. With Err it failed and is tried again at Next, or is being tried now
// if Next is zero.
type State struct {
	Err  error
	Next time.Time
}

// attempt is what one run of a task did.
type attempt struct {
	err           error
	started       bool
	lasted        time.Duration // since it started
	read, written bool
}

// trial returns how long the run after a has to last to show that it is past a's failure. repeated reports whether the run
// before a failed after its start too.
func (a attempt) trial(repeated bool) time.Duration {
	switch {
	case !a.started: // to start is to be past it
		return 0
	case a.timeout() > 0:
		return max(2*a.lasted, shortestTrial)
	case !a.written && (a.read || repeated && a.lasted < settled): // it is likely to fail at the same point again
		return min(max(2*a.lasted, shortestTrial), longestTrial)
	}
	return shortestTrial
}

// timeout returns the timeout of the transaction that the run could not finish, or 0 if it failed otherwise.
func (a attempt) timeout() time.Duration {
	if timedOut := (*sourcetxn.TimeoutError)(nil); errors.As(a.err, &timedOut) {
		return timedOut.Timeout
	}
	return 0
}

// Supervise runs a task until ctx ends. When it fails or panics, tell gets the reason, and it runs again after a pause. run calls
// started when the task is at work; only its first call counts.
// No failure is final: a database comes back, a table is created, a password is corrected.
//
// A task that failed counts as running again only when it has written something or has run for a while, so one that can never
// succeed stays failed. Calls of tell do not overlap.
func Supervise(ctx context.Context, counts *Counts, run func(ctx context.Context, started func()) error, tell func(State)) {
	var last attempt
	var trial time.Duration
	backoff := env.Backoff{Min: minBackoff, Max: maxBackoff}
	for failures := 1; ctx.Err() == nil; failures++ {
		now := try(ctx, counts, run, func(ctx context.Context, written int64) {
			if trial > 0 {
				tell(State{Err: last.err})
				if !survives(ctx, counts, written, trial) {
					return
				}
			}
			tell(State{})
		})
		if ctx.Err() != nil {
			return
		}
		if now.lasted > settled {
			failures = 1
		}
		last, trial = now, now.trial(last.started)
		wait := max(backoff.Delay(failures), 4*now.timeout()) // such a try holds up consumers, and fills the topic with aborted records
		tell(State{Err: now.err, Next: time.Now().Add(wait)})
		env.Sleep(ctx, env.RealClock(), wait)
	}
}

// try runs a task once, and makes a panic of a plugin an error of its task alone. watch runs beside it from its start on, and gets
// the count of written records before the run.
func try(ctx context.Context, counts *Counts, run func(context.Context, func()) error, watch func(context.Context, int64)) (a attempt) {
	ctx, cancel := context.WithCancel(ctx)
	read, written := counts.Read.Load(), counts.Written.Load()
	var began time.Time
	var watcher sync.WaitGroup
	defer func() {
		if p := recover(); p != nil {
			a.err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		cancel()
		watcher.Wait()
		if a.started = !began.IsZero(); a.started {
			a.lasted = time.Since(began)
		}
		a.read, a.written = counts.Read.Load() > read, counts.Written.Load() > written
	}()
	a.err = run(ctx, sync.OnceFunc(func() {
		began = time.Now()
		watcher.Go(func() { watch(ctx, written) })
	}))
	if a.err == nil {
		a.err = errors.New("the task ended by itself")
	}
	return a
}

// survives waits until a task has written more than before or has run for the time of its trial, and reports whether it still runs.
func survives(ctx context.Context, counts *Counts, before int64, trial time.Duration) bool {
	tick := time.NewTicker(trialTick)
	defer tick.Stop()
	for end, wrote := time.Now().Add(trial), false; ; wrote = counts.Written.Load() > before {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		if wrote || !time.Now().Before(end) {
			return true
		}
	}
}
