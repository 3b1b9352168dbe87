package cleaner

// Segment describes one segment for planning.
type Segment struct {
	Base, Next int64
	Size       int64 // bytes
	First      int64 // timestamp of the first batch in milliseconds; needed only with MaxLag
	Largest    int64 // largest timestamp; needed only with MinLag
}

// Bounds limit how far a log may be compacted, and determine when compaction is due.
type Bounds struct {
	Start    int64 // the log start offset
	Cleaned  int64 // offset up to which it was compacted the last time, 0 for never
	Until    int64 // offsets from here on are not stable
	Now      int64 // milliseconds, like all times here
	MinLag   int64
	MaxLag   int64 // none when not positive
	MinRatio float64
}

// Plan describes which part of a log to compact.
type Plan struct {
	From         int64   // the first offset that was never compacted
	Segments     int     // how many, from the oldest, may be compacted
	Clean, Dirty int64   // their bytes before From, and from it on
	Ratio        float64 // the dirty ratio
	Overdue      int64   // by how much the oldest dirty record has passed MaxLag, in milliseconds
	Due          bool
}

// Decide plans the compaction of a log, given its sealed segments, oldest first. The plan stops at the first segment that
// cannot be compacted yet.
func Decide(segments []Segment, b Bounds) Plan {
	p := Plan{From: b.Cleaned}
	if n := len(segments); n == 0 || b.Cleaned < b.Start || b.Cleaned > segments[n-1].Next {
		p.From = b.Start // the checkpoint was written for a different log
	}
	for _, s := range segments {
		dirty := s.Next > p.From
		if s.Next > b.Until || dirty && b.MinLag > 0 && s.Largest > b.Now-b.MinLag {
			break
		}
		p.Segments++
		if !dirty {
			p.Clean += s.Size
			continue
		}
		if p.Dirty == 0 && b.MaxLag > 0 && s.First >= 0 {
			p.Overdue = max(0, b.Now-s.First-b.MaxLag)
		}
		p.Dirty += s.Size
	}
	if p.Dirty > 0 {
		p.Ratio = float64(p.Dirty) / float64(p.Clean+p.Dirty)
		p.Due = p.Overdue > 0 || p.Ratio > b.MinRatio
	}
	return p
}
