package dbcopy

import (
	"testing"
	"time"
)

// apply plays a move. It may be interrupted after each of its steps.
func (s standing) apply(m move, steps int) standing {
	changes := map[move][]func(){
		unfollow: {func() { s.recorded, s.stopped = true, s.stopped && s.followable }, func() { s.written = false }, func() { s.captured = false }},
		admit:    {func() { s.recorded = true }},
		release:  {func() { s.recorded = false }},
		forget:   {func() { s.recorded, s.stopped = false, false }},
	}[m]
	for _, change := range changes[:min(steps, len(changes))] {
		change()
	}
	return s
}

func TestEveryTableComesToRest(t *testing.T) {
	t.Parallel()
	for bits := range 1 << 6 {
		is := func(bit int) bool { return bits>>bit&1 == 1 }
		start := standing{is(0), is(1), is(2), is(3), is(4) || is(5), is(5)}
		for crashAfter := range 4 {
			s := start.apply(start.next(), crashAfter)
			for range 2 {
				s = s.apply(s.next(), 3)
			}
			switch m := s.next(); {
			case m != stay && m != renew:
				t.Errorf("%+v still has the move %d", start, m)
			case s.selected && !s.followable && (s.captured || !s.recorded):
				t.Errorf("%+v cannot be followed, but is not set aside: %+v", start, s)
			case s.selected && s.followable && s.stopped != start.stopped:
				t.Errorf("%+v has lost its cause: %+v", start, s)
			case s.followable && s.recorded && !s.stopped, !s.selected && s.recorded:
				t.Errorf("%+v is set aside without a reason: %+v", start, s)
			}
		}
	}
}

func TestOnlyAFailureThatOutlastsTheMigrationsIsBlamed(t *testing.T) {
	t.Parallel()
	var s stuck
	at := func(seconds int) time.Time { return time.Unix(int64(seconds), 0) }
	for i, x := range []struct {
		failure      string
		now, settled int
		want         int
	}{
		{"a at 1", 10, 9, waitForSchema},
		{"a at 1", 70, 9, waitForSchema},
		{"a at 1", 71, 11, restartConnector},
		{"a at 2", 72, 71, waitForSchema}, // the first has passed
		{"a at 2", 73, 72, restartConnector},
		{"a at 2", 74, 72, blameTable},
		{"b at 1", 80, 72, waitForSchema},
		{"b at 1", 680, 72, restartConnector},
	} {
		got := s.next(x.failure, at(x.now), at(x.settled))
		if s.restarted = got == restartConnector; got != x.want {
			t.Errorf("step %d is %d, want %d", i, got, x.want)
		}
	}
}
