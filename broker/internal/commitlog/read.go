package commitlog

import (
	"errors"
	"io/fs"
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/search"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// Range is a run of whole batches in one segment's file, or a copy of them in memory.
type Range = segment.Range

// Read returns whole batches of one segment, from the batch that holds the offset from (or the
// first one after it) up to, and without, the one that holds upTo. They are at most maxBytes
// long, but for a first batch that is longer and minOne is set. The range is empty when there is
// nothing to return. The error is ErrOffsetOutOfRange when from lies outside the log.
func (l *Log) Read(from, upTo int64, maxBytes int, minOne bool) (Range, error) {
	return l.readRange(search.Query{From: from, UpTo: upTo, MaxBytes: maxBytes, MinOne: minOne})
}

// ReadInto is Read for consumers. The range begins with a batch that has records, where there is one:
// compaction leaves headers alone, and some clients take an answer of these for the end of the log.
//
// into is memory for the batches: a range that fits into it is copied to its beginning,
// mostly by the one read that finds the batches too, or is one that was read ahead (Range.Lent tells),
// when less than half of a window is wanted where a reader has stopped.
func (l *Log) ReadInto(into []byte, from, upTo int64, maxBytes int, minOne bool) (Range, error) {
	return l.readRange(search.Query{Into: into, From: from, UpTo: upTo, MaxBytes: maxBytes, MinOne: minOne, Records: true})
}

func (l *Log) readRange(q search.Query) (Range, error) {
	if err := l.usable(); err != nil {
		return Range{}, err
	}
	if err := l.reach(q.UpTo); err != nil {
		return Range{}, err
	}
	var r Range
	err := l.onSegments(func(segs []*segment.Segment) (err error) {
		r, err = l.read(segs, q)
		return err
	})
	l.scrub.Read()
	if errors.Is(err, fs.ErrNotExist) && q.From < l.start.Load() {
		return Range{}, ErrOffsetOutOfRange // deleted since the start was looked at
	}
	return r, err
}

// Touched is how many logs are touched at a time at most.
const Touched = segment.Touched

// Touch brings what ReadInto looks at first, for an offset of each log, into the processor's caches. Of
// many logs little is there, and what is waited for one after the other in reading is here waited for at once.
func Touch(logs []*Log, from []int64) {
	var newest [Touched]*segment.Segment
	for i, l := range logs {
		if l.usable() == nil {
			newest[i] = l.active()
		}
	}
	segment.Touch(newest[:len(logs)], from)
}

// onSegments calls f with the log's segments, and again if they were compacted or deleted from
// under it.
func (l *Log) onSegments(f func(segs []*segment.Segment) error) error {
	for {
		segs := l.segs.Load()
		if err := f(*segs); !errors.Is(err, fs.ErrNotExist) || l.segs.Load() == segs {
			return err
		}
	}
}

// read is readRange of a list of segments.
func (l *Log) read(segs []*segment.Segment, q search.Query) (Range, error) {
	end := l.end.Load()
	if q.From < l.start.Load() || q.From > end {
		return Range{}, ErrOffsetOutOfRange
	}
	q.UpTo = min(q.UpTo, end)
	if q.From >= q.UpTo {
		return Range{}, nil
	}
	v := l.view(segs)
	return v.Read(q)
}

// view is the log as it is now, with a list of its segments.
func (l *Log) view(segs []*segment.Segment) search.View {
	c := l.config.Load()
	return search.View{
		Segments: segs, Start: l.start.Load(), Mark: l.mark.Load(), RefuseHoles: l.Replicated(),
		Interval: c.IndexIntervalBytes, MaxDecompressed: c.MaxDecompressed,
	}
}

// OffsetForTime returns the first record at or after the log's start, and below upTo, whose
// timestamp is at least ts, in milliseconds. It looks into the records of one batch, or of a few
// whose headers promise too much.
func (l *Log) OffsetForTime(ts, upTo int64) (found TimeOffset, ok bool, err error) {
	if err := l.usable(); err != nil {
		return found, false, err
	}
	if err := l.reach(upTo); err != nil {
		return found, false, err
	}
	err = l.onSegments(func(segs []*segment.Segment) (err error) {
		v := l.view(segs)
		found, ok, err = v.Since(ts, upTo)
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
	if err := l.reach(math.MaxInt64); err != nil {
		return found, false, err
	}
	err = l.onSegments(func(segs []*segment.Segment) (err error) {
		v := l.view(segs)
		found, ok, err = v.Newest(l.awaitAppend)
		return err
	})
	return found, ok, err
}

// awaitAppend waits for the end of an append that is under way.
func (l *Log) awaitAppend() {
	l.mu.Lock()
	defer l.mu.Unlock()
}
