package timeline

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore/pebble"
)

var numPending = flag.Int("pending", 100_000, "number of pending records in TestManyPendingRecords")

// TestManyPendingRecords ingests many records, sends the first minute's worth, and logs the memory use. With
// -pending 10000000 that should be at most 150 MB.
func TestManyPendingRecords(t *testing.T) {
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
	started, data := time.Now(), make([]byte, 16)
	for ingested := 0; ingested < *numPending; {
		entries := make([]Entry, 0, 5000)
		for len(entries) < cap(entries) {
			entries = append(entries, Entry{Key: Key{Due: start + rand.Int64N(month), Log: 1, Offset: int64(ingested)}, Written: start, Data: data})
			ingested++
		}
		s, err := tl.Ingest(start, entries, map[uint32]Log{1: {Topic: "delay-7d", Next: int64(ingested)}})
		if err != nil {
			t.Fatal(err)
		}
		if err := tl.Apply(s, 0); err != nil {
			t.Fatal(err)
		}
	}
	elapsed, sent := time.Since(started), 0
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
	if n, _ := tl.Waiting(1); n < int64(*numPending)*9/10 {
		t.Errorf("%d of %d records still wait after a minute of a month", n, *numPending)
	}
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Skip("/proc/self/status is not available")
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "VmRSS") || strings.HasPrefix(line, "VmHWM") {
			t.Logf("%d pending records, ingested in %s: %s", *numPending, elapsed.Round(time.Millisecond), strings.TrimSpace(line))
		}
	}
}

// TestRecordsDueTogetherKeepTheirOrder makes up to a million records due in one millisecond, and sends them in batches.
func TestRecordsDueTogetherKeepTheirOrder(t *testing.T) {
	const due = 1_700_000_000_000
	n := testkit.Size[int64](50_000, 1_000_000)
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
		entries := make([]Entry, 50_000)
		for i := range entries {
			entries[i] = Entry{Key: Key{Due: due, Log: 1, Offset: at + int64(i)}}
		}
		s, err := tl.Ingest(due-1, entries, map[uint32]Log{1: {Topic: "delay-1min", Next: at + 50_000}})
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
				t.Fatalf("got offset %d, want %d", e.Offset, next)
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
