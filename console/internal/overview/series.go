package overview

import (
	"slices"
	"time"
)

const (
	// maxReadings bounds a series. A figure that does not change takes only two.
	maxReadings = 120
	// topicWindow is the time over which a topic's rate is averaged. groupWindow is longer, because a group's offsets
	// move only when it commits, usually every five seconds.
	topicWindow, groupWindow = 10 * time.Second, 30 * time.Second
)

// series holds the recent readings of a figure. Snapshots share it, so it is never changed.
type series struct {
	points []Point
	parts  int // of the sum that the figure is; with another number, the readings are not comparable
}

// with returns the series with one more reading.
func (s series) with(now time.Time, value int64, parts int) series {
	kept, p := s.points, Point{now.UnixMilli(), float64(value)}
	switch n := len(kept); {
	case parts != s.parts:
		kept = nil
	case n > 0 && kept[n-1].Time >= p.Time, n > 1 && kept[n-1].Value == p.Value && kept[n-2].Value == p.Value:
		kept = kept[:n-1]
	case n == maxReadings:
		kept = kept[1:]
	}
	return series{slices.Concat(kept, []Point{p}), parts}
}

// withOffset is with for a sum of offsets. If that falls, a topic was re-created or a group was reset.
func (s series) withOffset(now time.Time, sum int64, parts int) series {
	if n := len(s.points); n > 0 && float64(sum) < s.points[n-1].Value {
		s.points = nil
	}
	return s.with(now, sum, parts)
}

// slope returns the change per second in the last window, or in the whole series if that is shorter.
func (s series) slope(window time.Duration) *float64 {
	if len(s.points) < 2 {
		return nil
	}
	last, from := s.points[len(s.points)-1], s.points[0]
	start := last.Time - window.Milliseconds()
	if i := slices.IndexFunc(s.points, func(p Point) bool { return p.Time > start }); i > 0 {
		before := s.points[i-1]
		from = Point{start, before.Value + perSecond(before, s.points[i])*float64(start-before.Time)/1000}
	}
	return new(perSecond(from, last))
}

// slopes returns the change per second before each reading but the first.
func (s series) slopes() []Point {
	slopes := []Point{}
	for i := 1; i < len(s.points); i++ {
		slope := perSecond(s.points[i-1], s.points[i])
		if slope == 0 && i > 1 { // many equal readings have become two, so the chart needs the start of the pause too
			slopes = append(slopes, Point{s.points[i-1].Time + 1, 0})
		}
		slopes = append(slopes, Point{s.points[i].Time, slope})
	}
	return slopes
}

func perSecond(a, b Point) float64 { return (b.Value - a.Value) * 1000 / float64(b.Time-a.Time) }
