// Package recovery restores a log at startup. It finds the log end, truncates the writes that the previous process did not
// finish, and replays the batches to rebuild derived state.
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

// State describes a log as the previous process left it.
type State struct {
	Segments      []*segment.Segment
	Clean         bool
	RecoveryPoint int64 // below this offset everything was durable
	Acked         int64 // below this offset everything was acknowledged as durable
	Cleaned       int64 // below this offset a compaction may have left holes between segments
	Interval      int   // bytes between the entries of an index
	Epochs        *epochs.History
	Logger        *slog.Logger
	Now           int64                   // milliseconds
	Sync          func(file string) error // makes a new file durable
}

// End is where a log ends.
type End struct {
	Offset        int64
	First         int  // the first segment that was read
	Keep          int  // how many segments stay; the log ends before the others
	MaybeUnsynced bool // the data that was read may never have been synced
	Changed       bool // the log was truncated
	LostRecords   bool // records that were durable or acknowledged are missing
	SaveRest      bool // the other segments may hold more than the torn tail of unsynced writes
}

// FindEnd finds the end of the log. After a clean shutdown it reads only the batch headers of the last segment. Otherwise it
// verifies every batch from the recovery point on, and the log ends at the first invalid one. It also ends at a hole between
// segments, which appears when a power failure loses unsynced bytes. Holes below the cleaner offset are accepted, because
// only synced segments are compacted.
func (s *State) FindEnd() (End, error) {
	e := End{First: len(s.Segments) - 1}
	if !s.Clean {
		for e.First > 0 && s.Segments[e.First].Base >= s.RecoveryPoint {
			e.First-- // go back to the segment that was active then: its index is durable only once it is sealed
		}
	}
	if err := s.recover(&e); err != nil {
		return e, err
	}
	e.LostRecords = e.Offset < max(s.RecoveryPoint, s.Acked, s.Cleaned)
	if e.Offset < s.RecoveryPoint {
		s.Logger.Error("log ends before its recovery point", slog.Int64("end", e.Offset), slog.Int64("recovery_point", s.RecoveryPoint))
	}
	if e.Keep == len(s.Segments) {
		return e, nil
	}
	e.Changed = true
	var err error
	e.SaveRest, err = s.worthSaving(e.Offset, s.Segments[e.Keep:])
	return e, err
}

// recover recovers the segments from the first one on, up to the one where the log ends.
func (s *State) recover(e *End) (err error) {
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

// recoverSegment completes the indexes of one segment, truncates it at the first damaged batch, and advances e.Offset.
func (s *State) recoverSegment(e *End, f *segment.Segment, later []*segment.Segment) error {
	defer f.SetLoaded(true)
	if f.Size() == 0 {
		e.Offset = f.Base
		return f.TruncateIndexes(0)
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
	e.MaybeUnsynced = true
	e.Offset, err = Walk(f, h, s.Epochs, s.Interval, s.RecoveryPoint, true)
	if err != nil && !segment.IsDamage(err) {
		return err
	}
	if f.Size() != before {
		save, err := s.worthSaving(e.Offset, later)
		if err == nil {
			err = s.truncateTail(f, h, before, e.Offset, save)
		}
		if err != nil {
			return err
		}
	}
	f.MarkNeedsTrim() // the previous process may have left preallocated space
	return nil
}

// worthSaving reports whether the data beyond end, including the later segments, may be more than the torn tail of unsynced
// writes. That is the case if it was synced once, or if valid batches follow the damage.
func (s *State) worthSaving(end int64, later []*segment.Segment) (bool, error) {
	if end < max(s.RecoveryPoint, s.Acked) {
		return true, nil
	}
	for _, f := range later {
		if whole, err := f.StartsWithValidBatch(); whole || err != nil {
			return whole, err
		}
	}
	return false, nil
}

// truncateTail truncates a segment file to its valid batches. before is the current file size.
func (s *State) truncateTail(f *segment.Segment, h env.File, before, end int64, save bool) error {
	logger := s.Logger.With(slog.Int64("segment", f.Base), slog.Int64("bytes", before-f.Size()), slog.Int64("end", end))
	if save {
		name := f.Prefix + segment.LogSuffix + layout.StraySuffixAt(s.Now)
		if err := f.CopyTail(h, f.Size(), before, name); err != nil {
			return fmt.Errorf("save damaged batches: %w", err)
		}
		if err := s.Sync(name); err != nil {
			return err
		}
		logger.Error("truncating log at a damaged batch, the rest is saved in a -stray file", slog.String("file", name))
	} else {
		logger.Warn("truncating log at a damaged batch")
	}
	if err := h.Truncate(f.Size()); err != nil {
		return fmt.Errorf("truncate segment: %w", err)
	}
	return nil
}

// Walk scans a segment from the last index entry before the offset point, adds the batches to the indexes and leader epochs,
// and returns the end offset. With verify it also checks the checksums. At a damaged batch it sets the segment size to that
// batch's position and returns an error that wraps one from package record.
func Walk(s *segment.Segment, h io.ReaderAt, known *epochs.History, interval int, point int64, verify bool) (end int64, err error) {
	pos, err := s.Resume(h, point)
	if err == nil && verify {
		err = s.RecoverLargest(h, pos)
	}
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
			err = checkBatch(s, b, end, verify)
		}
		if err != nil {
			if !segment.IsDamage(err) {
				return end, err
			}
			if at == pos && pos > 0 {
				return Walk(s, h, known, interval, s.Base, verify) // the index entry may be wrong, and no earlier batch was checked
			}
			s.SetSize(at)
			return end, err
		}
		known.Assign(b.LeaderEpoch(), b.BaseOffset(), true)
		s.IndexBatch(b, at, interval)
		end = b.NextOffset()
	}
}

// checkBatch returns an error if b cannot follow the batches that end at the offset end.
func checkBatch(s *segment.Segment, b record.Batch, end int64, verify bool) error {
	next := s.Next() // for a sealed segment, the base offset of the next one
	if b.BaseOffset() < end || b.LastOffset()-s.Base > math.MaxInt32 || next > s.Base && b.NextOffset() > next {
		return fmt.Errorf("%w: offset %d after %d", record.ErrCorrupt, b.BaseOffset(), end)
	}
	if verify {
		return b.Intact()
	}
	return nil
}
