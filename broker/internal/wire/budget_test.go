package wire

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
)

func taken(b *MemoryBudget) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reserved
}

// For any sizes and order, all holders finish, and together they never exceed the limit plus the largest reservation.
func TestMemoryBudgetAlwaysMakesProgress(t *testing.T) {
	const limit, largest = 1000, 700
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			var b MemoryBudget
			b.Limit(limit)
			var all sync.WaitGroup
			for i := range uint64(40) {
				rng := rand.New(rand.NewPCG(seed, i))
				all.Go(func() {
					var l reservation
					for range 5 {
						for n, target := 1+rng.IntN(50), 1+rng.IntN(largest); n < target; n *= 2 {
							b.grow(&l, n, env.RealClock())
							time.Sleep(time.Duration(rng.IntN(1000))) // in the bubble
							if now := taken(&b); now > limit+largest {
								t.Errorf("seed %d: %d are taken", seed, now)
							}
						}
						b.release(&l)
					}
				})
			}
			all.Wait()
			if now := taken(&b); now != 0 || b.hasWaiters() || b.overLimit != nil {
				t.Errorf("seed %d: %d are taken when all are done", seed, now)
			}
		})
	}
}

// earlyTimers is a clock whose timers fire a moment early. Waits for memory then time out before the reads that began with
// them, instead of at the same instant and in any order.
type earlyTimers struct{ env.Clock }

func (c earlyTimers) AfterFunc(d time.Duration, f func()) env.Timer {
	return c.Clock.AfterFunc(d-time.Millisecond, f)
}

// Clients that send most of a large frame and then stall keep their memory only until another connection needs it. That
// connection waits no longer for many stalled clients than for one.
func TestStalledFramesReleaseMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		var buffers Buffers
		buffers.Large.Limit(3 * size)
		next := func(send []byte) chan error {
			client, server := pipe(t)
			t.Cleanup(func() { _ = client.Close() })
			go func() { _, _ = client.Write(send) }()
			f := NewFrames(server, earlyTimers{env.RealClock()}, &buffers, time.Minute)
			done := make(chan error, 1)
			go func() {
				_, err := f.Next(size)
				f.Close()
				done <- err
			}()
			return done
		}
		cut := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size-1)...)
		var stalled []chan error
		for range 200 {
			stalled = append(stalled, next(cut))
		}
		time.Sleep(5 * time.Second)
		if now := taken(&buffers.Large); now > 4*size {
			t.Errorf("%d bytes are taken", now)
		}
		began := time.Now()
		if err := <-next(framed(size)); err != nil || time.Since(began) > 2*frameGrace {
			t.Errorf("a whole frame came after %v: %v", time.Since(began), err)
		}
		for _, done := range stalled {
			if err := <-done; !errors.Is(err, ErrStalled) {
				t.Errorf("a frame without an end: %v", err)
			}
		}
		began = time.Now()
		if err := <-next(cut); !errors.Is(err, ErrStalled) || time.Since(began) != graceFor(size) {
			t.Errorf("alone, a frame may take %v: %v", time.Since(began), err)
		}
		if now := taken(&buffers.Large); now != 0 {
			t.Errorf("%d bytes are taken with no connection left", now)
		}
	})
}
