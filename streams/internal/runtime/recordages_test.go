package runtime

import (
	"testing"
	"time"
)

func TestRecordAge(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(10_000_000)
	for name, c := range map[string]struct {
		oldest          int64
		sinceTurn, want time.Duration
	}{
		"idle":                          {0, time.Second, 0},
		"a record waits":                {9_940_000, time.Second, time.Minute},
		"a record from the future":      {11_000_000, time.Second, 0},
		"blocked without a record":      {0, time.Hour, time.Hour},
		"blocked in an older record":    {9_940_000, 10 * time.Second, time.Minute},
		"blocked in one of later times": {11_000_000, time.Hour, time.Hour},
	} {
		var age recordAge
		age.oldest.Store(c.oldest)
		age.touch(now.Add(-c.sinceTurn))
		if got := age.at(now); got != c.want {
			t.Errorf("%s: the age is %s, want %s", name, got, c.want)
		}
	}
}
