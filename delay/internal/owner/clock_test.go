package owner

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// TestClockJumps steps the wall clock and lets time pass.
func TestClockJumps(t *testing.T) {
	var w jumpFilter
	wall, elapsed := time.UnixMilli(1_700_000_000_000), time.Duration(0)
	pass := func(d time.Duration) { wall, elapsed = wall.Add(d), elapsed+d }
	check := func(what string, ahead, jump time.Duration) {
		t.Helper()
		now, jumped := w.now(wall, elapsed)
		if want := wall.Add(ahead).UnixMilli(); now != want || jumped != jump {
			t.Errorf("%s: it is %d ms off, and the clock jumped %s", what, now-want, jumped)
		}
	}
	check("the first reading", 0, 0)
	pass(time.Hour)
	check("an hour later", 0, 0)
	wall = wall.Add(2 * time.Second)
	check("set forward by two seconds", 0, 0)
	wall = wall.Add(time.Hour)
	check("set forward by an hour", -time.Hour, time.Hour)
	pass(30 * time.Second)
	check("still ignored", -time.Hour, 0)
	wall = wall.Add(-time.Hour)
	check("corrected again", 0, 0)
	wall = wall.Add(-time.Hour)
	check("an hour back", time.Hour, -time.Hour)
	pass(jumpHoldoff)
	check("accepted after a while", 0, 0)
	wall = wall.Add(time.Hour)
	check("the next jump", -time.Hour, time.Hour)
	pass(jumpHoldoff + time.Second)
	check("accepted, too", 0, 0)
	wall = wall.Add(time.Hour)
	check("the first of two jumps", -time.Hour, time.Hour)
	pass(jumpHoldoff - time.Second)
	wall = wall.Add(time.Hour)
	check("the second restarts the holdoff", -2*time.Hour, 2*time.Hour)
	pass(jumpHoldoff - time.Second)
	check("for the whole time", -2*time.Hour, 0)
	pass(time.Second)
	check("and is then accepted", 0, 0)
}

// TestRestartedOwnersIgnoreAClockJump restarts owners during the holdoff.
func TestRestartedOwnersIgnoreAClockJump(t *testing.T) {
	at, w := time.Now(), &StableClock{}
	w.read(at)
	w.offset -= time.Hour // as if the clock had jumped forward by an hour
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 {
		o := New(Options{Clock: env.RealClock(), StableClock: w, Counts: &Counts{}, Log: slog.New(slog.DiscardHandler)})
		for range 2 {
			if ahead := time.Duration(o.now()-at.UnixMilli()) * time.Millisecond; ahead > -50*time.Minute {
				t.Errorf("the filtered clock advanced by %s", ahead+time.Hour)
			}
			_ = o.Run(ctx)
		}
		if n := o.Counts.Jumps.Load(); n > 1 {
			t.Errorf("the clock jumped %d times", n)
		}
	}
}

func TestRateLimiter(t *testing.T) {
	free := rateLimiter{}
	if n, _ := free.allow(0, 5000); n != 5000 {
		t.Errorf("%d are allowed without a limit", n)
	}
	b, now, sent := rateLimiter{rate: 1000}, int64(1_000_000), 0
	for end := now + 10_000; now < end; {
		n, wait := b.allow(now, 5000)
		if n == 0 && wait < 1 {
			t.Fatal("the limiter allows no record and returns no wait")
		}
		b.consume(n)
		sent += n
		now += wait
	}
	if sent < 9_000 || sent > 10_200 {
		t.Errorf("%d records were allowed in ten seconds", sent)
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(pack(nil, &kgoRecord))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := kgoRecord
		if unpack(b, &r) == nil && len(pack(nil, &r)) > len(b) {
			t.Errorf("%x is longer when it is packed again", b)
		}
	})
}
