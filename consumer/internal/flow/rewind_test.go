package flow

import (
	"testing"
	"time"
)

// The log is truncated while its records are in memory. They are still handled, and no commit confuses their offsets
// with those of the new records.
func TestRewindWithRecordsInMemory(t *testing.T) {
	t.Parallel()
	for _, transactional := range []bool{false, true} {
		f, now := New(Options{
			Order: Unordered, MaxRecords: 100, MaxBytes: 1 << 20, Transactional: transactional, Retries: []time.Duration{time.Second},
		}), time.UnixMilli(1e12)
		p := f.Assign(TopicPartition{}, nil)
		expect := func(next int64, hasMetadata bool) {
			t.Helper()
			f.Committed(f.Progress(&TxnBatch{MaxRecords: 100, BytesLeft: 1 << 20}))
			if p.committed != next || (p.metadata != "") != hasMetadata {
				t.Fatalf("Transactional %t: offset %d is committed with %q, want %d", transactional, p.committed, p.metadata, next)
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
		f.Fail(failed, Attempt{Started: f.Advance(now)}, now)
		f.Wait(failed, failed.History.Due)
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
			t.Errorf("Transactional %t: %d records are handled and %d are left", transactional, f.Handled(), f.Records())
		}
	}
}
