package commitlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/recovery"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/commitlog/stray"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// SetStartOffset moves the log's start up to an offset, which must not be beyond the log's end. It
// is durable when the call returns nil. A lower offset than the start changes nothing.
func (l *Log) SetStartOffset(offset int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.passLost(offset); err != nil {
		return err
	}
	raised := l.raiseStart(offset) // before the lock: one write of the checkpoint serves all who wait for it
	l.dir.points.Lock()
	defer l.dir.points.Unlock()
	if offset > l.end.Load() {
		return fmt.Errorf("%w: start %d, log ends at %d", ErrOffsetOutOfRange, offset, l.end.Load())
	}
	if !raised && offset <= l.sureStart() {
		return nil
	}
	if starts := l.dir.starts; starts.Unsure || starts.Offsets[l.tp] < offset {
		if err := l.dir.writeStarts(); err != nil {
			return err
		}
	}
	return l.retain()
}

// sureStart is the start that a power cut now would leave without the help of the checkpoint.
func (l *Log) sureStart() int64 { return min(l.firstBase.Load(), (*l.segs.Load())[0].Base) }

// raiseStart moves the start up, but not beyond the end, and reports whether it did.
func (l *Log) raiseStart(to int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if to <= l.start.Load() || to > l.end.Load() {
		return false
	}
	l.start.Store(to)
	l.epochs.CutStart(to)
	l.txns.CutStart(to)
	return true
}

// retain drops the oldest segments: those before the log's start, and those that retention by
// time or size gives up, as long as they lie below the high watermark.
func (l *Log) retain() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	n, err := l.expired()
	if err != nil || n == 0 {
		return err
	}
	segs := *l.segs.Load()
	if n == len(segs) {
		if err := l.roll(l.end.Load()); err != nil {
			err = l.dir.refuse("roll", err)
			if n--; n == 0 || !errors.Is(err, ErrNoSpace) {
				return err
			}
		}
		segs = *l.segs.Load() // on a full disk the active one stays, and the others make room
	}
	rest := slices.Clone(segs[n:])
	if err := l.noteFirst(rest[0].Base); err != nil {
		return l.dir.refuse("note first segment", err)
	}
	l.start.Store(max(l.start.Load(), rest[0].Base))
	l.epochs.CutStart(l.start.Load())
	l.txns.CutStart(l.start.Load())
	l.segs.Store(&rest)
	for i, s := range segs[:n] {
		if err := l.drop(s, l.config.Load().FileDeleteDelayMs); err != nil {
			left := slices.Concat(segs[i:n], rest) // for the next time; a start would take its files for records
			l.segs.Store(&left)
			return l.dir.refuse("delete segment", err)
		}
	}
	l.dir.schedule(l)
	l.dir.logger.Info("segments deleted", slog.String("log", l.tp.String()),
		slog.Int("count", n), slog.Int64("start", l.start.Load()))
	return nil
}

// expired counts the oldest segments that can go. The caller holds mu.
func (l *Log) expired() (n int, err error) {
	c := l.config.Load()
	segs := *l.segs.Load()
	sized := c.Delete && c.RetentionBytes >= 0
	excess := l.Size() - c.RetentionBytes
	for i, s := range segs {
		last := i == len(segs)-1
		end := l.end.Load()
		if !last {
			end = segs[i+1].Base
		}
		size := s.Size()
		if end > l.hw.Load() || last && size == 0 {
			break
		}
		old, err := l.outlived(s, c)
		if err != nil {
			return n, err
		}
		tooMuch := sized && excess-size >= 0
		if !old && !tooMuch && (last || end > l.start.Load()) {
			break
		}
		excess -= size
		n++
	}
	return n, nil
}

// outlived tells whether the newest record of a segment is older than retention.ms. Without
// timestamps the file's own time stands in.
func (l *Log) outlived(s *segment.Segment, c *Config) (bool, error) {
	if !c.Delete || c.RetentionMs < 0 {
		return false, nil
	}
	if err := s.Ready(c.IndexIntervalBytes); err != nil {
		return false, err
	}
	newest, _ := s.Largest()
	if newest == record.NoTimestamp {
		info, err := l.dir.env.FS.Stat(s.Log.Name())
		if err != nil {
			return false, fmt.Errorf("age of segment: %w", err)
		}
		newest = info.ModTime().UnixMilli()
	}
	return l.dir.now()-newest > c.RetentionMs, nil
}

