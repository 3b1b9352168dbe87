package source

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
)

func TestSearchFindsTheLastEvent(t *testing.T) {
	const second, at = clusterTime(1) << 32, clusterTime(1_800_000_000)<<32 | 5
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		before := func() clusterTime { return at - clusterTime(random.Uint64N(1<<random.IntN(60))) }
		oldest := before() * clusterTime(random.IntN(2)) // 0 if the oplog is complete
		events, want := []clusterTime{at + 1}, clusterTime(0)
		for range random.IntN(6) {
			if event := before(); event >= oldest {
				events, want = append(events, event), max(want, event)
			}
		}
		slices.Sort(events)
		scans := 0
		got, err := searchLastEvent(t.Context(), at, func(_ context.Context, from, to clusterTime, all bool) (found clusterTime, _ error) {
			if scans++; from < oldest {
				return 0, errBeforeOplog
			}
			for _, event := range events {
				if event >= from && event <= to && (all || found == 0) {
					found = event
				}
			}
			return found, nil
		})
		// An event in the oplog's first second may be missed.
		if err != nil || got != want && (got != 0 || want > oldest+second) || scans > 50 {
			t.Fatalf("seed %d: got %d and %v in %d scans, want %d", seed, got, err, scans, want)
		}
	}
}

func TestSearchReturnsTheErrorOfAScan(t *testing.T) {
	const at = clusterTime(1_800_000_000) << 32
	broken := errors.New("broken")
	for _, c := range []struct {
		inLastScan   bool
		err, wantErr error
		want         clusterTime
	}{{false, broken, broken, 0}, {true, broken, broken, 0}, {true, errBeforeOplog, nil, at}} {
		got, err := searchBriefly(t.Context(), at, func(_ context.Context, _, _ clusterTime, all bool) (clusterTime, error) {
			if all == c.inLastScan {
				return 0, c.err
			}
			return at, nil
		})
		if got != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("%+v: got %d and %v", c, got, err)
		}
	}
}

func TestSlowSearchFindsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endless := func(ctx context.Context, _, _ clusterTime, _ bool) (clusterTime, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}
		if got, err := searchBriefly(t.Context(), 1<<62, endless); got != 0 || err != nil {
			t.Errorf("got %d and %v", got, err)
		}
		stopped, stop := context.WithCancel(t.Context())
		stop()
		if _, err := searchBriefly(stopped, 1<<62, endless); !errors.Is(err, context.Canceled) {
			t.Errorf("a stopped task got %v", err)
		}
	})
}
