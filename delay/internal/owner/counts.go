package owner

import (
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/delay/internal/timeline"
)

// Counts holds the counters that all owners of a process share.
type Counts struct {
	Ingested, Sent, DeadLetters, Aborts, Jumps atomic.Int64

	Cancelled, TooLate, Unknown atomic.Int64 // results of cancel commands

	Rebuild atomic.Int64 // duration of the last index restore, in nanoseconds
	Late    Lateness
}

func (c *Counts) countCancel(r timeline.Result) {
	switch r {
	case timeline.Cancelled:
		c.Cancelled.Add(1)
	case timeline.Sent:
		c.TooLate.Add(1)
	default:
		c.Unknown.Add(1)
	}
}

// numBounds is the number of bucket bounds in a [Lateness].
const numBounds = 24

// bounds returns the upper bounds in milliseconds.
func bounds() [numBounds]int64 {
	return [numBounds]int64{
		1, 2, 3, 4, 5, 7, 10, 15, 20, 30, 50, 70, 100, 200, 500, 1000,
		2000, 5000, 10_000, 60_000, 600_000, 3_600_000, 86_400_000, 7 * 86_400_000,
	}
}

// Lateness is a histogram of how long after their due time records were sent.
type Lateness struct {
	counts [numBounds + 1]atomic.Int64
	sum    atomic.Int64
}

// Observe counts a record that was ms milliseconds late.
func (l *Lateness) Observe(ms int64) {
	i := 0
	for bound := bounds(); i < numBounds && ms > bound[i]; {
		i++
	}
	l.counts[i].Add(1)
	l.sum.Add(max(ms, 0))
}

// Buckets returns the cumulative count for each bound in seconds, the total count, and the sum in seconds.
func (l *Lateness) Buckets() (upTo map[float64]uint64, n uint64, sum float64) {
	upTo = map[float64]uint64{}
	for i, bound := range bounds() {
		n += uint64(l.counts[i].Load())
		upTo[float64(bound)/1000] = n
	}
	return upTo, n + uint64(l.counts[numBounds].Load()), float64(l.sum.Load()) / 1000
}

// Quantile returns the bucket bound for quantile q in milliseconds, or 0 if the histogram is empty.
func (l *Lateness) Quantile(q float64) int64 {
	var counts [numBounds + 1]int64
	all := int64(0)
	for i := range counts {
		counts[i] = l.counts[i].Load()
		all += counts[i]
	}
	seen := int64(0)
	for i, bound := range bounds() {
		if seen += counts[i]; seen > 0 && float64(seen) >= q*float64(all) {
			return bound
		}
	}
	if all == 0 {
		return 0
	}
	return bounds()[numBounds-1]
}

// Status is a recent snapshot of a timeline.
type Status struct {
	Paused bool         `json:"paused,omitempty"`
	Next   int64        `json:"next,omitempty"` // the next due time, ignoring deferrals; 0 if no record is pending
	Tiers  []TierStatus `json:"tiers"`

	at time.Time
}

// TierStatus describes one partition of a tier.
type TierStatus struct {
	Topic   string `json:"topic"`
	Waiting int64  `json:"waiting"`
	Bytes   int64  `json:"bytes"` // size of the pending records
	Held    int64  `json:"held"`  // number of offsets retained in the log
}

// Status returns the latest snapshot, or nil if the owner is not running.
func (o *Owner) Status() *Status { return o.status.Load() }

// publish updates the snapshot that Status returns.
func (o *Owner) publish(due int64, pending bool) {
	now := o.Clock.Now()
	if last := o.status.Load(); last != nil && pending && now.Sub(last.at) < time.Second/10 && due <= now.UnixMilli() {
		return // throttled while busy; another call follows soon
	}
	s := o.snapshot(due, pending)
	s.at = now
	o.status.Store(s)
}

func (o *Owner) snapshot(due int64, pending bool) *Status {
	s := &Status{Paused: o.tl.Progress().Paused, Tiers: make([]TierStatus, len(o.Logs))}
	if pending {
		s.Next = due
		if o.overdue.until > o.now() {
			s.Next = min(due, o.overdue.since)
		}
	}
	for i, l := range o.Logs {
		s.Tiers[i] = TierStatus{Topic: l.Tier.Topic, Held: o.tl.Next(l.Number) - o.starts[l.Number]}
		s.Tiers[i].Waiting, s.Tiers[i].Bytes = o.tl.Waiting(l.Number)
	}
	return s
}
