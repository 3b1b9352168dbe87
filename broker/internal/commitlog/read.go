package commitlog

import (
	"errors"
	"io/fs"
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// Range is a run of whole batches in one segment's file, or a copy of them in memory.
type Range = segment.Range

// Read returns whole batches from one segment. The range starts with the batch that contains the offset from, or the first
// one after it, and ends before the batch that contains upTo. It is at most maxBytes long, unless minOne is set and the
// first batch is longer. It is empty if there is nothing to return. If from is outside the log, the error is
// ErrOffsetOutOfRange.
func (l *Log) Read(from, upTo int64, maxBytes int, minOne bool) (Range, error) {
	return l.readRange(segment.Query{From: from, UpTo: upTo, MaxBytes: maxBytes, MinOne: minOne})
}

// Query is Read with all options. With Records, the range starts with a non-empty batch if there is one, because compaction leaves empty
// batches, and some clients treat a response that has only those as the end of the log.
//
// A range that fits the buffer Into is copied to its start, usually by the same read that locates the batches. If a
// sequential reader requests less than half a read-ahead window, the range may point into that window instead.
// Range.InCallerBuffer distinguishes the two cases.
func (l *Log) Query(q segment.Query) (Range, error) { return l.readRange(q) }

// ReadOrdered is Read for at least one batch. It compares their offsets to those of their neighbors, because no checksum covers a
// base offset.
func (l *Log) ReadOrdered(from, upTo int64, maxBytes int) (Range, error) {
	return l.readRange(segment.Query{From: from, UpTo: upTo, MaxBytes: maxBytes, MinOne: true, Ordered: true})
}

func (l *Log) readRange(q segment.Query) (Range, error) {
	if err := l.usable(); err != nil {
		return Range{}, err
	}
	if err := l.flushUpTo(q.UpTo); err != nil {
		return Range{}, err
	}
	var r Range
	err := l.withSegments(func(segs []*segment.Segment) (err error) {
		r, err = l.read(segs, q)
		return err
	})
	l.scrub.Enqueue()
	if errors.Is(err, fs.ErrNotExist) && q.From < l.start.Load() {
		return Range{}, ErrOffsetOutOfRange // deleted since the start offset was checked
	}
	return r, err
}

// MaxPrefetch is the maximum number of logs for one call of Prefetch.
const MaxPrefetch = segment.MaxPrefetch

// Prefetch loads the data that Query needs first, for one offset of each log, into the CPU cache. With many logs most of
// it is not cached. Prefetching overlaps the cache misses that the reads would otherwise take one by one.
func Prefetch(logs []*Log, from []int64) {
	var newest [MaxPrefetch]*segment.Segment
	for i, l := range logs {
		if l.usable() == nil {
			newest[i] = l.active()
		}
	}
	segment.Prefetch(newest[:len(logs)], from)
}

// withSegments calls f with the log's segments, and retries if they were compacted or deleted during the call.
func (l *Log) withSegments(f func(segs []*segment.Segment) error) error {
	for {
		segs := l.segs.Load()
		if err := f(*segs); !errors.Is(err, fs.ErrNotExist) || l.segs.Load() == segs {
			return err
		}
	}
}

// read implements readRange for one list of segments.
func (l *Log) read(segs []*segment.Segment, q segment.Query) (Range, error) {
	end := l.end.Load()
	if q.From < l.start.Load() || q.From > end {
		return Range{}, ErrOffsetOutOfRange
	}
	q.UpTo = min(q.UpTo, end)
	if q.From >= q.UpTo {
		return Range{}, nil
	}
	v := l.view(segs)
	v.RefuseHoles = v.RefuseHoles || q.NoHoles
	return v.Read(q)
}

// view returns the current state of the log for a search over segs.
func (l *Log) view(segs []*segment.Segment) segment.View {
	c := l.config.Load()
	return segment.View{
		Segments: segs, Start: l.start.Load(), Mark: l.mark.Load(), RefuseHoles: l.Replicated(),
		Interval: c.IndexIntervalBytes, MaxDecompressed: c.MaxDecompressed,
	}
}

// OffsetForTime returns the first record between the log start and upTo whose timestamp is at least ts, in milliseconds. It
// decodes one batch, or a few if their headers overstate the maximum timestamp.
func (l *Log) OffsetForTime(ts, upTo int64) (found TimeOffset, ok bool, err error) {
	if err := l.usable(); err != nil {
		return found, false, err
	}
	if err := l.flushUpTo(upTo); err != nil {
		return found, false, err
	}
	err = l.withSegments(func(segs []*segment.Segment) (err error) {
		v := l.view(segs)
		found, ok, err = v.OffsetForTime(ts, upTo)
		return err
	})
	return found, ok, err
}

// MaxTimestamp returns the first record that has the largest timestamp of the log (KIP-734). ok
// is false when no record has one.
func (l *Log) MaxTimestamp() (found TimeOffset, ok bool, err error) {
	if err := l.usable(); err != nil {
		return found, false, err
	}
	if err := l.flushUpTo(math.MaxInt64); err != nil {
		return found, false, err
	}
	err = l.withSegments(func(segs []*segment.Segment) (err error) {
		v := l.view(segs)
		found, ok, err = v.MaxTimestamp(l.awaitAppend)
		return err
	})
	return found, ok, err
}

// awaitAppend waits until an append in progress has finished.
func (l *Log) awaitAppend() {
	l.mu.Lock()
	defer l.mu.Unlock()
}
