package client

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Result is a record that is about to be sent to an output topic.
type Result struct {
	Topic     string
	Age       time.Duration                // of its timestamp
	Partition func(partitions int32) int32 // the one that it goes to
	Flush     func() error                 // writes the earlier records
}

const (
	// liveAge is the age below which a result is not checked. Live apps thus never read the configs of their outputs.
	liveAge = time.Minute
	// recheckInterval is for how long the result of a check is trusted, since time passes and configs change.
	recheckInterval = time.Minute
)

// resultAges finds the results that may be too old for their topics, without reading the clock for the others.
type resultAges struct {
	check   func(context.Context, *Result) (time.Duration, error) // see Options.CheckResult
	floors  map[string]*int64                                     // by output; results with a lower timestamp are checked
	topic   string                                                // of the last record
	last    *int64                                                // of that topic; nil unless it is an output
	resetAt time.Time
}

func newResultAges(o *Options) *resultAges {
	a := &resultAges{check: o.CheckResult, floors: map[string]*int64{}}
	if a.check != nil {
		for _, topic := range o.Layout.Outputs() {
			a.floors[topic] = new(int64)
		}
	}
	a.expire(time.Now())
	return a
}

// expire forgets the results of checks once they are old.
func (a *resultAges) expire(now time.Time) {
	if now.Sub(a.resetAt) < recheckInterval {
		return
	}
	a.resetAt = now
	for _, floor := range a.floors {
		*floor = now.Add(-liveAge).UnixMilli()
	}
}

// needsCheck is called for each record. a may be nil.
func (a *resultAges) needsCheck(topic string, timestamp int64) bool {
	if a == nil {
		return false
	}
	if topic != a.topic {
		a.topic, a.last = topic, a.floors[topic]
	}
	return a.last != nil && timestamp < *a.last && timestamp >= 0
}

// checkAge checks a record for which needsCheck has just returned true.
func (s *sender) checkAge(ctx context.Context, r *kgo.Record) error {
	now := time.Now()
	maxAge, err := s.ages.check(ctx, &Result{
		Topic: r.Topic, Age: now.Sub(r.Timestamp), Flush: func() error { return s.flush(ctx) },
		Partition: func(n int32) int32 { return int32(partitioner(r.Topic)(r, int(n))) },
	})
	if err == nil {
		*s.ages.last = now.UnixMilli() - maxAge.Milliseconds()
	}
	return err
}
