package flow

import (
	"math"
	"time"
)

// SetEnd notes where a partition ends.
func (f *Flow) SetEnd(at Place, end int64) {
	p := f.parts[at]
	if p == nil || end <= p.end {
		return
	}
	if p.end >= 0 {
		f.arrived += end - p.end
	}
	p.end = end
}

// Moved returns how many records have been written to the partitions since they were assigned, as far as is known, and how
// many were handled.
func (f *Flow) Moved() (arrived, handled int64) { return f.arrived, f.handled }

// Handled returns how many records were handled.
func (f *Flow) Handled() int64 { return f.handled }

// Records returns how many records are in memory.
func (f *Flow) Records() int { return f.records }

// Parts returns the partitions that are assigned.
func (f *Flow) Parts() []*Part {
	parts := make([]*Part, 0, len(f.parts))
	for _, p := range f.parts {
		parts = append(parts, p)
	}
	return parts
}

// Lag returns how much there is to do, in offsets.
func (f *Flow) Lag() int64 {
	var lag int64
	for _, p := range f.parts {
		if p.next >= 0 {
			lag += max(0, p.end-p.next)
		}
	}
	return lag
}

// Pace is how fast records come and go.
type Pace struct {
	Arriving, Handling float64 // records a second, as a mean in which the last half minute counts most

	at               time.Time
	arrived, handled int64
}

const memory = 30 * time.Second

// Note takes the counts of a time.
func (p *Pace) Note(now time.Time, arrived, handled int64) {
	passed := now.Sub(p.at).Seconds()
	if passed <= 0 {
		return
	}
	if first := p.at.IsZero(); !first {
		weight := 1 - math.Exp(-passed/memory.Seconds())
		if p.Arriving == 0 && p.Handling == 0 {
			weight = 1
		}
		p.Arriving += weight * (float64(arrived-p.arrived)/passed - p.Arriving)
		p.Handling += weight * (float64(handled-p.handled)/passed - p.Handling)
	}
	p.at, p.arrived, p.handled = now, arrived, handled
}

// CaughtUp returns when a backlog will be gone, and the zero time for never or for none.
func (p *Pace) CaughtUp(now time.Time, lag int64) time.Time {
	gain := p.Handling - p.Arriving
	if float64(lag) < p.Handling { // it is what is on its way at any time
		gain = p.Handling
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
