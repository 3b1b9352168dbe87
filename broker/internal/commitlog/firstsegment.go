package commitlog

import (
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

// DeletedOffset returns the offset below which records were deleted on purpose. This is the log start offset, unless the
// first segments were lost: other replicas must not delete those.
func (l *Log) DeletedOffset() int64 {
	if from, lost := l.lostFirst(); lost {
		return from
	}
	return l.start.Load()
}

// lostFirst returns the original start of the log if its first segments are missing although it did not delete them.
func (l *Log) lostFirst() (from int64, lost bool) {
	first := (*l.segs.Load())[0].Base
	from = l.firstMarker.Load()
	return from, from >= 0 && from < first
}

// markFirst records which segment is the first, before older ones are dropped. Without this marker, segments that were
// removed by hand would look as if retention had deleted them. The caller holds mu, or has exclusive access to the log.
//
// The marker is the name of an empty file. Directory changes survive a crash in order, so it needs no sync. A checkpoint
// entry would cost a sync for each deletion, and the checkpoint would grow with the number of partitions.
func (l *Log) markFirst(base int64) error {
	fsys, old := l.dir.env.FS, l.firstMarker.Load()
	var err error
	switch {
	case old == base:
	case old < 0:
		err = env.WriteFile(fsys, l.firstMarkerPath(base), nil)
	default:
		err = fsys.Rename(l.firstMarkerPath(old), l.firstMarkerPath(base))
	}
	if err != nil { // the marker is optional, and retention has to work on a full disk
		l.dir.logger.Warn("cannot write the first-segment marker: the loss of the first segment would not be detected at startup",
			slog.String("file", l.firstMarkerPath(base)), slog.Any("err", err))
		return l.removeFirstMarker()
	}
	l.firstMarker.Store(base)
	return nil
}

func (l *Log) removeFirstMarker() error {
	if old := l.firstMarker.Load(); old >= 0 {
		if err := ignoreMissing(l.dir.env.FS.Remove(l.firstMarkerPath(old))); err != nil {
			return err
		}
	}
	l.firstMarker.Store(-1)
	return nil
}

func (l *Log) firstMarkerPath(base int64) string {
	return filepath.Join(l.path, layout.FirstName(base))
}

// createFirst creates the segment at which a log restarts, before all others are dropped. No marker is needed until it rolls.
func (l *Log) createFirst(base int64) (*segment.Segment, error) {
	s, err := l.createSegment(base)
	if err != nil {
		return nil, err
	}
	if err := l.removeFirstMarker(); err != nil {
		s.Retire()
		return nil, fmt.Errorf("mark first segment: %w", err)
	}
	return s, nil
}

// acceptLost treats lost first segments as deleted, up to offset. An offset beyond the log end has no effect.
func (l *Log) acceptLost(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if from, lost := l.lostFirst(); !lost || offset <= from || offset > l.end.Load() {
		return nil
	}
	if err := l.markFirst(min(offset, (*l.segs.Load())[0].Base)); err != nil {
		return l.dir.failUnlessFull("mark first segment", err)
	}
	return nil
}

// checkFirst compares the segments on disk with the first-segment marker, and records missing ones as a gap. It also
// creates the marker for a log that an earlier version wrote.
func (l *Log) checkFirst(entries []fs.DirEntry, bases []int64) error {
	for _, e := range entries { // a restored backup may have added an older marker; the last one wins
		if base, ok := layout.ParseFirst(e.Name()); ok {
			if err := l.removeFirstMarker(); err != nil {
				return err
			}
			l.firstMarker.Store(base)
		}
	}
	known := slices.Concat(bases, l.gaps)
	switch marker := l.firstMarker.Load(); {
	case len(bases) == 0:
		return l.removeFirstMarker()
	case marker < 0 && slices.Min(known) < bases[len(bases)-1]:
		return l.markFirst(slices.Min(known))
	case marker >= 0 && marker < slices.Min(known):
		l.gaps = slices.Insert(l.gaps, 0, marker)
		l.dir.logger.Warn("the first segments of a log are missing: their records are lost, unless another replica has them",
			slog.String("missing", l.fileOf(marker, segment.LogSuffix)), slog.Int64("up_to", slices.Min(known)),
			slog.String("fix", "without such a replica, stop this node and restore the files from a backup; "+
				"to free space, lower retention.ms or retention.bytes"))
	}
	return nil
}
