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

// Gap returns where the first segment began whose file is lost, while later ones are there. Every start tells so, until the log
// is cut there or AcceptGaps is called. Lost first segments are told until they count as deleted, see DeletedOffset. A damaged
// segment is a gap too.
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

// AcceptGaps takes the log for whole from now on: no replica is known to have more. After an error the next start tells of the
// gaps again.
func (l *Log) AcceptGaps() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forgetGaps(0)
}

// forgetGaps forgets the gaps from an offset on. The caller holds mu, or has the log for itself.
func (l *Log) forgetGaps(from int64) error {
	keep, _ := slices.BinarySearch(l.gaps, from)
	gone := l.gaps[keep:]
	l.gaps = l.gaps[:keep]
	for _, base := range gone {
		if err := l.removeNote(base); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) removeNote(gap int64) error {
	err := ignoreMissing(l.dir.env.FS.Remove(l.fileOf(gap, segment.GapSuffix)))
	if err == nil && gap == 0 {
		err = ignoreMissing(l.dir.env.FS.Remove(filepath.Join(l.path, layout.DivergedFile)))
	}
	if err != nil {
		return fmt.Errorf("remove the note of a gap: %w", err)
	}
	return nil
}

// findGaps notes the segments that have an index and no .log file. The index is renamed to be the note, so a power cut leaves
// one of the two. A deletion that was cut short leaves such an index too, but beside the .log file under its last name.
//
// The offsets of the other segments cannot tell instead: retention and compaction leave the same picture.
func (l *Log) findGaps(entries []fs.DirEntry, files contents) error {
	for _, e := range entries {
		base, suffix, ok := segment.ParseName(e.Name())
		_, there := files.sizes[base]
		switch {
		case !ok:
		case suffix == segment.GapSuffix && there: // the file is back
			if err := l.removeNote(base); err != nil {
				return err
			}
		case suffix == segment.GapSuffix:
			l.gaps = append(l.gaps, base)
		case suffix == segment.IndexSuffix && !there && !wasDeleted(entries, base):
			l.dir.logger.Warn("a segment has an index and no log file: its records are gone, unless another replica in sync has them",
				slog.String("missing", l.fileOf(base, segment.LogSuffix)),
				slog.String("fix", "without such a replica, stop this node and put the file in its place from a backup"))
			if err := l.dir.env.FS.Rename(l.fileOf(base, suffix), l.fileOf(base, segment.GapSuffix)); err != nil {
				return fmt.Errorf("note a gap: %w", err)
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
