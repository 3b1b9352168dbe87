package partition_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		epoch int32
		do    func(r *fixture, cancel context.CancelFunc)
		after time.Duration
	}{
		"known":     {epoch: 1},
		"led":       {epoch: 3, do: func(r *fixture, _ context.CancelFunc) { r.p.Lead(singleReplica(3)) }, after: 10 * time.Millisecond},
		"followed":  {epoch: 3, do: func(r *fixture, _ context.CancelFunc) { r.p.Follow(2, 4) }, after: 10 * time.Millisecond},
		"too early": {epoch: 3, do: func(r *fixture, _ context.CancelFunc) { r.p.Follow(2, 2) }, after: time.Second},
		"cancelled": {epoch: 3, do: func(_ *fixture, cancel context.CancelFunc) { cancel() }, after: 10 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, nil)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.do != nil {
					time.AfterFunc(10*time.Millisecond, func() { c.do(r, cancel) })
				}
				start := time.Now()
				r.p.AwaitEpoch(ctx, c.epoch, time.Second)
				if took := time.Since(start); took != c.after {
					t.Errorf("it took %v, want %v", took, c.after)
				}
			})
		})
	}
}
