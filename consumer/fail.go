package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

// verdict is what becomes of a record.
type verdict struct {
	outcome flow.Outcome
	results []*Record

	again bool // it is tried again here, in time
	due   time.Time
}

// judging limits what is logged about failures.
type judging struct {
	mu   sync.Mutex
	told map[string]*telling
}

// telling is what was logged of failures of one kind.
type telling struct {
	at   time.Time
	more int // since then
}

const (
	// tellAgain is the time between two lines in the log about failures of one kind.
	tellAgain = 10 * time.Second
	// mostTold bounds the kinds that are remembered.
	mostTold = 1000
	// shortWait is a wait that is not worth a way through other topics.
	shortWait = time.Second
)

// judge decides about a record whose attempt failed.
func (s *session) judge(ctx context.Context, w *worker, it *flow.Item, err error) verdict {
	now := time.Now()
	if ctx.Err() != nil { // it was told to stop
		return verdict{again: true, due: now}
	}
	why, dead := failure(err)
	attempt := flow.Attempt{Began: w.began, Dead: dead}
	if asked := (*retryAfterError)(nil); errors.As(err, &asked) {
		attempt.Asked, attempt.After = true, asked.wait
	}
	timedOut := errors.As(err, new(*timeoutError))

	s.mu.Lock()
	s.flow.Succeeded(w.succeeded)
	decision, success := s.flow.Fail(it, attempt, now), s.flow.LastSuccess()
	s.advance(now)
	s.failures++
	if timedOut {
		s.timeouts++
	}
	if decision == flow.Suspend {
		s.outage = why.Message
	}
	s.mu.Unlock()

	switch decision {
	case flow.DeadLetter:
		s.tell(slog.LevelWarn, "record failed and goes to the dead letters", it, &why, now)
		return verdict{outcome: flow.Buried, results: []*Record{s.letter(it, why)}}
	case flow.Suspend:
		s.tell(slog.LevelWarn, s.c.outageAdvice(), it, &why, now)
	case flow.Retry:
		s.tell(slog.LevelInfo, "record failed and is tried again", it, &why, now)
		if wait := it.Past.Due.Sub(now); s.c.Order == Unordered && wait >= shortWait && s.topics.delays(wait) {
			return verdict{outcome: flow.Retried, results: []*Record{retryOf(s.topics.retry, it, wait, success)}}
		}
	}
	return verdict{again: true, due: it.Past.Due}
}

// outageAdvice says why records are suspended, and how to go on.
func (c Config) outageAdvice() string {
	behind := "later records are still tried, as far as MaxRecords and MaxBytes allow"
	switch c.Order {
	case PerKey:
		behind = "records with other keys are still tried, as far as MaxRecords and MaxBytes allow"
	case PerPartition:
		behind = "with PerPartition no later record of their partitions can be tried"
	case Unordered:
	}
	return fmt.Sprintf("the consumer waits: %d records in a row became dead letters and no later one has succeeded, "+
		"which looks like an outage; records that have used their attempts are retried until some record succeeds, and %s; "+
		"if the records themselves are bad, fix the handler or return consumer.Dead for them", flow.MaxUnproven, behind)
}

// failure says what a handler's error tells, and whether trying again is no use.
func failure(err error) (_ dlqheaders.Error, dead bool) {
	root, dead := cause(err)
	if asked := (*retryAfterError)(nil); !dead && errors.As(err, &asked) { // the class is that of the handler's own error
		root = asked.error
	}
	e := dlqheaders.Error{Class: dlqheaders.Class(root), Message: err.Error()}
	if panicked := (*panicError)(nil); errors.As(err, &panicked) {
		e.Stack = string(panicked.stack)
	}
	if answer := (*kerr.Error)(nil); errors.As(err, &answer) {
		e.Code = int32(answer.Code)
	}
	return e, dead
}

// letter returns the dead letter of a record.
func (s *session) letter(it *flow.Item, why dlqheaders.Error) *Record {
	l := dlqheaders.DeadLetter{
		Origin: origin(it.Record), Component: s.c.Group, Stage: "HANDLER", Group: s.c.Group,
		Error: why, Attempts: int32(it.Past.Failures), FirstFailedAt: it.Past.FirstFailed.UnixMilli(),
	}
	return kafka.DeadLetter(&l, s.topics.letters, withLineage(it), dlqheaders.Weir)
}

// tell logs a failure: the first one of its kind, and then some that stand for all.
func (s *session) tell(level slog.Level, message string, it *flow.Item, why *dlqheaders.Error, now time.Time) {
	more, due := s.judging.tell(message+dlqheaders.Fingerprint(*why), now)
	if !due {
		return
	}
	attrs := []slog.Attr{
		slog.String("record", place(it.Record)), slog.Int("attempts", it.Past.Failures), slog.String("error", why.Message),
	}
	if more > 0 {
		attrs = append(attrs, slog.Int("more", more))
	}
	if why.Stack != "" {
		attrs = append(attrs, slog.String("stack", why.Stack))
	}
	s.c.Logger.LogAttrs(s.life, level, message, attrs...) //nolint:sloglint // the messages are fixed
}

// tell reports whether a failure should be logged, and how many of its kind were not since the last one.
func (j *judging) tell(kind string, now time.Time) (more int, due bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if t := j.told[kind]; t != nil && now.Sub(t.at) < tellAgain {
		t.more++
		return 0, false
	} else if t != nil {
		more = t.more
	}
	if j.told == nil || len(j.told) >= mostTold {
		j.told = map[string]*telling{}
	}
	j.told[kind] = &telling{at: now}
	return more, true
}
