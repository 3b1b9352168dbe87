package timeline

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testkit"
	"github.com/weirstream/weir/statestore/pebble"
)

var pending = flag.Int("pending", 100_000, "how many records wait in TestManyWait")

// TestManyWait lets many records wait, sends those of a second, and says what memory that takes. With -pending 10000000 it has
// to be at most 150 MB.
func TestManyWait(t *testing.T) {
	db, err := pebble.New(pebble.Options{CacheBytes: 32 << 20}).Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	tl, err := Open(db)
	if err != nil {
		t.Fatal(err)
	}
	const month, start = 30 * 86_400_000, 1_700_000_000_000
	began, data := time.Now(), make([]byte, 16)
	for taken := 0; taken < *pending; {
		some := make([]Entry, 0, 5000)
		for len(some) < cap(some) {
			some = append(some, Entry{Key: Key{Due: start + rand.Int64N(month), Log: 1, Offset: int64(taken)}, Written: start, Data: data})
			taken++
		}
		s, err := tl.Take(start, some, map[uint32]Log{1: {Topic: "delay-7d", Next: int64(taken)}})
		if err != nil {
			t.Fatal(err)
		}
		if err := tl.Apply(s, 0); err != nil {
			t.Fatal(err)
		}
	}
	took, sent := time.Since(began), 0
	for until := int64(start + 60_000); ; sent++ {
		s, err := tl.Fire(until, 5000, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if s == nil {
			break
		}
		if err := tl.Apply(s, int64(sent+1)); err != nil {
			t.Fatal(err)
		}
	}
	if n, _ := tl.Waiting(1); n < int64(*pending)*9/10 {
		t.Errorf("%d of %d records still wait after a minute of a month", n, *pending)
	}
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Skip("this machine does not tell the memory of a process")
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "VmRSS") || strings.HasPrefix(line, "VmHWM") {
			t.Logf("%d records wait, taken in %s: %s", *pending, took.Round(time.Millisecond), strings.TrimSpace(line))
		}
	}
}

// TestAllAtOnce has a million records due in the same millisecond. They leave in their order, some at a time.
func TestAllAtOnce(t *testing.T) {
	const due = 1_700_000_000_000
	n := testkit.Size[int64](100_000, 200_000, 1_000_000)
	db, err := pebble.New(pebble.Options{CacheBytes: 64 << 20}).Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	tl, err := Open(db)
	if err != nil {
		t.Fatal(err)
	}
	for at := int64(0); at < n; at += 50_000 {
		some := make([]Entry, 50_000)
		for i := range some {
			some[i] = Entry{Key: Key{Due: due, Log: 1, Offset: at + int64(i)}}
		}
		s, err := tl.Take(due-1, some, map[uint32]Log{1: {Topic: "delay-1min", Next: at + 50_000}})
		if err != nil {
			t.Fatal(err)
		}
		if err := tl.Apply(s, 0); err != nil {
			t.Fatal(err)
		}
	}
	for next, state := int64(0), int64(1); next < n; state++ {
		s, err := tl.Fire(due, 20_000, 1<<30)
		if err != nil || s == nil {
			t.Fatalf("nothing is due after %d: %v", next, err)
		}
		for _, e := range s.Send {
			if e.Offset != next {
				t.Fatalf("%d comes in the place of %d", e.Offset, next)
			}
			next++
		}
		if err := tl.Apply(s, state); err != nil {
			t.Fatal(err)
		}
	}
	if s, err := tl.Fire(due, 1, 1); s != nil || err != nil {
		t.Errorf("more is due: %+v, %v", s, err)
	}
}
