package upgrade

import (
	"testing"
	"time"
)

func TestALaterBlockageGetsItsOwnTimeout(t *testing.T) {
	t.Parallel()
	var b blockage
	start := time.Unix(1000, 0)
	for _, step := range []struct{ at, since time.Duration }{
		{0, 0}, {40 * time.Second, 0}, {80 * time.Second, 0}, {time.Hour, time.Hour}, {time.Hour + time.Second, time.Hour},
	} {
		if got := b.observe(start.Add(step.at)).Sub(start); got != step.since {
			t.Errorf("at %v: blocked since %v, want %v", step.at, got, step.since)
		}
	}
}
