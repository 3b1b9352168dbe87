package commitlog

import (
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/compaction"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
)

// replaceBy finishes a rewritten segment and puts it in the place of the old ones, whose aborted
// transactions are those given, unless the log was cut since it had been so often. It returns the segment that stands there now.
// Tombstones or markers below the offset purged go with the old segments.
func (l *Log) replaceBy(o *segment.Rewrite, old []*segment.Segment, aborted []AbortedTxn, cuts, purged int64) (*segment.Segment, error) {
	if o.Same() {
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
	s := l.adopt(o.Segment)
	err = errStale
	(*l.keeper.Load()).Purge(purged, func() { err = l.swap(o, old, s, aborted, cuts, purged) })
	return s, err
}

// cutSince tells whether the log was cut since it had been so often.
func (l *Log) cutSince(cuts int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cuts != cuts
}

// syncDir makes files durable, and the entries of their directory. Where a deletion has moved the
// directory away there is nothing to sync.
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

// swap puts s, which is o, in the place of old segments. One that was cut may have been filled up to where it ended before.
func (l *Log) swap(o *segment.Rewrite, old []*segment.Segment, s *segment.Segment, aborted []AbortedTxn, cuts, purged int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	segs := *l.segs.Load()
	at := slices.Index(segs, old[0])
	if l.cuts != cuts || at < 0 || at+len(old) >= len(segs) || !slices.Equal(segs[at:at+len(old)], old) || segs[at+len(old)].Base != s.Next() {
		return errStale
	}
	if err := l.purged.Raise(l.dir.env.FS, l.path, purged); err != nil {
		return l.dir.refuse("compact", err)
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

// settleSwaps ends the compactions that the last process was at, and returns the entries that the
// log's directory has then.
func (l *Log) settleSwaps(entries []fs.DirEntry) ([]fs.DirEntry, error) {
	changed, err := segment.Settle(l.dir.files, l.path, entries)
	if segment.IsDamage(err) {
		return nil, &FileError{
			Path: l.path, Reason: "holds a compacted segment that is damaged: " + err.Error(), Err: ErrCorrupt,
			Fix: "move the .swap files of that number away: the segments that they were to replace may still be there",
		}
	}
	if err != nil || !changed {
		return entries, err
	}
	l.dir.logger.Info("interrupted compaction settled", slog.String("log", l.tp.String()))
	if err := l.dir.env.FS.SyncDir(l.path); err != nil {
		return nil, fmt.Errorf("sync directory: %w", err)
	}
	return l.dir.env.FS.ReadDir(l.path)
}

// CleanerStats are figures of a directory's compactions.
type CleanerStats = compaction.Stats

// CleanerStats returns the present figures.
func (d *Dir) CleanerStats() CleanerStats {
	s := d.cleaning.Stats()
	for _, l := range d.openLogs() {
		if l.uncleanable.Load() {
			s.Uncleanable++
			s.UncleanableBytes += l.Size()
		}
	}
	return s
}
