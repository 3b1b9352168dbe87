package client

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeeksDoNotReadABacklogTwice(t *testing.T) {
	t.Parallel()
	const partitions = 200
	for name, tc := range map[string]struct{ past, maxFetches, minFetches int64 }{
		"records":     {past: 0, minFetches: maxPeeks, maxFetches: 3 * maxPeeks},
		"empty tails": {past: 1, minFetches: partitions, maxFetches: partitions},
	} {
		synctest.Test(t, func(t *testing.T) {
			slots := make(peekSlots, maxPeeks)
			var fetches atomic.Int64
			var all sync.WaitGroup
			for range partitions {
				all.Go(func() {
					past, err := slots.run(t.Context(), 0, func() (int64, error) {
						fetches.Add(1)
						time.Sleep(time.Millisecond)
						return tc.past, nil
					})
					if err != nil || past != tc.past {
						t.Errorf("%s: got to %d, %v", name, past, err)
					}
				})
			}
			all.Wait()
			time.Sleep(2 * peekCooldown)
			if n := fetches.Load(); n < tc.minFetches || n > tc.maxFetches || len(slots) > 0 {
				t.Errorf("%s: %d fetches, %d slots still taken", name, n, len(slots))
			}
		})
	}
}
