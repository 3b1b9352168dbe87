package segment

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/broker/internal/record"
)

// View is a log as one reader sees it.
type View struct {
	Segments        []*Segment // by base offset
	Start           int64      // the first offset of the log
	Mark            *Mark      // nil for none
	Interval        int        // bytes between the entries of an index
	RefuseHoles     bool       // offsets that no segment has are an error; otherwise they are skipped
	MaxDecompressed int        // bounds what one batch may decompress to
}

// Mark remembers the file position of an offset.
type Mark struct {
	Segment     *Segment
	Offset, Pos int64
}

// Query selects a range. It starts with the batch that contains From, or the first one after it, and ends before the batch
// that contains UpTo.
type Query struct {
	Into       []byte // memory that the range may be read into
	From, UpTo int64
	MaxBytes   int
	MinOne     bool // the first batch may be longer
	Records    bool // skip leading empty batches
	NoHoles    bool // like View.RefuseHoles
	Ordered    bool // check the offsets of all batches in and next to the range
}

// Read returns a range within one segment; an empty one when there is nothing to return.
func (v *View) Read(q Query) (Range, error) {
	for _, s := range v.Segments[segmentFor(v.Segments, q.From):] {
		if s.Base >= q.UpTo {
			break
		}
		s.Reads.Record(max(q.From, s.Base))
		r, found, err := v.readSegment(s, &q)
		if err != nil {
			s.Reads.Suspect.Store(true)
		}
		if err != nil || found {
			return r, err
		}
	}
	if q.Records { // there are only empty batches, whose headers still advance the reader's position
		q.Records = false
		return v.Read(q)
	}
	return Range{}, nil
}

// segmentFor returns the index of the segment that contains offset, or 0 if the offset is before all segments.
func segmentFor(segs []*Segment, offset int64) int {
	i, found := slices.BinarySearchFunc(segs, offset, func(s *Segment, o int64) int {
		return int(min(1, max(-1, s.Base-o)))
	})
	if !found {
		i--
	}
	return max(0, i)
}

// readSegment is Read within one segment. found reports whether the segment has a batch to return.
func (v *View) readSegment(s *Segment, q *Query) (r Range, found bool, err error) {
	size := s.Size()
	if size == 0 {
		return r, false, v.checkHole(s, q.From)
	}
	interval := v.Interval
	if err := s.EnsureIndexes(interval); err != nil {
		return r, false, err
	}
	sc := s.Headers(nil)
	defer sc.Close()
	sc.SetBuffer(q.Into, q.MaxBytes)
	p, ok, err := v.first(s, sc, q, size)
	if err != nil || !ok || p.End > q.UpTo {
		return r, ok, err
	}
	end, err := v.position(s, sc, q.UpTo, p.Pos+int64(p.Size), size)
	if err != nil {
		return r, true, err
	}
	if limit := p.Pos + int64(q.MaxBytes); end <= limit {
		s.CachePosition(sc, q.UpTo, end)
	} else if end, err = s.Boundary(sc, p, limit); err != nil || end == p.Pos && !q.MinOne {
		return r, true, err
	}
	if end == p.Pos {
		end = p.Pos + int64(p.Size)
		s.CachePosition(sc, p.End, end)
	}
	r, err = rangeOf(s, sc, q, p.Pos, end, size)
	return r, true, err
}

// rangeOf returns the batches between two positions of a segment with the given size.
func rangeOf(s *Segment, sc *Scanner, q *Query, from, to, size int64) (Range, error) {
	if err := checkOrderFrom(s, q, to, size); err != nil {
		return Range{}, err
	}
	return s.Range(sc, from, int(to-from))
}

// checkOrderFrom runs checkOrder from the batch before the query's first offset, if the query asks for it.
func checkOrderFrom(s *Segment, q *Query, to, size int64) error {
	if !q.Ordered {
		return nil
	}
	begin, err := s.Floor(q.From - 1)
	if err == nil {
		err = checkOrder(s, begin, to, size)
	}
	if begin > 0 && IsDamage(err) { // the index may be what is wrong
		err = checkOrder(s, 0, to, size)
	}
	return err
}

// checkOrder scans the headers from the position from through the batch after to. No checksum covers a batch's base offset,
// so only its neighbors show that it is damaged. A follower would mistake a wrong base offset for a compaction gap.
func checkOrder(s *Segment, from, to, size int64) error {
	sc := s.Headers(nil)
	defer sc.Close()
	end, pos, wrong := s.Base, from, false
	_, _, err := s.Find(sc, from, size, func(b record.Batch) bool {
		wrong = s.OutOfOrder(b, end) || b.Count()-1 > b.LastOffsetDelta() // a damaged last offset also looks like a gap
		end, pos = b.NextOffset(), pos+int64(b.Length())
		return wrong || pos > to
	})
	if wrong {
		return fmt.Errorf("%s: %w: offsets out of order before position %d", s.Log.Name(), record.ErrCorrupt, pos)
	}
	return err
}

// first finds the batch that a range begins with.
func (v *View) first(s *Segment, sc *Scanner, q *Query, size int64) (p BatchInfo, ok bool, err error) {
	p, ok, err = s.FindOffset(sc, q.From, size, v.Interval)
	if err == nil && !ok {
		err = cmp.Or(v.checkHole(s, q.From), checkOrderFrom(s, q, size, size))
	}
	if ok && q.Records && p.Records == 0 {
		p, ok, err = s.Find(sc, p.Pos+int64(p.Size), size, func(b record.Batch) bool { return b.Count() > 0 })
		ok = ok && p.End <= q.UpTo
	}
	return p, ok, err
}

// checkHole returns the error for a segment that has no batch from an offset on, if any.
func (v *View) checkHole(s *Segment, from int64) error {
	if !v.RefuseHoles || s == v.Segments[len(v.Segments)-1] {
		return nil
	}
	return s.CheckEnd(from)
}

// position returns the file position of the first batch at or after offset, searching from the position after. The segment
// end and the synced offset need no search.
func (v *View) position(s *Segment, sc *Scanner, offset, after, size int64) (int64, error) {
	if offset >= s.Next() {
		return size, nil
	}
	if m := v.Mark; m != nil && m.Segment == s && m.Offset == offset && m.Pos >= after && m.Pos <= size {
		return m.Pos, nil
	}
	from, err := s.Floor(offset)
	if err != nil {
		return 0, err
	}
	p, ok, err := s.Find(sc, max(from, after), size, func(b record.Batch) bool { return b.NextOffset() > offset })
	if ok {
		return p.Pos, nil
	}
	return size, err
}
