package flow

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Small records with large outputs stall when the memory is full, resume after each commit, and all finish eventually.
// No commit exceeds its size limit.
func TestLargeOutputs(t *testing.T) {
	const n, output, maxBytes = 2000, 6000, 1 << 20
	f := New(Options{MaxRecords: n, MaxBytes: maxBytes, Transactional: true})
	p := f.Assign(TopicPartition{}, nil)
	f.Add(p, keyless(0, n))
	handled, commits := 0, 0
	for p.next < n {
		for items := f.Take(nil, 64); len(items) > 0; items = f.Take(nil, 64) {
			for _, it := range items {
				it.History = &History{Outputs: []*kgo.Record{{Value: make([]byte, output)}}}
			}
			f.Finish(items)
			handled += len(items)
		}
		if f.bytes > maxBytes+64*(output+overhead) {
			t.Fatalf("%d bytes are in memory", f.bytes)
		}
		if handled < n && !f.Stalled() {
			t.Fatalf("no stall is reported after %d records", handled)
		}
		batch := TxnBatch{MaxRecords: n, BytesLeft: maxBytes / 4}
		f.Committed(f.Progress(&batch))
		if size := len(batch.Items) * output; size == 0 || size > maxBytes/4+output {
			t.Fatalf("a commit has %d bytes", size)
		}
		commits++
	}
	if f.records != 0 || f.bytes != 0 || f.outputBytes != 0 || commits < n*output/(maxBytes/4) {
		t.Errorf("%d records of %d bytes, and %d of outputs, are left after %d commits", f.records, f.bytes, f.outputBytes, commits)
	}
}

// A returned record is still handled when the outputs of later records fill the memory.
func TestReturnedRecordRunsWhenMemoryIsFull(t *testing.T) {
	f := New(Options{Order: Unordered, MaxRecords: 100, MaxBytes: 100 * overhead, Transactional: true})
	p := f.Assign(TopicPartition{}, nil)
	f.Add(p, keyless(0, 10))
	items := f.Take(nil, 2)
	items[1].History = &History{Outputs: []*kgo.Record{{Value: make([]byte, 200*overhead)}}}
	f.Finish(items[1:])
	if more := f.Take(nil, 10); len(more) > 0 {
		t.Fatalf("%d more start", len(more))
	}
	f.Return(items[:1])
	again := f.Take(nil, 10)
	if len(again) != 1 || again[0].Offset != 0 {
		t.Fatalf("%d records start, want only the returned one", len(again))
	}
	f.Finish(again)
	f.Committed(f.Progress(&TxnBatch{MaxRecords: 10, BytesLeft: 1}))
	if rest := f.Take(nil, 10); len(rest) != 8 || p.next != 2 {
		t.Errorf("%d records start after offset %d", len(rest), p.next)
	}
}

// Undelivered outputs stall their own partition and leave memory for another.
func TestOutputsOfAStuckPartition(t *testing.T) {
	const maxBytes = 100 * overhead
	f := New(Options{MaxRecords: 1000, MaxBytes: maxBytes})
	stuck, other := f.Assign(TopicPartition{Partition: 0}, nil), f.Assign(TopicPartition{Partition: 1}, nil)
	handle := func(p *PartitionState, delivered bool) (n int) {
		f.Add(p, keyless(0, 20))
		for items := f.Take(nil, 1); len(items) > 0; items = f.Take(nil, 1) {
			items[0].History = &History{Outputs: []*kgo.Record{{Value: make([]byte, 10*overhead)}}}
			f.Sent(items[0])
			if delivered {
				f.Delivered(items[0])
			}
			n++
		}
		return n
	}
	if n := handle(stuck, false); n < 2 || n > 5 || f.bytes > maxBytes {
		t.Errorf("%d records of the stuck partition start, and take %d of %d bytes", n, f.bytes, maxBytes)
	}
	if n := handle(other, true); n != 20 {
		t.Errorf("%d records of the other partition start", n)
	}
	f.Drop(stuck)
	if f.Stalled() || f.outputBytes != 0 {
		t.Errorf("%d partitions wait for %d bytes of outputs", f.stalled, f.outputBytes)
	}
}
