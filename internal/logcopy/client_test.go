package logcopy

import (
	"testing"
	"time"
)

func TestTheLimiterSpreadsBytesOverTime(t *testing.T) {
	t.Parallel()
	l, start := Limiter{Rate: 1000}, time.Unix(100, 0)
	now := start
	for range 40 {
		now = now.Add(max(0, l.Spend(250, now)))
	}
	if took := now.Sub(start); took != 9900*time.Millisecond {
		t.Errorf("10,000 bytes took %v", took)
	}
	if wait := l.Spend(1000, now.Add(time.Hour)); wait != 900*time.Millisecond {
		t.Errorf("after an idle hour, a second's worth waits %v", wait)
	}
}
