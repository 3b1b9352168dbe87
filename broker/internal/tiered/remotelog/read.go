package remotelog

import (
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
)

// Query selects batches from the part of a log before its local start. Into and Ordered are not used.
type Query struct {
	segment.Query
	LocalStart int64
	Peek       bool // the caller only wants to know whether there are records
}

// Read is commitlog.Log.Read within one block. It also returns the aborted transactions with batches in the range.
func (l *Log) Read(q Query) (segment.Range, []layout.AbortedTxn, error) {
	a := read
	if q.Peek {
		a = peek
	}
	s, x, cached, err := l.locate(q.From, q.LocalStart, a)
	if err != nil {
		return segment.Range{}, nil, err
	}
	n := x.blockFor(q.From)
	e, err := l.block(s, x, n, a)
	if err != nil {
		return segment.Range{}, nil, err
	}
	data := e.bytes()
	q.UpTo = min(q.UpTo, s.End)
	first, last, end := selectBatches(data, q.Query)
	if !q.Peek && last > first {
		if last == len(data) {
			e.consume()
		}
		if end == s.End {
			cached.consume()
		}
		l.readAhead(x.blocks[n].End, q.LocalStart, e.readAhead)
	}
	if last == first {
		e.Release()
		return segment.Range{}, nil, nil
	}
	return segment.Shared(data[first:last], e), x.aborted.In(q.From, end), nil
}

// locate returns the segment with an offset, and its index with that one's entry.
func (l *Log) locate(offset, localStart int64, a access) (format.Entry, *index, *entry, error) {
	next := localStart
	for s, err := range l.segments(offset, localStart, math.MinInt64, a) {
		if err != nil {
			return s, nil, nil, err
		}
		if next = s.Base; next > offset {
			break
		}
		x, cached, err := l.index(s, a)
		return s, x, cached, err
	}
	return format.Entry{}, nil, nil, &UnreadableError{From: offset, To: next}
}

// selectBatches returns the positions in a block of the batches that a query asks for, and the offset after them.
func selectBatches(block []byte, q segment.Query) (first, last int, end int64) {
	for last < len(block) {
		b := record.Batch(block[last:])
		next := last + b.Length()
		if b.NextOffset() > q.UpTo {
			break
		}
		if last == first && (b.NextOffset() <= q.From || q.Records && b.Count() == 0) {
			first, last = next, next
			continue
		}
		if next-first > q.MaxBytes && (last > first || !q.MinOne) {
			return first, last, end
		}
		last, end = next, b.NextOffset()
	}
	if last == first && q.Records { // there are only empty batches, whose headers still advance the reader's position
		q.Records = false
		return selectBatches(block, q)
	}
	return first, last, end
}

// readAheadBlocks is how many downloads run ahead of a sequential reader.
const readAheadBlocks = 8

// readAhead starts the downloads of the blocks in [from, to). A reader gets only one until it has used a block that was read ahead,
// so a look at a few records stays cheap.
func (l *Log) readAhead(from, to int64, sequential bool) {
	left := 1
	if sequential {
		left = readAheadBlocks
	}
	for s, err := range l.segments(from, to, math.MinInt64, readAhead) {
		if err != nil || left <= 0 {
			return
		}
		x, _, err := l.index(s, readAhead)
		if err != nil {
			left--
			continue
		}
		for n := x.blockFor(from); n < len(x.blocks) && left > 0; n, left = n+1, left-1 {
			if e, err := l.block(s, x, n, readAhead); err == nil {
				e.Release()
			}
		}
	}
}

// Aborted returns the aborted transactions with batches in [from, end). That end is at most upTo.
func (l *Log) Aborted(from, upTo, localStart int64) (txns []layout.AbortedTxn, end int64, err error) {
	s, x, _, err := l.locate(from, localStart, read)
	if err != nil {
		return nil, from, err
	}
	end = min(upTo, s.End)
	return x.aborted.In(from, end), end, nil
}

// OffsetForTime returns the first record in [from, upTo) whose timestamp is at least ts.
func (l *Log) OffsetForTime(ts, from, upTo int64, maxDecompressed int) (found segment.TimeOffset, ok bool, _ error) {
	if l.Empty() || l.All.MaxTime < ts || from >= upTo {
		return found, false, nil
	}
	for s, err := range l.segments(from, upTo, ts, read) {
		if err == nil {
			found, ok, err = l.searchSegment(s, ts, from, min(upTo, s.End), maxDecompressed)
		}
		if ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// MaxTime returns the largest timestamp, and the offset at which the first segment begins. It leaves out the segments before the
// start, which the head still counts just after DeleteRecords.
func (l *Log) MaxTime() (ts, base int64, _ error) {
	if l.First.End > l.Start {
		return l.All.MaxTime, l.First.Base, nil
	}
	ts, base = record.NoTimestamp, l.End
	for s, err := range l.segments(l.Start, l.End, math.MinInt64, read) {
		if err != nil {
			return 0, 0, err
		}
		ts, base = max(ts, s.MaxTime), min(base, s.Base)
	}
	return ts, base, nil
}

func (l *Log) searchSegment(s format.Entry, ts, from, upTo int64, maxDecompressed int) (found segment.TimeOffset, ok bool, _ error) {
	x, _, err := l.index(s, read)
	if err != nil {
		return found, false, err
	}
	for n := x.blockFor(from); n < len(x.blocks) && !ok && (n == 0 || x.blocks[n-1].End < upTo); n++ {
		if x.blocks[n].MaxTime < ts {
			continue
		}
		e, err := l.block(s, x, n, read)
		if err != nil {
			return found, false, err
		}
		if found, ok = searchBlock(e.bytes(), ts, from, upTo, maxDecompressed); ok {
			e.consume() // otherwise the search starts over after the next download, and needs it again
		}
		e.Release()
	}
	return found, ok, nil
}

func searchBlock(block []byte, ts, from, upTo int64, maxDecompressed int) (found segment.TimeOffset, ok bool) {
	want := func(r record.Record) bool { return r.Timestamp >= ts && r.Offset >= from && r.Offset < upTo }
	for len(block) > 0 && !ok {
		var b record.Batch
		b, block, _ = record.Split(block) // it was split before the upload
		if b.MaxTimestamp() >= ts && b.NextOffset() > from && b.BaseOffset() < upTo {
			found, ok = segment.SearchBatch(b, from, maxDecompressed, want)
		}
	}
	return found, ok
}

// bytes returns the batches of a block's entry.
func (e *entry) bytes() []byte { return e.value.([]byte) } //nolint:errcheck,forcetypeassert // the only type of a block
