package flow

import (
	"testing"
	"time"
)

// A partition loses records that are in memory. They are still handled, and no commit takes their offsets for those of the new ones.
func TestRewindWithRecordsInMemory(t *testing.T) {
	t.Parallel()
	for _, hold := range []bool{false, true} {
		f, now := New(Options{Order: Unordered, Records: 100, Bytes: 1 << 20, Hold: hold, Retries: []time.Duration{time.Second}}), time.UnixMilli(1e12)
		p := f.Assign(Place{}, nil)
		expect := func(next int64, hasMetadata bool) {
			t.Helper()
			f.Committed(f.Progress(&Load{Records: 100, Bytes: 1 << 20}))
			if p.committed != next || (p.metadata != "") != hasMetadata {
				t.Fatalf("Hold %t: offset %d is committed with %q, want %d", hold, p.committed, p.metadata, next)
			}
		}
		finish := func(n int) {
			for range n {
				f.Finish(f.Take(nil, 1))
			}
		}
		if f.Add(p, keyless(10, 5)) || f.Add(p, keyless(15, 5)) {
			t.Fatal("records in order rewind the partition")
		}
		failed := f.Take(nil, 1)[0]
		f.Fail(failed, Attempt{Began: f.Advance(now)}, now)
		f.Wait(failed, failed.Past.Due)
		finish(3)
		expect(10, true)
		if !f.Add(p, keyless(2, 4)) {
			t.Fatal("earlier offsets are not noticed")
		}
		expect(2, false)
		f.Wake(now.Add(time.Second))
		finish(7)
		expect(2, false)
		finish(4)
		expect(6, false)
		if f.Records() != 0 || f.Handled() != 14 {
			t.Errorf("Hold %t: %d records are handled and %d are left", hold, f.Handled(), f.Records())
		}
	}
}
