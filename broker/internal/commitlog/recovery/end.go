// Package recovery brings a log back after a stop. It finds where the log ends, cuts off what the last
// process did not finish, and shows the batches to whatever keeps a state beside the log.
package recovery

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/epochs"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Stop is how the last process has left a log.
type Stop struct {
	Segments []*segment.Segment
	Clean    bool
	Point    int64 // below this offset everything was durable
	Promised int64 // below this offset everything was said to be
	Cleaned  int64 // below this offset a compaction may have left holes between segments
	Interval int   // bytes between the entries of an index
	Epochs   *epochs.History
	Logger   *slog.Logger
	Now      int64                   // milliseconds
	Sync     func(file string) error // makes a new file durable
}

// End is where a log ends.
type End struct {
	Offset  int64
	First   int  // the first segment that was read
	Keep    int  // how many segments stay; the log ends before the others
	Unsure  bool // what was read may never have been synced
	Changed bool // something was cut off
	Short   bool // records are gone that were durable, or said to be
	Aside   bool // the other segments may hold more than the torn end of unsynced writes
}

// Find finds the end of the log. After a clean stop that takes a look at the last
// segment's headers; else every batch from the recovery point on is checked, and the log ends at the
// first that is not whole. It ends at a hole between segments too, which is what unsynced bytes leave
// that a power cut took, but for those that a compaction made: it had synced what it compacted.
func (s *Stop) Find() (End, error) {
	e := End{First: len(s.Segments) - 1}
	if !s.Clean {
		for e.First > 0 && s.Segments[e.First].Base >= s.Point {
			e.First-- // down to the segment that took appends then: its index is only sure once it is sealed
		}
	}
	if err := s.recover(&e); err != nil {
		return e, err
	}
	e.Short = e.Offset < max(s.Point, s.Promised, s.Cleaned)
	if e.Offset < s.Point {
		s.Logger.Error("log ends before its recovery point", slog.Int64("end", e.Offset), slog.Int64("recovery_point", s.Point))
	}
	if e.Keep == len(s.Segments) {
		return e, nil
	}
	e.Changed = true
	var err error
	e.Aside, err = s.wasWhole(e.Offset, s.Segments[e.Keep:])
	return e, err
}

// recover recovers the segments from the first one on, up to the one where the log ends.
func (s *Stop) recover(e *End) (err error) {
	e.Offset = s.Segments[e.First].Base
	for e.Keep = e.First; e.Keep < len(s.Segments); e.Keep++ {
		f := s.Segments[e.Keep]
		if e.Keep > e.First && f.Base != e.Offset && (e.Changed || f.Base > s.Cleaned) {
			return nil
		}
		before := f.Size()
		later := s.Segments[e.Keep+1:]
		if err = s.recoverSegment(e, f, later); err != nil {
			return err
		}
		e.Changed = e.Changed || f.Size() != before
		if len(later) > 0 && f.Size() > 0 {
			if err := f.Seal(); err != nil {
				return err
			}
		}
	}
	return nil
}

// recoverSegment completes the indexes of one segment, cuts off what is damaged and moves the end on to the
// offset that follows.
func (s *Stop) recoverSegment(e *End, f *segment.Segment, later []*segment.Segment) error {
	defer f.Loaded(true)
	if f.Size() == 0 {
		e.Offset = f.Base
		return f.CutIndexes(0)
	}
	h, err := f.Log.Acquire(false)
	if err != nil {
		return err
	}
	defer f.Log.Release()
	before := f.Size()
	if s.Clean {
		if e.Offset, err = Walk(f, h, s.Epochs, s.Interval, math.MaxInt64, false); !segment.IsDamage(err) {
			return err
		}
	}
	e.Unsure = true
	e.Offset, err = Walk(f, h, s.Epochs, s.Interval, s.Point, true)
	if err != nil && !segment.IsDamage(err) {
		return err
	}
	if f.Size() != before {
		aside, err := s.wasWhole(e.Offset, later)
		if err == nil {
			err = s.cutTail(f, h, before, e.Offset, aside)
		}
		if err != nil {
			return err
		}
	}
	f.Spare() // space may be reserved that the process before could not give back
	return nil
}

// wasWhole tells whether what lies beyond an end of the log, with the segments that follow, may be more
// than the torn end of unsynced writes: it was synced once, or there are batches behind the damage.
func (s *Stop) wasWhole(end int64, later []*segment.Segment) (bool, error) {
	if end < max(s.Point, s.Promised) {
		return true, nil
	}
	for _, f := range later {
		if whole, err := f.Begins(); whole || err != nil {
			return whole, err
		}
	}
	return false, nil
}

// cutTail cuts a segment's file, of a size before, where its batches end.
func (s *Stop) cutTail(f *segment.Segment, h env.File, before, end int64, aside bool) error {
	logger := s.Logger.With(slog.Int64("segment", f.Base), slog.Int64("bytes", before-f.Size()), slog.Int64("end", end))
	if aside {
		name := f.Prefix + segment.LogSuffix + layout.AsideSuffix(s.Now)
		if err := f.CopyTail(h, f.Size(), before, name); err != nil {
			return fmt.Errorf("set damaged batches aside: %w", err)
		}
		if err := s.Sync(name); err != nil {
			return err
		}
		logger.Error("log cut at damaged batch, what followed is set aside", slog.String("file", name))
	} else {
		logger.Warn("log cut at damaged batch")
	}
	if err := h.Truncate(f.Size()); err != nil {
		return fmt.Errorf("cut segment: %w", err)
	}
	return nil
}

// Walk reads a segment from the last index entry before the offset point to its end, notes what
// it finds in the indexes and leader epochs, and returns the offset that follows. With verify the
// contents of the batches are checked too. At a batch that is damaged the size is set to where it
// begins, and the error wraps one of record's.
func Walk(s *segment.Segment, h io.ReaderAt, known *epochs.History, interval int, point int64, verify bool) (end int64, err error) {
	pos, err := s.Resume(h, point)
	if err != nil {
		return 0, err
	}
	sc := s.Scan(h, pos, s.Size(), verify)
	defer sc.Close()
	end = s.Base
	for {
		b, at, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return end, nil
		}
		if err == nil {
			err = plausible(s, b, end, verify)
		}
		if err != nil {
			if !segment.IsDamage(err) {
				return end, err
			}
			if at == pos && pos > 0 {
				return Walk(s, h, known, interval, s.Base, verify) // nothing before it was looked at
			}
			s.SetSize(at)
			return end, err
		}
		known.Assign(b.LeaderEpoch(), b.BaseOffset(), true)
		s.Note(b, at, interval)
		end = b.NextOffset()
	}
}

// plausible tells whether a batch can follow those before it, which end at an offset.
func plausible(s *segment.Segment, b record.Batch, end int64, verify bool) error {
	next := s.Next() // of a segment that others follow, their first offset
	if b.BaseOffset() < end || b.LastOffset()-s.Base > math.MaxInt32 || next > s.Base && b.NextOffset() > next {
		return fmt.Errorf("%w: offset %d after %d", record.ErrCorrupt, b.BaseOffset(), end)
	}
	if verify {
		return b.Intact()
	}
	return nil
}
