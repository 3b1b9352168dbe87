package commitlog

import (
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// replaceSegments finishes a rewritten segment, swaps it in for the old ones, and returns the segment that the log then has. aborted
// lists its aborted transactions. The swap removes tombstones or markers below the offset purged. It fails with errStale if
// the log's truncation count has changed.
func (l *Log) replaceSegments(
	o *segment.Rewrite, old []*segment.Segment, aborted []AbortedTxn, truncations, purged int64,
) (*segment.Segment, error) {
	if o.Unchanged() {
		return old[0], o.Discard()
	}
	var index []byte
	for _, t := range aborted {
		index = layout.AppendTxn(index, t)
	}
	if err := o.Finish(old[len(old)-1].Next(), index); err != nil {
		return nil, err
	}
	err := l.syncDir(o.Dir(), o.Files()...)
	if err != nil {
		return nil, l.dir.fail("sync compacted segment", err)
	}
	s := l.initAge(o.Segment)
	err = errStale
	(*l.guard.Load()).Purge(purged, func() { err = l.swap(o, old, s, aborted, truncations, purged) })
	return s, err
}

// truncatedSince reports whether the log's truncation count differs from the given one.
func (l *Log) truncatedSince(truncations int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncations != truncations
}

// syncDir syncs files and their directory. If a deletion has renamed the directory, there is nothing to sync.
func (l *Log) syncDir(dir string, files ...string) error {
	if l.dir.faults.SkipSync {
		return nil
	}
	for _, name := range files {
		if err := l.dir.syncFile(name); err != nil {
			return err
		}
	}
	return ignoreMissing(l.dir.env.FS.SyncDir(dir))
}

// swap replaces the old segments with s, the segment of o. It checks the truncation count, because a truncated segment may
// have been refilled up to its former end.
func (l *Log) swap(o *segment.Rewrite, old []*segment.Segment, s *segment.Segment, aborted []AbortedTxn, truncations, purged int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	segs := *l.segs.Load()
	at := slices.Index(segs, old[0])
	if l.truncations != truncations || at < 0 || at+len(old) >= len(segs) ||
		!slices.Equal(segs[at:at+len(old)], old) || segs[at+len(old)].Base != s.Next() {
		return errStale
	}
	if err := l.purged.Raise(l.dir.env.FS, l.path, purged); err != nil {
		return l.dir.failUnlessFull("compact", err)
	}
	l.newFiles = true
	trash, err := o.Swap(old, func() error { return l.syncDir(l.path) })
	if err != nil {
		return l.dir.fail("swap compacted segment", err)
	}
	next := slices.Concat(segs[:at], []*segment.Segment{s}, segs[at+len(old):])
	l.segs.Store(&next)
	for _, f := range old {
		f.Retire()
	}
	l.dir.trash.Add(l.config.Load().FileDeleteDelayMs, trash...)
	l.txns.Replace(s.Base, s.Next(), aborted)
	l.dir.schedule(l)
	return nil
}

// recoverSwaps resolves the compactions that the previous process left unfinished, and returns the updated directory entries.
func (l *Log) recoverSwaps(entries []fs.DirEntry) ([]fs.DirEntry, error) {
	changed, err := segment.RecoverSwaps(l.dir.files, l.path, entries)
	if segment.IsDamage(err) {
		return nil, &FileError{
			Path: l.path, Reason: "holds a compacted segment that is damaged: " + err.Error(), Err: ErrCorrupt,
			Fix: "move the .swap files with that base offset elsewhere: the segments that they were to replace may still be there",
		}
	}
	if err != nil || !changed {
		return entries, err
	}
	l.dir.logger.Info("recovered from an interrupted compaction", slog.String("log", l.tp.String()))
	if err := l.dir.env.FS.SyncDir(l.path); err != nil {
		return nil, fmt.Errorf("sync directory: %w", err)
	}
	return l.dir.env.FS.ReadDir(l.path)
}

// CleanerStats returns the current statistics.
func (d *Dir) CleanerStats() CleanerStats {
	s := d.cleanerStats.Stats()
	for _, l := range d.openLogs() {
		if l.uncleanable.Load() {
			s.Uncleanable++
			s.UncleanableBytes += l.Size()
		}
	}
	return s
}
