package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/datadir"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/recovery"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// contents lists the segments in a log's directory.
type contents struct {
	sizes map[int64]int64 // of .log files, by base offset
	bases []int64
}

// recover loads the log from the entries of its directory, which are nil for a new log. It truncates the writes that the
// previous process did not finish, and syncs the rest. In PageCache mode the sync is only scheduled.
func (l *Log) recover(entries []fs.DirEntry) error {
	files, err := l.scanFiles(entries)
	if err != nil {
		return err
	}
	l.purged.Load(entries)
	point, start := l.dir.loadCheckpoints(l, len(files.bases) == 0)
	known, err := l.loadEpochs()
	if err != nil {
		return err
	}
	clean := l.dir.clean.Load()
	if !known && len(files.bases) > 0 {
		clean, point = false, 0 // rebuild the epochs from the batches
	}
	segs, err := l.listSegments(files, start)
	if err != nil {
		return err
	}
	l.segs.Store(&segs)
	changed, err := l.recoverSegments(segs, point, clean)
	if err != nil {
		return err
	}
	if err := l.restore(entries, start, point, clean); err != nil {
		return err
	}
	if l.cleanEnd = -1; clean && !changed && (l.replayer == nil || slices.Contains(segment.Snapshots(entries), l.end.Load())) {
		l.cleanEnd = l.end.Load()
	}
	if !clean && point == 0 && len(entries) > 0 {
		l.unsynced = append(l.unsynced, filepath.Join(l.path, layout.TopicFile)) // it may never have been synced
	}
	return l.syncRecovered(point, clean, changed)
}

// syncRecovered arranges for the recovered data to be synced, either in the background or by Dir.syncBeforeOpen. changed is
// set if the log was truncated. That must be durable first, so that the truncated bytes cannot reappear after new appends.
func (l *Log) syncRecovered(point int64, clean, changed bool) error {
	end := l.end.Load()
	l.recoveryPoint.Store(min(point, end))
	l.synced.Store(min(point, end))
	needsSync := !clean && end > max(point, l.start.Load())
	switch {
	case needsSync && !changed && l.config.Load().Durability == PageCache:
		l.dir.schedule(l) // PageCache promises no durability, so startup need not wait
		return nil
	case changed || needsSync:
		l.needsSync = true
		return nil
	}
	l.synced.Store(end)
	for _, s := range l.dirty {
		s.Dirty = false
		s.Log.Release()
	}
	l.dirty = nil
	return nil
}

// listSegments returns the segments for the files that were found. There is always at least one.
func (l *Log) listSegments(files contents, start int64) ([]*segment.Segment, error) {
	if len(files.bases) == 0 && start == 0 {
		return []*segment.Segment{l.newSegment(0)}, nil
	}
	if len(files.bases) == 0 {
		s, err := l.createSegment(start)
		return []*segment.Segment{s}, err
	}
	segs := make([]*segment.Segment, len(files.bases))
	for i, base := range files.bases {
		segs[i] = l.newSegment(base)
		segs[i].SetLoaded(false)
		segs[i].Reads.Unverified = true
		segs[i].SetSize(files.sizes[base])
		if i > 0 {
			segs[i-1].SetNext(base)
		}
	}
	return segs, nil
}

// restore makes the state that is derived from the log consistent with its batches. That state was durable below validTo,
// and everywhere after a clean shutdown.
func (l *Log) restore(entries []fs.DirEntry, start, validTo int64, clean bool) error {
	if clean {
		validTo = math.MaxInt64
	}
	if err := l.clearGaps(l.end.Load()); err != nil {
		return err
	}
	if err := l.initStart(start); err != nil {
		return err
	}
	if l.newFiles = l.newFiles || !l.dir.clean.Load() && start > 0; !l.newFiles {
		l.firstBase.Store((*l.segs.Load())[0].Base)
	}
	l.scrub.ContinuousFrom.Store(l.active().Base)
	l.epochs.TruncateEnd(l.end.Load())
	l.epochs.TruncateStart(l.start.Load())
	if err := l.txns.Load(*l.segs.Load(), l.end.Load(), validTo, l.replayer != nil); err != nil {
		return err
	}
	if err := l.replay(segment.Snapshots(entries), l.txns.StaleFrom()); err != nil {
		return err
	}
	return l.writeTopicID(entries)
}

