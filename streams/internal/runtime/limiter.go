package runtime

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// TimeoutError means that a transaction failed after it was open for longer than its timeout. It is an [ErrRetry].
type TimeoutError struct {
	Open, Timeout time.Duration
	Responsive    bool  // the brokers are known to have responded promptly throughout
	Cause         error // nil if the brokers only reported that they aborted the transaction
}

// Error describes the timeout and how to avoid it.
func (e *TimeoutError) Error() string {
	text := fmt.Sprintf("transaction timed out after %s, and is repeated in smaller steps; "+
		"unless the brokers were unavailable, raise TransactionTimeout (%s) or lower CommitInterval", e.Open.Round(time.Millisecond), e.Timeout)
	if e.Cause != nil {
		text += ": " + e.Cause.Error()
	}
	return text
}

// Unwrap returns ErrRetry and the cause.
func (e *TimeoutError) Unwrap() error { return errors.Join(ErrRetry, e.Cause) }

// errSlowFlush aborts a flush that takes too long. Under exactly-once, none of that flush has taken effect.
var errSlowFlush = fmt.Errorf("%w: the operators downstream of the caches are too slow for a flush of this size, "+
	"so it is repeated in smaller commits", ErrRetry)

const (
	unlimited = math.MaxInt
	// maxFlush stays well below the 5 minutes that a group waits for a member in a rebalance.
	maxFlush = 2 * time.Minute
	// sizeFactor is the factor by which a commit shrinks after a timeout, and the most by which it may grow at a time.
	sizeFactor = 8
	// maxOversized is how many times a single record's transaction may time out while the brokers are responsive.
	maxOversized = 2
)

// commitLimiter decides how much work goes into one commit. A worker checks the time between records, but it cannot
// commit in the middle of a flush, so the size of a flush has to be limited beforehand. The limits shrink if a flush
// is slow or a transaction times out, and grow when commits are fast.
type commitLimiter struct {
	slowFlush time.Duration // a flush that takes this long is too large
	maxBytes  int           // limit on cached bytes
	maxSteps  int           // records and punctuations in one commit
	steps     int           // since the last commit
	repeat    int           // steps of an abandoned flush that are not committed yet
	oversized int           // consecutive timeouts of single-step commits

	newTask bool // the next flush may not have any change of a task that has just started

	lastSteps int           // steps of the last commit
	lastTotal time.Duration // how long it took
}

func newCommitLimiter(o *WorkerOptions) commitLimiter {
	slow := max(o.CommitInterval, o.StopTimeout/4)
	if o.TransactionTimeout > 0 {
		slow = o.TransactionTimeout * 3 / 4
	}
	return commitLimiter{slowFlush: min(slow, maxFlush), maxBytes: unlimited, maxSteps: unlimited}
}

// taskStarted limits the next flush, since it is not known how long the operators downstream of that task's caches take.
func (l *commitLimiter) taskStarted(o *WorkerOptions) {
	if o.FirstFlushBytes > 0 && o.FirstFlushBytes < o.CacheBytes {
		l.maxBytes, l.newTask = min(l.maxBytes, o.FirstFlushBytes), true
	}
}

// full reports whether the next commit has reached a limit, given the cached bytes.
func (l *commitLimiter) full(bytes int) bool { return l.steps >= l.maxSteps || bytes >= l.maxBytes }

// commitsWithin reports whether a commit would now take less than d, at the last commit's time per step. It returns false
// before the first commit.
func (l *commitLimiter) commitsWithin(d time.Duration) bool {
	return float64(l.steps)*float64(l.lastTotal) < float64(l.lastSteps)*float64(d)
}

// mayAbandon reports whether a slow flush should be abandoned in favor of smaller ones. No record is abandoned twice,
// since it may be the cause of the slowness, for example when it closes many windows.
func (l *commitLimiter) mayAbandon() bool { return l.steps > 1 && l.repeat == 0 }

// abandoned shrinks the next commit to a single change, since the cost per change is unknown.
func (l *commitLimiter) abandoned() { l.maxBytes, l.repeat = 1, l.steps }

// committed adjusts the limits after a commit that flushed the given bytes. flush and total are the flush and commit durations.
func (l *commitLimiter) committed(bytes int, flush, total time.Duration) {
	target := l.slowFlush * 2 / 3
	fits := int(min(float64(bytes)*sizeFactor, float64(bytes)*float64(target)/float64(max(flush, 1)), math.MaxInt32))
	limited := l.maxBytes != unlimited
	if bytes > 0 && (flush >= l.slowFlush || limited && (flush > target || bytes >= l.maxBytes && !l.newTask)) {
		l.maxBytes = max(1, fits)
	}
	if l.steps >= l.maxSteps && total < target/2 {
		l.maxSteps = 2 * l.steps
	}
	l.repeat = max(0, l.repeat-l.steps)
	l.lastSteps, l.lastTotal = l.steps, total
	l.steps, l.oversized, l.newTask = 0, 0, false
}

// timedOut shrinks the next commit. It returns an error if the commit cannot shrink and the brokers were responsive.
func (l *commitLimiter) timedOut(e *TimeoutError) error {
	l.maxSteps = max(1, l.steps/sizeFactor)
	if l.steps > 1 || !e.Responsive {
		l.oversized = 0
		return nil
	}
	if l.oversized++; l.oversized < maxOversized {
		return nil
	}
	return fmt.Errorf("transaction timed out: writing the results of one record or punctuation takes %s or longer, "+
		"and TransactionTimeout is %s; raise it, or produce fewer results at once", e.Open.Round(time.Millisecond), e.Timeout)
}