// Resting is a log while nothing is synced. Only then it can be cut.
type Resting struct{ log *Log }

// AtRest waits for the sync that is under way, and calls f before the next. A caller that cuts the log under a lock of its own takes
// it in f: then nobody who wants that lock has to wait for the disk.
func (l *Log) AtRest(f func(l Resting) error) error {
	l.dir.turn.Take()
	defer l.dir.turn.Leave()
	return f(Resting{l})
}

// TruncateTo is Resting.TruncateTo once the log rests.
func (l *Log) TruncateTo(offset int64) error {
	return l.AtRest(func(l Resting) error { return l.TruncateTo(offset) })
}

// BeginAt is Resting.BeginAt once the log rests.
func (l *Log) BeginAt(offset int64) error {
	return l.AtRest(func(l Resting) error { return l.BeginAt(offset, nil) })
}

// TruncateTo cuts the log so that it ends at an offset, or before the batch that holds it, and
// brings the replayer back to that point. An offset before the log's start empties the log, which
// begins anew there. It is durable when the call returns nil. Ranges that reach beyond the cut
// fail to read.
func (r Resting) TruncateTo(offset int64) error {
	return r.log.recut(offset, cutting{})
}

// SaveAndTruncateTo is TruncateTo for records that may be committed: they stay in the log's directory as -stray files, whose
// names are logged. Each is durable before the log loses its records. On a full disk nothing is truncated. A cut at the base
// of a segment reads nothing of it, so that segment may be damaged or missing.
func (r Resting) SaveAndTruncateTo(offset int64) error {
	l := r.log
	if err := l.Room(false); err != nil {
		return err
	}
	return l.recut(offset, cutting{save: &stray.Saver{FS: l.dir.env.FS, Now: l.dir.now(), Saved: func(file string) error {
		l.dir.logger.Error("records are truncated that may have been committed, and are saved in a file",
			slog.String("file", file), slog.String("fix", "look at them with weir log dump, and archive the file on another disk"))
		return l.syncAside(file)
	}}})
}

// BeginAt drops all records of a log that ends before an offset, and goes on there: its leader has deleted what is
// between. The replayer continues from the snapshot, or from nothing without one. It is durable when the call returns nil.
func (r Resting) BeginAt(offset int64, snapshot []byte) error {
	return r.log.recut(offset, cutting{anew: true, snapshot: snapshot})
}

// cutting says how a log is cut.
type cutting struct {
	anew     bool   // all records go, and the log continues beyond its end
	snapshot []byte // of the replayer there
	save     *stray.Saver
}

// recut truncates the log, or restarts it at a later offset, unless it has no need of that. No sync runs meanwhile.
func (l *Log) recut(offset int64, how cutting) error {
	d := l.dir
	d.points.Lock()
	defer d.points.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || offset == l.end.Load() || how.anew != (offset > l.end.Load()) {
		return err
	}
	if err := l.writeHeld(); err != nil {
		return err
	}
	if err := errors.Join(d.lowerPoint(l, offset), d.lowerCleaned(l, offset)); err != nil {
		return err
	}
	if how.save != nil { // after a crash the next cut has to know what was committed
		if err := d.writeWatermarks(); err != nil {
			return err
		}
	}
	if how.snapshot != nil { // before the segment: a start removes a snapshot beyond the end, but cannot make up for a missing one
		if err := env.WriteFileAtomic(d.env.FS, l.fileOf(offset, segment.SnapshotSuffix), how.snapshot); err != nil {
			return d.refuse("write snapshot", err)
		}
	}
	if err := l.cut(offset, how); err != nil {
		if l.half { // no lack passes now: only a start makes a log of that again
			err = errors.New(err.Error())
		}
		return d.refuse("truncate", err)
	}
	if how.anew {
		l.epochs.CutStart(offset)
		l.txns.CutStart(offset)
		l.synced.Store(offset)
	}
	return nil
}

