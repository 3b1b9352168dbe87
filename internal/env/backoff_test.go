package env

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesWithJitterUpToMax(t *testing.T) {
	const ms = time.Millisecond
	b := Backoff{Min: 100 * ms, Max: 900 * ms}
	for _, tc := range []struct {
		failures  int
		low, high time.Duration
	}{
		{-1, 80 * ms, 120 * ms},
		{0, 80 * ms, 120 * ms},
		{1, 80 * ms, 120 * ms},
		{2, 160 * ms, 240 * ms},
		{4, 640 * ms, 900 * ms},
		{5, 720 * ms, 900 * ms},
		{math.MaxInt, 720 * ms, 900 * ms},
	} {
		low, high := time.Hour, time.Duration(0)
		for range 1000 {
			d := b.Delay(tc.failures)
			low, high = min(low, d), max(high, d)
		}
		if low < tc.low || high > tc.high || high-low < (tc.high-tc.low)/2 {
			t.Errorf("Delay(%d) ranges from %v to %v, want %v to %v", tc.failures, low, high, tc.low, tc.high)
		}
	}
}

func TestBackoffWaitsUntilTheContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		b, start, failures := Backoff{Min: time.Second, Max: time.Minute}, time.Now(), 1
		for b.Wait(ctx, RealClock(), failures) {
			failures++
		}
		if elapsed := time.Since(start); failures != 3 || elapsed != 4*time.Second {
			t.Errorf("stopped in wait %d after %v, want wait 3 after 4s", failures, elapsed)
		}
	})
}
