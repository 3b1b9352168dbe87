package commitlog

import (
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
