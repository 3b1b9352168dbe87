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

// Once a record has passed, it takes this many in a row to report that none does. A filter is meant to drop many.
const longFailure, longDrop = 10, 1000

// streak counts the records that were lost in one way since the last that passed.
type streak struct {
	lost     int
	passed   bool // any record, since the task started
	reported stall.Kind
}

// add counts a lost record, and reports the streak once it is long. cause gets the words for the records that are affected.
func (s *streak) add(ctx context.Context, long int, cause func(records string) stall.Cause) {
	if s.lost++; s.reported != "" || s.passed && s.lost < long {
		return
	}
	records := "every record so far"
	if s.passed {
		records = fmt.Sprintf("the last %d records or more", long)
	}
	c := cause(records)
	s.reported = c.Kind
	stall.Report(ctx, c)
}

// end notes that a record has passed.
func (s *streak) end(ctx context.Context) {
	if s.reported != "" {
		stall.Report(ctx, stall.Cause{Kind: s.reported})
	}
	*s = streak{passed: true}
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
	p.dropped.add(ctx, longDrop, func(records string) stall.Cause {
		return stall.Cause{
			Kind: stall.NothingPasses, Text: fmt.Sprintf("transform %s has dropped %s", transform, records),
			Advice: fmt.Sprintf("Check transforms.%s.predicate and negate. A Filter drops the records that its predicate matches, "+
				"and all if it has none.", transform),
		}
	})
}

// noteFailed notes that a record could not be converted or transformed, and was skipped.
func (p *Pipeline) noteFailed(ctx context.Context, f *failure) {
	p.failed.add(ctx, longFailure, func(records string) stall.Cause {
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
