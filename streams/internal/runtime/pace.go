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
	Responsive    bool  // the brokers are known to have answered promptly all the time
	Cause         error // nil if the brokers only said that they had aborted it
}

// Error names the remedy.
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

// errSlowFlush ends a flush that takes too long. Exactly once, nothing of it has taken effect.
var errSlowFlush = fmt.Errorf("%w: the operators behind the caches are too slow for a flush of this size, "+
	"so it is repeated in smaller commits", ErrRetry)

const (
	unlimited = math.MaxInt
	// maxFlush stays well below the 5 minutes that a group waits for a member in a rebalance.
	maxFlush = 2 * time.Minute
	// sizeFactor is how much smaller a commit is after a timeout, and how much larger than the last one it may be.
	sizeFactor = 8
	// maxOversized is how often the transaction of a single record may time out while the brokers answer.
	maxOversized = 2
)

// pace decides how much work goes into one commit. A worker looks at the time between records, but it cannot
// commit in the middle of a flush, so the size of a flush has to be limited beforehand. There are no limits until
// a flush is slow or a transaction times out, and they grow back when commits are quick again.
type pace struct {
	slowFlush time.Duration // a flush that takes this long is too large
	maxBytes  int           // of the caches
	maxSteps  int           // records and punctuations in one commit
	steps     int           // since the last commit
	repeat    int           // steps of an abandoned flush that are not committed yet
	oversized int           // timeouts of a single step in a row
}

func newPace(o *WorkerOptions) pace {
	slow := max(o.CommitInterval, o.StopTimeout/4)
	if o.TransactionTimeout > 0 {
		slow = o.TransactionTimeout * 3 / 4
	}
	return pace{slowFlush: min(slow, maxFlush), maxBytes: unlimited, maxSteps: unlimited}
}

// full reports whether the next commit has all that it may have, given the bytes in the caches.
func (p *pace) full(bytes int) bool { return p.steps >= p.maxSteps || bytes >= p.maxBytes }

// mayAbandon reports whether a slow flush should give way to smaller ones. No record is abandoned twice:
// it may be the one that makes the flush slow, as when it closes many windows.
func (p *pace) mayAbandon() bool { return p.steps > 1 && p.repeat == 0 }

// abandoned starts again with a single change, since the cost of one is not known.
func (p *pace) abandoned() { p.maxBytes, p.repeat = 1, p.steps }

// committed adjusts the limits to a commit: its flush of so many bytes took flush, and all of it took total.
func (p *pace) committed(bytes int, flush, total time.Duration) {
	target := p.slowFlush * 2 / 3
	fits := int(min(float64(bytes)*sizeFactor, float64(bytes)*float64(target)/float64(max(flush, 1)), math.MaxInt32))
	limited := p.maxBytes != unlimited
	if bytes > 0 && (flush >= p.slowFlush || limited && (flush > target || bytes >= p.maxBytes)) {
		p.maxBytes = max(1, fits)
	}
	if p.steps >= p.maxSteps && total < target/2 {
		p.maxSteps = 2 * p.steps
	}
	p.repeat = max(0, p.repeat-p.steps)
	p.steps, p.oversized = 0, 0
}

// timedOut makes the next commit smaller. It returns an error if it cannot be, and the brokers are not to blame.
func (p *pace) timedOut(e *TimeoutError) error {
	p.maxSteps = max(1, p.steps/sizeFactor)
	if p.steps > 1 || !e.Responsive {
		p.oversized = 0
		return nil
	}
	if p.oversized++; p.oversized < maxOversized {
		return nil
	}
	return fmt.Errorf("transaction timed out: writing the results of one record or punctuation takes %s or longer, "+
		"and TransactionTimeout is %s; raise it, or produce fewer results at once", e.Open.Round(time.Millisecond), e.Timeout)
}
