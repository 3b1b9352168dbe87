package stall

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchReportsASlowCallUntilItReturns(t *testing.T) {
	t.Parallel()
	const slow, stuck, none = "a call has not finished after 15 seconds true", "a call has not finished after 5 minutes false", " false"
	for _, c := range []struct {
		takes   time.Duration
		blocker string
		want    []string
	}{
		{14 * time.Second, "pid 7", nil},
		{time.Minute, "", []string{slow, none}},
		{6 * time.Minute, "", []string{slow, stuck, none}},
		{time.Minute, "pid 7", []string{"a call is waiting for pid 7 false", none}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			ctx := WithReporter(t.Context(), func(c Cause) { got = append(got, fmt.Sprint(c.Text, " ", c.Tentative())) })
			FindBlockerWith(ctx, func(context.Context) string { return c.blocker })
			done := Watch(ctx, "a call")
			<-time.After(c.takes)
			done()
			if got = slices.Compact(got); !slices.Equal(got, c.want) {
				t.Errorf("after %v: got %q, want %q", c.takes, got, c.want)
			}
		})
	}
}
