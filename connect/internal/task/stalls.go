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

// taskStart names the opening of a plugin in a cause.
const taskStart = "the task's start"

// History knows whether any task of a connector has ever delivered a record with the present converters and transforms.
type History interface {
	Delivered() bool
	SetDelivered(ctx context.Context)
}

// streak counts the records that were lost in one way since the last that passed.
type streak struct {
	lost     int
	since    time.Time // of the first
	passed   bool      // any record, in this run or an earlier one
	reported stall.Kind
	aging    func() // stops the timer for reportAged; nil if there is none
}

// add counts a lost record, and reports the streak if it is suspicious. cause gets the words for the records that are affected.
// h may be nil.
func (s *streak) add(ctx context.Context, h History, long int, cause func(records string) stall.Cause) {
	if s.lost++; s.lost > long {
		return
	}
	if s.stopAging(); !s.passed && h != nil && h.Delivered() {
		s.withdraw(ctx) // another task may have delivered meanwhile
		s.passed = true
	}
	if s.passed && s.lost < long {
		return
	}
	if s.lost == 1 {
		s.since = time.Now()
	}
	c := cause(s.words(long))
	untilOld := streakAge - time.Since(s.since)
	c.Partial, s.reported = s.isTentative(c.Kind, long, untilOld), c.Kind
	stall.Report(ctx, c)
	if !s.passed && s.lost < long && untilOld > 0 {
		c.Partial = s.isTentative(c.Kind, long, 0)
		s.aging = stall.After(untilOld, func() { reportAged(ctx, h, c) })
	}
}

// reportAged reports a streak that has grown old, unless another task has delivered meanwhile.
func reportAged(ctx context.Context, h History, c stall.Cause) {
	if h != nil && h.Delivered() {
		c = stall.Cause{Kind: c.Kind}
	}
	stall.Report(ctx, c)
}

func (s *streak) isTentative(kind stall.Kind, long int, untilOld time.Duration) bool {
	if s.passed { // a filter that has passed records may just be selective
		return kind == stall.NothingPasses
	}
	return s.lost < long && (s.lost < fewRecords || untilOld > 0)
}

func (s *streak) words(long int) string {
	switch {
	case s.passed:
		return fmt.Sprintf("the last %d records or more", long)
	case s.lost == 1:
		return "the only record so far"
	case s.lost == long:
		return fmt.Sprintf("all %d or more records so far", long)
	}
	return fmt.Sprintf("all %d records so far", s.lost)
}

func (s *streak) stopAging() {
	if s.aging != nil {
		s.aging()
		s.aging = nil
	}
}

func (s *streak) withdraw(ctx context.Context) {
	if s.stopAging(); s.reported != "" {
		stall.Report(ctx, stall.Cause{Kind: s.reported})
		s.reported = ""
	}
}

// end notes that a record has passed.
func (s *streak) end(ctx context.Context) {
	s.withdraw(ctx)
	s.lost, s.passed = 0, true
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
	defer recoverAs(&err)
	defer p.dropped.stopAging()
	defer p.failed.stopAging()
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
