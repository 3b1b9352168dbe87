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

// DeletedOffset is the offset below which records were deleted on purpose. It is the start of the log, unless the first segments
// are lost: other replicas must not delete those.
func (l *Log) DeletedOffset() int64 {
	if from, lost := l.lostFirst(); lost {
		return from
	}
	return l.start.Load()
}

// lostFirst returns where the log began, if its first segments are gone and it has not deleted them.
func (l *Log) lostFirst() (from int64, lost bool) {
	first := (*l.segs.Load())[0].Base
	from = l.noted.Load()
	return from, from >= 0 && from < first
}

// noteFirst says which segment is the first, before older ones are dropped. Without this note, segments that somebody has removed
// look like the work of retention. The caller holds mu, or has the log for itself.
//
// The note is the name of an empty file. Changes to a folder survive in their order, so it needs no sync; a line in a checkpoint
// would cost one for each deletion, and grow with the number of partitions.
func (l *Log) noteFirst(base int64) error {
	fsys, old := l.dir.env.FS, l.noted.Load()
	var err error
	switch {
	case old == base:
	case old < 0:
		err = env.WriteFile(fsys, l.noteOf(base), nil)
	default:
		err = fsys.Rename(l.noteOf(old), l.noteOf(base))
	}
	if err != nil { // the log can do without a note, and retention has to work on a full disk
		l.dir.logger.Warn("the first segment of a log is not noted: a start would not miss it", slog.String("file", l.noteOf(base)), slog.Any("err", err))
		return l.dropNote()
	}
	l.noted.Store(base)
	return nil
}

func (l *Log) dropNote() error {
	if old := l.noted.Load(); old >= 0 {
		if err := ignoreMissing(l.dir.env.FS.Remove(l.noteOf(old))); err != nil {
			return err
		}
	}
	l.noted.Store(-1)
	return nil
}

func (l *Log) noteOf(base int64) string { return filepath.Join(l.path, layout.FirstName(base)) }

// createFirst makes the segment with which a log begins anew, before all others are dropped. The log needs no note until it rolls.
func (l *Log) createFirst(base int64) (*segment.Segment, error) {
	s, err := l.createSegment(base)
	if err != nil {
		return nil, err
	}
	if err := l.dropNote(); err != nil {
		s.Retire()
		return nil, fmt.Errorf("note first segment: %w", err)
	}
	return s, nil
}

// passLost counts lost first segments as deleted, up to an offset. One beyond the end deletes nothing.
func (l *Log) passLost(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if from, lost := l.lostFirst(); !lost || offset <= from || offset > l.end.Load() {
		return nil
	}
	if err := l.noteFirst(min(offset, (*l.segs.Load())[0].Base)); err != nil {
		return l.dir.refuse("note first segment", err)
	}
	return nil
}

// checkFirst holds the segments that were found against the note of the first one, and adds what is missing to the gaps. A log of
// an earlier version gets its note here.
func (l *Log) checkFirst(entries []fs.DirEntry, bases []int64) error {
	for _, e := range entries { // a backup may have brought an older note: the last one counts
		if base, ok := layout.ParseFirst(e.Name()); ok {
			if err := l.dropNote(); err != nil {
				return err
			}
			l.noted.Store(base)
		}
	}
	known := slices.Concat(bases, l.gaps)
	switch noted := l.noted.Load(); {
	case len(bases) == 0:
		return l.dropNote()
	case noted < 0 && slices.Min(known) < bases[len(bases)-1]:
		return l.noteFirst(slices.Min(known))
	case noted >= 0 && noted < slices.Min(known):
		l.gaps = slices.Insert(l.gaps, 0, noted)
		l.dir.logger.Warn("the first segments of a log are missing: their records are gone, unless another replica has them",
			slog.String("missing", l.fileOf(noted, segment.LogSuffix)), slog.Int64("up_to", slices.Min(known)),
			slog.String("fix", "without such a replica, stop this node and put the files in their place from a backup; "+
				"to free space, lower retention.ms or retention.bytes"))
	}
	return nil
}