// scanFiles lists the segments and removes orphaned files. They are removed immediately, because a new file may soon need
// the name. The exception is .deleted files, which can be large and go to the trash.
func (l *Log) scanFiles(entries []fs.DirEntry) (contents, error) {
	c := contents{sizes: map[int64]int64{}}
	var orphans []string
	for _, e := range entries {
		base, suffix, ok := segment.ParseName(e.Name())
		path := filepath.Join(l.path, e.Name())
		switch {
		case isStray(e): // kept for an operator to inspect
		case isUnfound(e):
			l.hasUnfound.Store(true)
		case filepath.Ext(e.Name()) == segment.DeletedSuffix:
			l.dir.trash.Add(0, path)
		case ok && suffix == segment.LogSuffix:
			info, err := e.Info()
			if err != nil {
				return c, fmt.Errorf("size of %s: %w", path, err)
			}
			c.sizes[base] = info.Size()
			c.bases = append(c.bases, base)
		case filepath.Ext(e.Name()) == layout.TmpSuffix, ok && suffix != segment.SnapshotSuffix && suffix != segment.GapSuffix:
			orphans = append(orphans, e.Name())
		}
	}
	slices.Sort(c.bases)
	if err := l.findGaps(entries, c); err != nil {
		return c, err
	}
	if err := l.checkFirst(entries, c.bases); err != nil {
		return c, fmt.Errorf("mark first segment: %w", err)
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.DivergedFile }) {
		l.gaps = slices.Insert(l.gaps, 0, 0) // the whole log is saved in -stray files and fetched again
	}
	return c, l.removeOrphans(orphans, c)
}

// removeOrphans removes those of the named files that belong to no segment.
func (l *Log) removeOrphans(names []string, c contents) error {
	for _, name := range names {
		base, _, _ := segment.ParseName(name)
		if filepath.Ext(name) != layout.TmpSuffix && slices.Contains(c.bases, base) {
			continue
		}
		if err := ignoreMissing(l.dir.env.FS.Remove(filepath.Join(l.path, name))); err != nil {
			return fmt.Errorf("remove leftover file: %w", err)
		}
	}
	return nil
}

// loadCheckpoints returns a log's recovery point and start offset, and sets its high watermark. An empty directory counts
// as missing if the checkpoints show that it had records.
func (d *Dir) loadCheckpoints(l *Log, empty bool) (point, start int64) {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	l.hw.Store(d.watermarks.Offsets[l.tp])
	l.missing = l.missing || empty && max(d.recovery.Offsets[l.tp], l.hw.Load()) > 0
	return d.recovery.Offsets[l.tp], d.starts.Offsets[l.tp]
}

