//go:build examples

package main

import (
	"testing"
	"time"
)

func TestPastTrafficFillsTheChartOnce(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 15, 4, 30, 0, time.UTC)
	for _, o := range []options{{window: time.Minute, rate: 10}, {window: time.Hour}, {window: 5 * time.Second, rate: 5000}} {
		times, windows := pastTraffic(o, time.Time{}, now), map[time.Time]bool{}
		for _, at := range times {
			windows[at.Truncate(o.window)] = true
		}
		if len(windows) < pastWindows-1 || len(times) > pastWindows*maxPastLines || times[0].After(now) {
			t.Errorf("-window %s: %d lines in %d windows, the newest at %s", o.window, len(times), len(windows), times[0])
		}
		since := now.Add(-2 * o.window)
		if times = pastTraffic(o, since, now); !times[len(times)-1].After(since) {
			t.Errorf("-window %s: a second run adds traffic at %s, before %s", o.window, times[len(times)-1], since)
		}
	}
}
