package task

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// This many lost records in a row are a long streak. A filter is meant to drop many.
const longFailure, longDrop = 10, 1000

// A connector that has never delivered has a problem once it has lost a few records, and the first of them is this old.
const fewRecords, streakAge = 5, 30 * time.Second

// After a delivery, this many failures in a row are a warning. One or two are what errors.tolerance is for.
const fewFailures = 3

// recheckInterval is how often a task that reports a streak looks for a delivery by another task.
const recheckInterval = time.Second

// taskStart names the opening of a plugin in a cause.
const taskStart = "the task's start"

// History knows whether any task of a connector has ever delivered a record with the present configuration.
type History interface {
	Delivered() bool
	SetDelivered(ctx context.Context)
	// Unknown reports whether the connector may have delivered before its history began.
	Unknown() bool
}

// streak counts the records that were lost in one way since the last that passed.
type streak struct {
	lost     int
	since    time.Time // of the first
	passed   bool      // any record, in this run or an earlier one
	unknown  bool      // see History
	reported stall.Kind
	stop     func() // ends recheck; nil if there is none
}

// add counts a lost record, and reports the streak if it is suspicious. cause gets the words for the records that are affected.
// h may be nil.
func (s *streak) add(ctx context.Context, h History, long int, cause func(records string) stall.Cause) {
	if s.lost++; s.lost > long {
		return
	}
	if s.stopRecheck(); !s.passed && h != nil {
		if s.passed, s.unknown = h.Delivered(), h.Unknown(); s.passed {
			s.withdraw(ctx) // another task has delivered meanwhile
		}
	}
	if s.passed && s.lost < fewFailures {
		return
	}
	if s.lost == 1 {
		s.since = time.Now()
	}
	if c := s.weigh(long, cause); c.Text != "" {
		s.reported = c.Kind
		stall.Report(ctx, c)
	}
	if !s.passed && h != nil {
		s.stop = s.recheck(ctx, h, long, cause)
	}
}

// recheck keeps the report of a streak without a delivery current. The streak grows old, and another task may deliver, whether or
// not this one gets another record.
func (s *streak) recheck(ctx context.Context, h History, long int, cause func(records string) stall.Cause) (stop func()) {
	own := *s
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx)) // ctx may be that of one batch
	stopTimer := stall.After(recheckInterval, func() {
		for {
			own.passed = h.Delivered()
			stall.Report(ctx, own.weigh(long, cause))
			if own.passed || !env.Sleep(watching, env.RealClock(), recheckInterval) {
				return
			}
		}
	})
	return func() {
		cancel()
		stopTimer()
	}
}

// weigh returns the cause to report for the streak. It has no text if the streak is harmless.
func (s *streak) weigh(long int, cause func(records string) stall.Cause) stall.Cause {
	c := cause(s.words(long))
	drops := c.Kind == stall.NothingPasses
	switch {
	case s.passed && s.lost < long && (drops || s.lost < fewFailures):
		return stall.Cause{Kind: c.Kind}
	case drops && (s.passed || s.unknown): // the filter may just be selective
		c.Partial = true
	default:
		c.Partial = s.lost < long && (s.passed || s.lost < fewRecords || time.Since(s.since) < streakAge)
	}
	return c
}

func (s *streak) words(long int) string {
	switch {
	case s.passed && s.lost == long:
		return fmt.Sprintf("the last %d records or more", long)
	case s.passed:
		return fmt.Sprintf("the last %d records", s.lost)
	case s.lost == 1:
		return "the only record so far"
	case s.lost == long:
		return fmt.Sprintf("all %d or more records so far", long)
	}
	return fmt.Sprintf("all %d records so far", s.lost)
}

func (s *streak) stopRecheck() {
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

func (s *streak) withdraw(ctx context.Context) {
	if s.stopRecheck(); s.reported != "" {
		stall.Report(ctx, stall.Cause{Kind: s.reported})
		s.reported = ""
	}
}

// end notes that a record has passed.
func (s *streak) end(ctx context.Context) {
	s.withdraw(ctx)
	s.lost, s.passed = 0, true
}

// stopRechecks must be called when a run ends, so that it does not report into the next.
func (p *Pipeline) stopRechecks() {
	p.dropped.stopRecheck()
	p.failed.stopRecheck()
}

// noteDelivered notes that a record has gone all the way.
func (p *Pipeline) noteDelivered(ctx context.Context, r *plugin.Record) {
	if !p.delivered && p.History != nil && r != nil && !r.Value.IsNull() {
		p.delivered = true
		p.History.SetDelivered(ctx)
	}
}

// notePassed notes that a record was converted and transformed.
func (p *Pipeline) notePassed(ctx context.Context, r *plugin.Record) {
	if !r.Value.IsNull() { // a tombstone passes any converter
		p.dropped.end(ctx)
		p.failed.end(ctx)
	}
}

// noteDropped notes that a transform has dropped a record.
func (p *Pipeline) noteDropped(ctx context.Context, transform string) {
	p.dropped.add(ctx, p.History, longDrop, func(records string) stall.Cause {
		return stall.Cause{
			Kind: stall.NothingPasses, Text: fmt.Sprintf("transform %s has dropped %s", transform, records),
			Advice: fmt.Sprintf("Check transforms.%s.predicate and negate. A Filter drops the records that its predicate matches, "+
				"and all if it has none.", transform),
		}
	})
}

// noteFailed notes that a record could not be converted or transformed, and was skipped.
func (p *Pipeline) noteFailed(ctx context.Context, f *failure) {
	p.failed.add(ctx, p.History, longFailure, func(records string) stall.Cause {
		return f.cause(stall.Unconvertible, f.class, records, "Check that the converters and transforms fit the format of the records.")
	})
}

func (f *failure) cause(kind stall.Kind, who, records, advice string) stall.Cause {
	reason, _, _ := strings.Cut(f.err.Error(), "\n")
	return stall.Cause{Kind: kind, Text: fmt.Sprintf("%s has rejected %s: %s", who, records, excerpt([]byte(reason))), Advice: advice}
}

// Try decodes a sample of a sink's input, and reports the causes that a task would.
func (p *Pipeline) Try(ctx context.Context, sample []*kgo.Record) (err error) {
	defer RecoverAs(&err)
	defer p.stopRechecks()
	for _, from := range sample {
		switch r, failed := p.decode(ctx, from, new(plugin.Record)); {
		case r != nil:
			p.notePassed(ctx, r)
		case failed == nil:
		case errors.Is(failed.err, unavailable.Err):
			return failed.err
		default:
			p.noteFailed(ctx, failed)
		}
	}
	return nil
}

// watchSubscription reports the topics that are missing, until ctx is done.
func (s *Sink) watchSubscription(ctx context.Context) {
	var found []string
	backoff := env.Backoff{Min: 250 * time.Millisecond, Max: logCheckInterval} // a topic is often created together with its sink
	for misses := 0; ; {
		now, cause, err := s.Subscription.Check(ctx, s.cl, found)
		if err == nil { // otherwise the consumer has the same error, and reports it
			if misses > 0 && len(now) > len(found) {
				s.cl.ForceMetadataRefresh() // the client would take minutes to notice
			}
			found = now
			stall.Report(ctx, cause)
		}
		wait := logCheckInterval
		if cause.Text != "" {
			misses++
			wait = backoff.Delay(misses)
		}
		if !env.Sleep(ctx, env.RealClock(), wait) {
			return
		}
	}
}