// cut does the work of recut. The caller holds all locks.
func (l *Log) cut(offset int64, how cutting) error {
	segs := *l.segs.Load()
	keep := slices.IndexFunc(segs, func(s *segment.Segment) bool { return how.anew || s.Base > offset })
	if keep < 0 {
		keep = len(segs)
	}
	dropped := segs[keep:]
	rest, end, err := l.cutLast(slices.Clone(segs[:keep]), offset, how.save)
	if err != nil {
		return err
	}
	l.half = true
	l.segs.Store(&rest)
	l.end.Store(end)
	l.rested = -1
	l.uncleanable.Store(false) // the damage may have been cut off
	l.synced.Store(min(l.synced.Load(), end))
	l.point.Store(min(l.point.Load(), end))
	l.start.Store(min(l.start.Load(), end))
	l.hw.Store(min(l.hw.Load(), end))
	l.mark.Store(nil)
	l.epochs.CutEnd(end)
	for _, s := range slices.Backward(dropped) {
		if err := how.save.Whole(s); err != nil {
			return err
		}
		if err := l.drop(s, 0); err != nil {
			return err
		}
	}
	entries, err := l.dir.env.FS.ReadDir(l.path)
	if err != nil {
		return fmt.Errorf("list: %w", err)
	}
	if err := l.replay(segment.Snapshots(entries), l.end.Load()); err != nil {
		return err
	}
	l.half = false
	cutTxns := l.dir.note("write transaction index", l.txns.Truncate(rest, end))
	if err := errors.Join(cutTxns, l.forgetGaps(end), l.saveEpochs(), l.dir.writeStarts()); err != nil {
		return err
	}
	if l.dir.faults.SkipSync {
		return nil
	}
	return l.dir.env.FS.SyncDir(l.path)
}

// cutLast ends the segments that stay at an offset, and returns them with the log's end.
func (l *Log) cutLast(rest []*segment.Segment, offset int64, save *stray.Saver) (_ []*segment.Segment, end int64, err error) {
	if len(rest) == 0 {
		s, err := l.createFirst(offset)
		if err == nil {
			l.start.Store(offset)
		}
		return append(rest, s), offset, err
	}
	s := rest[len(rest)-1]
	if save == nil || s.Base != offset {
		end, err = l.cutSegment(s, offset, save)
		return rest, end, err
	}
	if err := save.Whole(s); err != nil {
		return nil, 0, err
	}
	l.half = true
	if err := l.dropWith(s, 0, segment.TxnSuffix); err != nil { // the snapshot at its base still holds
		return nil, 0, err
	}
	rest[len(rest)-1], err = l.createSegment(offset)
	return rest, offset, err
}

// cutSegment cuts the segment that becomes the last, syncs it and returns the log's end.
func (l *Log) cutSegment(s *segment.Segment, offset int64, save *stray.Saver) (end int64, err error) {
	interval := l.config.Load().IndexIntervalBytes
	if s.Size() == 0 {
		return s.Base, nil
	}
	if err := s.Ready(interval); err != nil {
		return 0, err
	}
	h, err := s.Log.Acquire(false)
	if err != nil {
		return 0, err
	}
	defer s.Log.Release()
	sc := s.Headers(h)
	defer sc.Close()
	p, ok, err := s.FindOffset(sc, offset, s.Size(), interval)
	if err != nil {
		return 0, err
	}
	if !ok {
		p.Pos = s.Size() // all batches stay; after a gap or a compaction they end before the next segment began
	}
	if err := save.Tail(s, p.Pos); err != nil {
		return 0, err
	}
	end = s.Base
	l.half = true
	s.SetSize(p.Pos)
	if err := h.Truncate(p.Pos); err != nil {
		return 0, fmt.Errorf("cut segment: %w", err)
	}
	if p.Pos > 0 {
		if end, err = recovery.Walk(s, h, &l.epochs, interval, end, false); err != nil {
			return 0, err
		}
	} else if err := s.CutIndexes(0); err != nil {
		return 0, err
	}
	s.SetNext(end)
	if l.dir.faults.SkipSync {
		return end, nil
	}
	return end, h.Sync()
}
