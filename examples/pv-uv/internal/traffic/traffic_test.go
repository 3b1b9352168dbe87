//go:build examples

package traffic

import (
	"testing"
	"time"
)

func TestPastTrafficFillsTheChartOnce(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 15, 4, 30, 0, time.UTC)
	for _, o := range []struct {
		window time.Duration
		rate   int
	}{{time.Minute, 10}, {time.Hour, 0}, {5 * time.Second, 5000}} {
		past := func(since time.Time) []time.Time {
			g := Live(o.rate)
			g.Backfill(o.window, since, now)
			return g.past
		}
		times, windows := past(time.Time{}), map[time.Time]bool{}
		for _, at := range times {
			windows[at.Truncate(o.window)] = true
		}
		if len(windows) < PastWindows-1 || len(times) > PastWindows*maxPastLines || times[0].After(now) {
			t.Errorf("-window %s: %d lines in %d windows, the newest at %s", o.window, len(times), len(windows), times[0])
		}
		since := now.Add(-2 * o.window)
		if times = past(since); !times[len(times)-1].After(since) {
			t.Errorf("-window %s: a second run adds traffic at %s, before %s", o.window, times[len(times)-1], since)
		}
	}
}
