package commitlog

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// The indexes of the active segment are not synced, so a power failure may keep more of one than of the other. With a largest
// timestamp that is too low, lookups would miss records, and retention would delete them early.
func TestLargestTimestampSurvivesAShortTimeIndex(t *testing.T) {
	for kept := range 2 {
		fsys, c := env.NewMemFS(), Config{IndexIntervalBytes: 1}
		d := openDir(t, fsys, DirOptions{})
		l := openLog(t, d, "a", c, nil)
		for _, ts := range []int64{1, 2, 900, 3, 4, 5} {
			mustAppend(t, l, batchOf(0, ts, "v"))
		}
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		if err := d.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		disk, _ := fsys.Crash(env.KeepAll, 0)
		rewrite(t, disk, firstSegment+segment.TimeSuffix, func(b []byte) []byte { return b[:12*kept] })
		if got, _, err := openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil).MaxTimestamp(); got.Offset != 2 || err != nil {
			t.Errorf("with %d entries: %+v, %v", kept, got, err)
		}
	}
}

// One flipped bit far below the recovery point, and a crash. The second record is a minute ahead.
func TestSearchForTheLargestTimestampTruncatesNothing(t *testing.T) {
	for _, future := range []bool{false, true} {
		fsys, c := env.NewMemFS(), Config{IndexIntervalBytes: 4096}
		d := openDir(t, fsys, DirOptions{})
		l := openLog(t, d, "a", c, nil)
		for ts := range int64(500) {
			if future && ts == 1 {
				ts = 60_000
			}
			mustAppend(t, l, batchOf(0, ts, strings.Repeat("x", 4000)))
		}
		if err := errors.Join(l.Sync(), d.Checkpoint()); err != nil {
			t.Fatal(err)
		}
		disk, _ := fsys.Crash(env.KeepAll, 0)
		rewrite(t, disk, firstSegment+segment.LogSuffix, func(b []byte) []byte { b[l.Size()/500*10+2000] ^= 1; return b })
		if end := openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil).EndOffset(); end != 500 {
			t.Errorf("future=%v: the log ends at %d, want 500", future, end)
		}
	}
}
