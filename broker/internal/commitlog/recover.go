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
	"strings"

	"github.com/weirstream/weir/broker/internal/commitlog/claim"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/recovery"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// contents are the segments of a log's directory.
type contents struct {
	sizes map[int64]int64 // of .log files, by base offset
	bases []int64
}

// recover brings the log to life from the entries of its directory, none for a new one: it cuts
// off what the last process did not finish, and syncs what it did not sync or, with PageCache, has
// it synced soon.
func (l *Log) recover(entries []fs.DirEntry) error {
	files, err := l.takeStock(entries)
	if err != nil {
		return err
	}
	l.purged.Load(entries)
	point, start := l.dir.pointsOf(l, len(files.bases) == 0)
	known, err := l.loadEpochs()
	if err != nil {
		return err
	}
	clean := l.dir.clean.Load()
	if !known && len(files.bases) > 0 {
		clean, point = false, 0 // every batch tells its epoch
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
	if l.rested = -1; clean && !changed && (l.replayer == nil || slices.Contains(segment.Snapshots(entries), l.end.Load())) {
		l.rested = l.end.Load()
	}
	if !clean && point == 0 && len(entries) > 0 {
		l.unsynced = append(l.unsynced, filepath.Join(l.path, layout.TopicFile)) // perhaps it never was
	}
	return l.syncRecovered(point, clean, changed)
}

// syncRecovered sees to it that what was recovered becomes durable: soon, or by Dir.settle before the
// log is opened. changed says that something was cut off: bytes after the cut must not come back once
// others follow it.
func (l *Log) syncRecovered(point int64, clean, changed bool) error {
	end := l.end.Load()
	l.point.Store(min(point, end))
	l.synced.Store(min(point, end))
	unsure := !clean && end > max(point, l.start.Load())
	switch {
	case unsure && !changed && l.config.Load().Durability == PageCache:
		l.dir.schedule(l) // what nobody was promised need not hold up the start
		return nil
	case changed || unsure:
		l.unsure = true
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

// listSegments makes the segments of the files that were found, at least one.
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
		segs[i].Loaded(false)
		segs[i].Reads.Unverified = true
		segs[i].SetSize(files.sizes[base])
		if i > 0 {
			segs[i-1].SetNext(base)
		}
	}
	return segs, nil
}

// restore brings what hangs on the log's batches in line with them; below the offset sound, and
// everywhere after a clean stop, it was durable.
func (l *Log) restore(entries []fs.DirEntry, start, sound int64, clean bool) error {
	if clean {
		sound = math.MaxInt64
	}
	if err := l.forgetGaps(l.end.Load()); err != nil {
		return err
	}
	if err := l.beginAt(start); err != nil {
		return err
	}
	if l.newFiles = l.newFiles || !l.dir.clean.Load() && start > 0; !l.newFiles {
		l.firstBase.Store((*l.segs.Load())[0].Base)
	}
	l.epochs.CutEnd(l.end.Load())
	l.epochs.CutStart(l.start.Load())
	if err := l.txns.Load(*l.segs.Load(), l.end.Load(), sound, l.replayer != nil); err != nil {
		return err
	}
	snapshots := segment.Snapshots(entries)
	if l.txns.Behind() < min(sound, l.PurgedOffset()) {
		// The index is rebuilt where compaction has removed markers. A transaction that a snapshot there has open may never end.
		snapshots = slices.DeleteFunc(snapshots, func(offset int64) bool { return offset < l.PurgedOffset() && offset <= l.end.Load() })
	}
	if err := l.replay(snapshots, l.txns.Behind()); err != nil {
		return err
	}
	return l.writeTopicID(entries)
}

// takeStock lists the segments and removes what belongs to none: at once, as a new file may need the
// name soon, but for the .deleted ones, which can be large.
func (l *Log) takeStock(entries []fs.DirEntry) (contents, error) {
	c := contents{sizes: map[int64]int64{}}
	var spare []string
	for _, e := range entries {
		base, suffix, ok := segment.ParseName(e.Name())
		path := filepath.Join(l.path, e.Name())
		switch {
		case strings.HasSuffix(e.Name(), layout.StraySuffix): // for a person to look at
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
			spare = append(spare, e.Name())
		}
	}
	slices.Sort(c.bases)
	if err := l.findGaps(entries, c); err != nil {
		return c, err
	}
	if err := l.checkFirst(entries, c.bases); err != nil {
		return c, fmt.Errorf("note first segment: %w", err)
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.DivergedFile }) {
		l.gaps = slices.Insert(l.gaps, 0, 0) // all of it is saved aside and copied again
	}
	return c, l.removeSpare(spare, c)
}

// removeSpare removes those of the named files that belong to no segment.
func (l *Log) removeSpare(names []string, c contents) error {
	for _, name := range names {
		base, _, _ := segment.ParseName(name)
		if filepath.Ext(name) != layout.TmpSuffix && slices.Contains(c.bases, base) {
			continue
		}
		if err := ignoreMissing(l.dir.env.FS.Remove(filepath.Join(l.path, name))); err != nil {
			return fmt.Errorf("remove what was left over: %w", err)
		}
	}
	return nil
}

// pointsOf returns what the checkpoints say of a log, and sets its high watermark. An empty folder they do not speak of.
func (d *Dir) pointsOf(l *Log, empty bool) (point, start int64) {
	d.points.Lock()
	defer d.points.Unlock()
	l.hw.Store(d.watermarks.Offsets[l.tp])
	l.missing = l.missing || empty && max(d.recovery.Offsets[l.tp], l.hw.Load()) > 0
	return d.recovery.Offsets[l.tp], d.starts.Offsets[l.tp]
}

