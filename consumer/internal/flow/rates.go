package flow

import (
	"math"
	"time"
)

// SetEnd records the end offset of a partition.
func (f *Flow) SetEnd(at TopicPartition, end int64) {
	p := f.partitions[at]
	if p == nil || end <= p.end {
		return
	}
	if p.end >= 0 {
		f.arrived += end - p.end
	}
	p.end = end
}

// Totals returns how many records are known to have been produced to the partitions since they were assigned, and how
// many were handled.
func (f *Flow) Totals() (arrived, handled int64) { return f.arrived, f.handled }

// Handled returns how many records were handled.
func (f *Flow) Handled() int64 { return f.handled }

// Records returns how many records are in memory.
func (f *Flow) Records() int { return f.records }

// Partitions returns the assigned partitions.
func (f *Flow) Partitions() []*PartitionState {
	partitions := make([]*PartitionState, 0, len(f.partitions))
	for _, p := range f.partitions {
		partitions = append(partitions, p)
	}
	return partitions
}

// Lag returns the total lag of the assigned partitions, in offsets.
func (f *Flow) Lag() int64 {
	var lag int64
	for _, p := range f.partitions {
		if p.next >= 0 {
			lag += max(0, p.end-p.next)
		}
	}
	return lag
}

// Rates tracks how fast records arrive and are handled.
type Rates struct {
	Arriving, Handling float64 // records per second, as an exponential moving average over rateWindow

	at               time.Time
	arrived, handled int64
}

const rateWindow = 30 * time.Second

// Update adds a sample of the totals.
func (r *Rates) Update(now time.Time, arrived, handled int64) {
	elapsed := now.Sub(r.at).Seconds()
	if elapsed <= 0 {
		return
	}
	if first := r.at.IsZero(); !first {
		weight := 1 - math.Exp(-elapsed/rateWindow.Seconds())
		if r.Arriving == 0 && r.Handling == 0 {
			weight = 1
		}
		r.Arriving += weight * (float64(arrived-r.arrived)/elapsed - r.Arriving)
		r.Handling += weight * (float64(handled-r.handled)/elapsed - r.Handling)
	}
	r.at, r.arrived, r.handled = now, arrived, handled
}

// CaughtUp estimates when the lag will reach zero. It returns the zero time if there is no lag or it is not shrinking.
func (r *Rates) CaughtUp(now time.Time, lag int64) time.Time {
	gain := r.Handling - r.Arriving
	if float64(lag) < r.Handling { // a lag this small is just the records in flight
		gain = r.Handling
	}
	if lag == 0 || gain <= 0 {
		return time.Time{}
	}
	seconds := float64(lag) / gain
	if seconds > math.MaxInt32 {
		return time.Time{}
	}
	return now.Add(time.Duration(seconds * float64(time.Second)))
}