// loadEpochs reads the leader epoch checkpoint. known is false if it is missing or corrupt.
func (l *Log) loadEpochs() (known bool, err error) {
	data, err := env.ReadFile(l.dir.env.FS, filepath.Join(l.path, layout.EpochFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := l.epochs.Decode(data); err != nil {
		l.dir.logger.Warn("leader epoch checkpoint is unreadable, rebuilding it from the log",
			slog.String("log", l.tp.String()), slog.Any("error", err))
		return false, nil
	}
	return true, nil
}

// recoverSegments finds the end of the log. The bytes after it are deleted, or saved in -stray files if they may be more
// than the torn tail of unsynced writes.
func (l *Log) recoverSegments(segs []*segment.Segment, point int64, clean bool) (changed bool, err error) {
	l.dir.checkpointMu.Lock()
	cleaned := l.dir.cleaned.Offsets[l.tp]
	l.dir.checkpointMu.Unlock()
	acked := int64(0)
	if l.config.Load().Durability == Fsync {
		acked = l.hw.Load()
	}
	stop := recovery.State{
		Segments: segs, Clean: clean, RecoveryPoint: point, Acked: acked, Cleaned: cleaned,
		Interval: l.config.Load().IndexIntervalBytes, Epochs: &l.epochs,
		Logger: l.dir.logger.With(slog.String("log", l.tp.String())), Now: l.dir.now(), Sync: l.syncStray,
	}
	found, err := stop.FindEnd()
	if err != nil {
		return false, err
	}
	if found.LostRecords {
		if err := l.dir.recordLoss(l, found.Offset); err != nil {
			return false, err
		}
	}
	for i := found.First; i < found.Keep && found.MaybeUnsynced; i++ {
		if err := l.markDirty(segs[i], i < len(segs)-1); err != nil {
			return false, err
		}
	}
	rest := slices.Clone(segs[:found.Keep])
	l.segs.Store(&rest)
	l.end.Store(found.Offset)
	l.active().SetNext(found.Offset)
	for _, s := range slices.Backward(segs[found.Keep:]) {
		if err := l.dropBeyond(s, found); err != nil {
			return true, err
		}
	}
	return found.Changed, nil
}

// syncStray makes a new -stray file durable.
func (l *Log) syncStray(file string) error {
	if err := l.syncDir(l.path, file); err != nil {
		return l.dir.fail("sync -stray file", err)
	}
	return nil
}

// dropBeyond removes a segment that lies beyond the log end.
func (l *Log) dropBeyond(s *segment.Segment, end recovery.End) error {
	logger := l.dir.logger.With(slog.String("log", l.tp.String()), slog.Int64("segment", s.Base), slog.Int64("end", end.Offset))
	if !end.SaveRest || s.Size() == 0 {
		logger.Warn("deleting segment beyond the log end")
		return l.drop(s, l.config.Load().FileDeleteDelayMs)
	}
	suffix := layout.StraySuffixAt(l.dir.now())
	logger.Error("renaming segment beyond the log end to -stray", slog.String("file", s.Prefix+segment.LogSuffix+suffix))
	l.newFiles = true
	defer s.Retire()
	return s.Rename(suffix)
}

// markDirty keeps the file of a recovered segment open until a sync has covered it. For a sealed segment, that sync also
// covers the indexes.
func (l *Log) markDirty(s *segment.Segment, sealed bool) error {
	if s.Size() == 0 {
		return nil
	}
	if _, err := s.Log.Acquire(false); err != nil {
		return err
	}
	s.Dirty = true
	l.dirty = append(l.dirty, s)
	l.newFiles = true
	if sealed {
		l.unsynced = append(l.unsynced, s.Prefix+segment.IndexSuffix, s.Prefix+segment.TimeSuffix)
	}
	return nil
}

// initStart sets the log start offset. A log that ends before that offset has lost the records in between, and restarts
// empty there.
func (l *Log) initStart(start int64) error {
	segs := *l.segs.Load()
	start = max(start, segs[0].Base)
	l.start.Store(start)
	if start <= l.end.Load() {
		return nil
	}
	l.dir.logger.Error("log ends before its start", slog.String("log", l.tp.String()),
		slog.Int64("end", l.end.Load()), slog.Int64("start", start))
	s, err := l.createFirst(start)
	if err != nil {
		return err
	}
	rest := []*segment.Segment{s}
	l.segs.Store(&rest)
	l.end.Store(start)
	for _, s := range slices.Backward(segs) {
		if err := l.drop(s, l.config.Load().FileDeleteDelayMs); err != nil {
			return err
		}
	}
	return nil
}

// writeTopicID writes partition.metadata where it is missing or was never synced.
func (l *Log) writeTopicID(entries []fs.DirEntry) error {
	if entries != nil {
		if _, known, err := datadir.TopicID(l.dir.env.FS, l.path); err != nil || known {
			return err
		}
	}
	name := filepath.Join(l.path, layout.TopicFile)
	if err := env.WriteFile(l.dir.env.FS, name, layout.EncodeTopicID(l.id)); err != nil {
		return errors.Join(err, ignoreMissing(l.dir.env.FS.Remove(name))) // a full disk may have left a partial file
	}
	l.unsynced = append(l.unsynced, name)
	l.newFiles = true
	return nil
}

// replay brings the replayer to the log end, starting from the newest snapshot at or before upTo. The caller holds mu, or
// has exclusive access to the log.
func (l *Log) replay(snapshots []int64, upTo int64) error {
	if l.replayer == nil {
		return nil
	}
	return l.replayTo(l.replayer, *l.segs.Load()).Run(snapshots, min(upTo, l.end.Load()), l.end.Load())
}

func (l *Log) replayTo(r Replayer, segs []*segment.Segment) *recovery.Replay {
	return &recovery.Replay{
		To: r, Segments: segs, Purged: l.PurgedOffset(), Interval: l.config.Load().IndexIntervalBytes,
		FS: l.dir.env.FS, Dir: filepath.Dir(segs[0].Prefix), Logger: l.dir.logger,
	}
}

// ReplayUntil replays the log into r, which is not the log's own replayer. It stops at offset, or at the base offset of the
// batch that contains it, and returns where it stopped. It reads the headers of at most one segment and blocks no append.
func (l *Log) ReplayUntil(r Replayer, offset int64) (reached int64, err error) {
	if err := cmp.Or(l.usable(), l.flushUpTo(offset+1)); err != nil {
		return 0, err
	}
	err = l.withSegments(func(segs []*segment.Segment) error {
		replay := l.replayTo(r, segs)
		entries, err := replay.FS.ReadDir(replay.Dir)
		if err == nil {
			reached, err = replay.Until(segment.Snapshots(entries), offset)
		}
		if offset < (*l.segs.Load())[0].Base || offset > l.end.Load() { // a snapshot may have been deleted with its segment
			return ErrOffsetOutOfRange
		}
		return err
	})
	return reached, err
}