// loadEpochs reads the leader epochs; known is false when there are none that make sense.
func (l *Log) loadEpochs() (known bool, err error) {
	data, err := env.ReadFile(l.dir.env.FS, filepath.Join(l.path, layout.EpochFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := l.epochs.Decode(data); err != nil {
		l.dir.logger.Warn("leader epochs are unreadable, the log will tell them", slog.String("log", l.tp.String()), slog.Any("error", err))
		return false, nil
	}
	return true, nil
}

// recoverSegments finds the end of the log. The bytes behind it are dropped, or set aside where they may be more
// than the torn end of unsynced writes.
func (l *Log) recoverSegments(segs []*segment.Segment, point int64, clean bool) (changed bool, err error) {
	l.dir.points.Lock()
	cleaned := l.dir.cleaned.Offsets[l.tp]
	l.dir.points.Unlock()
	promised := int64(0)
	if l.config.Load().Durability == Fsync {
		promised = l.hw.Load()
	}
	stop := recovery.Stop{
		Segments: segs, Clean: clean, Point: point, Promised: promised, Cleaned: cleaned,
		Interval: l.config.Load().IndexIntervalBytes, Epochs: &l.epochs,
		Logger: l.dir.logger.With(slog.String("log", l.tp.String())), Now: l.dir.now(), Sync: l.syncAside,
	}
	found, err := stop.Find()
	if err != nil {
		return false, err
	}
	if found.Short {
		if err := l.dir.admit(l, found.Offset); err != nil {
			return false, err
		}
	}
	for i := found.First; i < found.Keep && found.Unsure; i++ {
		if err := l.holdDirty(segs[i], i < len(segs)-1); err != nil {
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

// syncAside makes durable what was cut off and set aside.
func (l *Log) syncAside(file string) error {
	if err := l.syncDir(l.path, file); err != nil {
		return l.dir.fail("sync damaged batches set aside", err)
	}
	return nil
}

// dropBeyond takes a segment out of the log that lies beyond its end.
func (l *Log) dropBeyond(s *segment.Segment, end recovery.End) error {
	logger := l.dir.logger.With(slog.String("log", l.tp.String()), slog.Int64("segment", s.Base), slog.Int64("end", end.Offset))
	if !end.Aside || s.Size() == 0 {
		logger.Warn("segment beyond the end of the log dropped")
		return l.drop(s, l.config.Load().FileDeleteDelayMs)
	}
	suffix := layout.AsideSuffix(l.dir.now())
	logger.Error("segment beyond the end of the log set aside", slog.String("file", s.Prefix+segment.LogSuffix+suffix))
	l.newFiles = true
	defer s.Retire()
	return s.Rename(suffix)
}

// holdDirty keeps the file of a recovered segment open until a sync has covered it, with the indexes if it
// is sealed.
func (l *Log) holdDirty(s *segment.Segment, sealed bool) error {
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

// beginAt sets the start of the log. A log that ends before its start has lost what was in
// between, and begins anew there.
func (l *Log) beginAt(start int64) error {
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
		if _, known, err := claim.TopicID(l.dir.env.FS, l.path); err != nil || known {
			return err
		}
	}
	name := filepath.Join(l.path, layout.TopicFile)
	if err := env.WriteFile(l.dir.env.FS, name, layout.EncodeTopicID(l.id)); err != nil {
		return errors.Join(err, ignoreMissing(l.dir.env.FS.Remove(name))) // a full disk may have taken a part, which says nothing
	}
	l.unsynced = append(l.unsynced, name)
	l.newFiles = true
	return nil
}

// replay brings the replayer to the log's end, from a snapshot up to an offset on. The caller holds mu, or
// has the log for itself.
func (l *Log) replay(snapshots []int64, upTo int64) error {
	if l.replayer == nil {
		return nil
	}
	return l.replayTo(l.replayer, *l.segs.Load()).Run(snapshots, min(upTo, l.end.Load()), l.end.Load())
}

func (l *Log) replayTo(r Replayer, segs []*segment.Segment) *recovery.Replay {
	return &recovery.Replay{
		To: r, Segments: segs, Interval: l.config.Load().IndexIntervalBytes,
		FS: l.dir.env.FS, Dir: filepath.Dir(segs[0].Prefix), Logger: l.dir.logger,
	}
}

// ReplayUntil brings r, which is not the log's own replayer, to an offset of the log, or to the base of the batch that holds it,
// and returns which. It reads the headers of at most one segment, and holds up no append.
func (l *Log) ReplayUntil(r Replayer, offset int64) (reached int64, err error) {
	if err := cmp.Or(l.usable(), l.reach(offset+1)); err != nil {
		return 0, err
	}
	err = l.onSegments(func(segs []*segment.Segment) error {
		replay := l.replayTo(r, segs)
		entries, err := replay.FS.ReadDir(replay.Dir)
		if err == nil {
			reached, err = replay.Until(segment.Snapshots(entries), offset)
		}
		if offset < (*l.segs.Load())[0].Base || offset > l.end.Load() { // a snapshot may have gone with its segment meanwhile
			return ErrOffsetOutOfRange
		}
		return err
	})
	return reached, err
}
