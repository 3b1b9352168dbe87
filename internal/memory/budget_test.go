package memory

import (
	"math"
	"testing"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

func TestDivide(t *testing.T) {
	for name, c := range map[string]struct {
		budget, limit int64
		want          Shares
	}{
		"no limit":                   {0, math.MaxInt64, Shares{64 * mib, 32 * mib, 32 * mib, 4 * mib}},
		"a limit raises nothing":     {0, 64 * gib, Shares{64 * mib, 32 * mib, 32 * mib, 4 * mib}},
		"a container":                {0, 384 * mib, Shares{32 * mib, 16 * mib, 16 * mib, 2 * mib}},
		"a larger budget":            {1856 * mib, 64 * gib, Shares{256 * mib, 128 * mib, 128 * mib, 16 * mib}},
		"a limit lowers that too":    {1856 * mib, 384 * mib, Shares{32 * mib, 16 * mib, 16 * mib, 2 * mib}},
		"too small for the program":  {0, 16 * mib, Shares{4 * mib, 2 * mib, 2 * mib, mib / 4}},
		"more than a buffer can use": {math.MaxInt64, math.MaxInt64, Shares{gib, 512 * mib, 512 * mib, 64 * mib}},
	} {
		if got := Divide(c.budget, c.limit); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// TestSharesFitTheLimit charges three bytes for each byte of a share, as [Divide] explains.
func TestSharesFitTheLimit(t *testing.T) {
	for limit := int64(128 * mib); limit < 64*gib; limit += limit / 7 {
		s := Divide(math.MaxInt64, limit)
		if used := reserved + 3*int64(s.Engine+s.Uncommitted+s.Buffer+s.Fetch); used > limit*3/4 {
			t.Errorf("%+v use %d of %d bytes", s, used, limit)
		}
	}
}

func TestWorkersAndBrokersShareTheFetches(t *testing.T) {
	for _, c := range []struct{ workers, brokers, want int }{{1, 1, 8 * mib}, {2, 2, 2 * mib}, {16, 30, mib}, {1, 0, 8 * mib}} {
		if got := (Shares{Fetch: 8 * mib}).PerFetch(c.workers, c.brokers); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
