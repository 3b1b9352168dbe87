// Package supervise restarts a connector or task that fails, and decides when it has recovered.
package supervise

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcetxn"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/internal/env"
)

// The backoff between the attempts of a failing task.
const (
	minBackoff = time.Second
	maxBackoff = time.Minute
	// backoffResetAfter is how long a task must run for its backoff to be reset.
	backoffResetAfter = 2 * time.Minute
)

// The probation is how long a restarted task must run, if it writes nothing, before it counts as recovered.
const (
	minProbation = 10 * time.Second
	maxProbation = 30 * time.Minute
	// probationTick is how often the counters are polled. A task must also survive its first write by this long, because a
	// sink may write the start of a batch in every attempt and then fail on the rest.
	probationTick = 500 * time.Millisecond
)

// State is the state of a supervised task. If Err is nil, the task is running. Otherwise it has failed and is retried at
// Next, or is being retried now if Next is zero.
type State struct {
	Err  error
	Next time.Time
}

// attempt is the outcome of one run of a task.
type attempt struct {
	err           error
	started       bool
	duration      time.Duration // measured from its start
	read, written bool
}

// probation returns how long the next run must last to count as recovered from a's failure. repeated reports whether the
// run before a also failed after it had started.
func (a attempt) probation(repeated bool) time.Duration {
	switch {
	case !a.started: // a successful start is enough
		return 0
	case a.timeout() > 0:
		return max(2*a.duration, minProbation)
	case !a.written && (a.read || repeated && a.duration < backoffResetAfter): // it is likely to fail at the same point again
		return min(max(2*a.duration, minProbation), maxProbation)
	}
	return minProbation
}

// timeout returns the timeout of the transaction that the run could not finish, or 0 if it failed otherwise.
func (a attempt) timeout() time.Duration {
	if timedOut := (*sourcetxn.TimeoutError)(nil); errors.As(a.err, &timedOut) {
		return timedOut.Timeout
	}
	return 0
}

// Run runs a task until ctx is canceled. When the task fails or panics, Run passes the error to report and
// restarts the task after a backoff. run calls started once the task is running; only the first call counts.
// No failure is treated as fatal: a database comes back, a table is created, a password is corrected.
//
// A failed task is reported as running again only after it has written a record or survived its probation, so a task that
// can never succeed stays failed. Calls to report do not overlap.
func Run(ctx context.Context, counts *task.Counts, run func(ctx context.Context, started func()) error, report func(State)) {
	var last attempt
	var probation time.Duration
	backoff := env.Backoff{Min: minBackoff, Max: maxBackoff}
	for failures := 1; ctx.Err() == nil; failures++ {
		now := runOnce(ctx, counts, run, func(ctx context.Context, written int64) {
			if probation > 0 {
				report(State{Err: last.err})
				if !survives(ctx, counts, written, probation) {
					return
				}
			}
			report(State{})
		})
		if ctx.Err() != nil {
			return
		}
		if now.duration > backoffResetAfter {
			failures = 1
		}
		last, probation = now, now.probation(last.started)
		wait := max(backoff.Delay(failures), 4*now.timeout()) // a timed-out attempt blocks consumers and fills the topic with aborted records
		report(State{Err: now.err, Next: time.Now().Add(wait)})
		env.Sleep(ctx, env.RealClock(), wait)
	}
}

// runOnce runs a task once, and turns a plugin's panic into an error of that task. Once the task has started, watch runs
// concurrently; it receives the count of records written before this run.
func runOnce(ctx context.Context, counts *task.Counts, run func(context.Context, func()) error, watch func(context.Context, int64)) (a attempt) {
	ctx, cancel := context.WithCancel(ctx)
	read, written := counts.Read.Load(), counts.Written.Load()
	var startedAt time.Time
	var watcher sync.WaitGroup
	defer func() {
		cancel()
		watcher.Wait()
		if a.started = !startedAt.IsZero(); a.started {
			a.duration = time.Since(startedAt)
		}
		a.read, a.written = counts.Read.Load() > read, counts.Written.Load() > written
	}()
	defer task.RecoverAs(&a.err)
	a.err = run(ctx, sync.OnceFunc(func() {
		startedAt = time.Now()
		watcher.Go(func() { watch(ctx, written) })
	}))
	if a.err == nil {
		a.err = errors.New("the task exited unexpectedly")
	}
	return a
}

// survives waits until a task has written a record or completed its probation, and reports whether it is still running.
func survives(ctx context.Context, counts *task.Counts, before int64, probation time.Duration) bool {
	tick := time.NewTicker(probationTick)
	defer tick.Stop()
	for end, wrote := time.Now().Add(probation), false; ; wrote = counts.Written.Load() > before {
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
