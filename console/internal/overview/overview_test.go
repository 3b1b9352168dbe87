package overview

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/internal/env"
)

func TestSeries(t *testing.T) {
	t.Parallel()
	var s series
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for second := range int64(1000) {
		s = s.withOffset(at(second), 5, 1)
	}
	equal(t, 2, len(s.points))
	s = s.withOffset(at(1000), 105, 1)
	equal(t, new(10.0), s.slope(10*time.Second))
	equal(t, nil, s.withOffset(at(1001), 0, 1).slope(time.Minute))   // re-created
	equal(t, nil, s.withOffset(at(1001), 900, 2).slope(time.Minute)) // a partition is back
	equal(t, []Point{{999_000, 0}, {1_000_000, 100}, {1_000_001, 0}, {1_009_000, 0}}, s.withOffset(at(1009), 105, 1).slopes())
	for second := range int64(1000) {
		s = s.with(at(2000+second), second, 1)
	}
	equal(t, maxReadings, len(s.points))
}

func TestCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c cached[int]
		var failure error
		took := time.Millisecond
		check := func(when string, want int, wantErr error, waits time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			start, took := time.Now(), took
			spawn := func(work func(context.Context)) { go work(t.Context()) }
			got, err := c.get(ctx, spawn, env.RealClock(), func(_ context.Context, previous int) (int, time.Duration, error) {
				time.Sleep(took)
				return previous + 1, time.Minute, failure
			})
			if got != want || !errors.Is(err, wantErr) || time.Since(start) != waits {
				t.Errorf("%s: got %d, %v after %v", when, got, err, time.Since(start))
			}
		}
		check("at first", 1, nil, took)
		check("while it is fresh", 1, nil, 0)
		time.Sleep(time.Hour)
		took = 2 * time.Second
		check("during a slow load", 1, nil, patience)
		check("later in that load", 1, nil, 0)
		c.invalidate()
		check("after a change", 3, nil, 2*took-patience)
		c.invalidate()
		took, failure = 6*time.Second, errors.New("down")
		check("without a result in time", 0, errPending, 5*time.Second)
		check("after a failure", 3, failure, time.Second)
	})
}

func equal[T any](tb testing.TB, want, got T, opts ...cmp.Option) {
	tb.Helper()
	if diff := cmp.Diff(want, got, opts...); diff != "" {
		tb.Errorf("-want +got:\n%s", diff)
	}
}
