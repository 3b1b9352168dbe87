package commitlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

func TestOpenRangesSurviveCompaction(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 60, 3)
	old := *l.segs.Load()
	want := mustReadAll(t, l)
	var ranges []Range
	for from := int64(0); from < 60; from += 5 {
		r, err := l.Read(from, 60, 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}
		ranges = append(ranges, r)
	}
	d.Clean(t.Context())
	d.trash.Empty(true)
	if bytes.Equal(mustReadAll(t, l), want) {
		t.Fatal("nothing was compacted")
	}
	for _, r := range ranges {
		buf := make([]byte, r.Len())
		if _, err := r.ReadAt(buf, 0); err != nil && !errors.Is(err, io.EOF) {
			t.Error(err)
		}
		if !bytes.Contains(want, buf) {
			t.Error("a range has other bytes than when it was read")
		}
		r.Release()
	}
	// A late reader with the old segment list must not mistake the new file for the old one.
	if _, err := l.read(old, segment.Query{UpTo: 60, MaxBytes: 1 << 20, MinOne: true}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is gone: %v", err)
	}
}

func mustReadAll(t testing.TB, l *Log) []byte {
	t.Helper()
	data, err := readAll(l, l.StartOffset())
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestConsumersReadAcrossSwaps(t *testing.T) {
	d := openDir(t, env.NewMemFS(), DirOptions{MaxOpenFiles: 4})
	l := openCompacted(t, d, "a", compacted())
	churn(t, l, 50, 5)
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for {
				v, err := values(l)
				if err != nil || len(v) != 5 {
					t.Errorf("%d keys: %v", len(v), err)
					return
				}
				if _, ok, err := l.OffsetForTime(1000, 1<<60); err != nil || !ok {
					t.Errorf("by time: %v", err)
				}
				if _, ok, err := l.MaxTimestamp(); err != nil || !ok {
					t.Errorf("largest timestamp: %v", err)
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	for range 30 {
		churn(t, l, 20, 5)
		d.Clean(t.Context())
		d.trash.Empty(true)
	}
	close(done)
	readers.Wait()
}

// Compaction leaves an empty batch in a segment whose last record was removed. Some clients treat a response with only such
// batches as the end of the log, so every read starts with a non-empty batch if there is one.
func TestReadIntoSkipsEmptyBatches(t *testing.T) {
	d := openDir(t, env.NewMemFS(), DirOptions{ClusterID: "c"})
	l := openCompacted(t, d, "a", compacted())
	for i, key := range "abbccddeef" { // two per segment, and the second is superseded by the next record
		mustAppend(t, l, pair(string(key), make([]byte, 400), int64(i)))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	d.Clean(t.Context())
	first := func(read func(from, upTo int64) (Range, error), from, upTo int64) (b record.Batch) {
		t.Helper()
		r, err := read(from, upTo)
		if err != nil || r.Len() == 0 {
			t.Fatalf("read from %d to %d: %d bytes, %v", from, upTo, r.Len(), err)
		}
		defer r.Release()
		b = make(record.Batch, record.HeaderSize)
		if _, err := r.ReadAt(b, 0); err != nil {
			t.Fatal(err)
		}
		return b
	}
	memory := make([]byte, 1000)
	consume := func(from, upTo int64) (Range, error) { return l.ReadInto(memory, from, upTo, 1000, true) }
	all := func(from, upTo int64) (Range, error) { return l.Read(from, upTo, 1, true) }
	empty := int64(0)
	for from := l.StartOffset(); from < l.EndOffset(); from++ {
		if b := first(consume, from, l.EndOffset()); b.Count() == 0 || b.NextOffset() <= from {
			t.Errorf("a consumer at %d gets %d records at %d", from, b.Count(), b.BaseOffset())
		}
		if b := first(all, from, l.EndOffset()); b.Count() == 0 {
			empty = b.NextOffset()
		}
	}
	if empty == 0 {
		t.Fatal("compaction left no empty batch: this test shows nothing")
	}
	if b := first(consume, empty-1, empty); b.NextOffset() != empty {
		t.Errorf("with no records left, a consumer at %d does not advance to %d", empty-1, empty)
	}
}
