package commitlog

import (
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// Gap returns the base offset of the first segment whose file is lost while later segments exist. The gap is reported after
// every restart, until the log is truncated there or AcceptGaps is called. Lost first segments are reported until they count
// as deleted; see DeletedOffset. A damaged segment is also a gap.
func (l *Log) Gap() (offset int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.firstGap()
}

// firstGap is Gap for a caller that holds mu.
func (l *Log) firstGap() (offset int64, ok bool) {
	if offset, ok = l.Damaged(); len(l.gaps) == 0 || ok && offset < l.gaps[0] {
		return offset, ok
	}
	return l.gaps[0], true
}

// AcceptGaps treats the log as complete from now on. Call it when no replica is known to have more. After an error, the gaps
// are reported again on the next startup.
func (l *Log) AcceptGaps() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clearGaps(0)
}

// clearGaps removes the gaps from an offset on. The caller holds mu, or has exclusive access to the log.
func (l *Log) clearGaps(from int64) error {
	keep, _ := slices.BinarySearch(l.gaps, from)
	gone := l.gaps[keep:]
	l.gaps = l.gaps[:keep]
	for _, base := range gone {
		if err := l.removeGapMarker(base); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) removeGapMarker(gap int64) error {
	err := ignoreMissing(l.dir.env.FS.Remove(l.fileOf(gap, segment.GapSuffix)))
	if err == nil && gap == 0 {
		err = ignoreMissing(l.dir.env.FS.Remove(filepath.Join(l.path, layout.DivergedFile)))
	}
	if err != nil {
		return fmt.Errorf("remove gap marker: %w", err)
	}
	return nil
}

// findGaps records the segments that have an index but no .log file. The index is renamed to become the gap marker, so a
// power failure leaves one of the two. An interrupted deletion also leaves such an index, but next to a .log.deleted file.
//
// Gaps cannot be inferred from the offsets of the other segments, because retention and compaction leave the same pattern.
func (l *Log) findGaps(entries []fs.DirEntry, files contents) error {
	for _, e := range entries {
		base, suffix, ok := segment.ParseName(e.Name())
		_, exists := files.sizes[base]
		switch {
		case !ok:
		case suffix == segment.GapSuffix && exists: // the file was restored
			if err := l.removeGapMarker(base); err != nil {
				return err
			}
		case suffix == segment.GapSuffix:
			l.gaps = append(l.gaps, base)
		case suffix == segment.IndexSuffix && !exists && !wasDeleted(entries, base):
			l.dir.logger.Warn("a segment has an index and no log file: its records are lost, unless another replica in the ISR has them",
				slog.String("missing", l.fileOf(base, segment.LogSuffix)),
				slog.String("fix", "without such a replica, stop this node and restore the file from a backup"))
			if err := l.dir.env.FS.Rename(l.fileOf(base, suffix), l.fileOf(base, segment.GapSuffix)); err != nil {
				return fmt.Errorf("create gap marker: %w", err)
			}
			l.gaps = append(l.gaps, base)
		}
	}
	slices.Sort(l.gaps)
	return nil
}

func wasDeleted(entries []fs.DirEntry, base int64) bool {
	name := segment.Name(base, segment.LogSuffix+segment.DeletedSuffix)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
}

func (l *Log) fileOf(base int64, suffix string) string {
	return filepath.Join(l.path, segment.Name(base, suffix))
}
