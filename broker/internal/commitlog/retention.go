package commitlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
)

// SetStartOffset advances the log start offset, at most to the log end. The change is durable when the call returns nil.
// An offset below the current start has no effect.
func (l *Log) SetStartOffset(offset int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.acceptLost(offset); err != nil {
		return err
	}
	raised := l.RaiseStart(offset) // before the lock, so that one checkpoint write serves all waiting callers
	l.dir.checkpointMu.Lock()
	defer l.dir.checkpointMu.Unlock()
	if offset > l.end.Load() {
		return fmt.Errorf("%w: start %d, log ends at %d", ErrOffsetOutOfRange, offset, l.end.Load())
	}
	if !raised && offset <= l.durableStart() {
		return nil
	}
	if starts := l.dir.starts; starts.WriteFailed || starts.Offsets[l.tp] < offset {
		if err := l.dir.writeStarts(); err != nil {
			return err
		}
	}
	return l.retain(retentionScope{})
}

// durableStart returns the start offset that the segment names alone would give after a power failure now.
func (l *Log) durableStart() int64 { return min(l.firstBase.Load(), (*l.segs.Load())[0].Base) }

// RaiseStart advances the log start offset, but not beyond the log end, and reports whether it did. It writes nothing.
func (l *Log) RaiseStart(to int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if to <= l.start.Load() || to > l.end.Load() {
		return false
	}
	l.start.Store(to)
	l.epochs.TruncateStart(to)
	l.txns.TruncateStart(to)
	return true
}

// retentionScope says how far retention.ms and retention.bytes apply. With the zero value, only up to the log start offset.
type retentionScope struct {
	leads   bool  // beyond the log start offset
	history int64 // bytes that do not count for retention.bytes
}

// applyRetention deletes what the limits of the log's configuration allow.
//
// Only the leader decides that, and followers take its log start offset. A follower with a wrong clock or a stale configuration
// would otherwise stay in the ISR without the records, and make the others delete them when it leads. So would a leader that is cut
// off and misses a longer retention. It waits for its lease, except on a full disk, which may be why the cluster has no controller.
//
// The size limit of a compacted log does not apply to the history that the cleaner is about to remove. That may be many times the
// limit, and the oldest segments have the only records of some keys. On a disk that stays full the cleaner cannot write, so there it does.
func (l *Log) applyRetention() error {
	guard := l.guard.Load()
	scope := retentionScope{leads: guard == nil || (*guard).Leading() && ((*guard).HasLease() || l.dir.Full())}
	canCompact := !l.dir.options.Cleaner.Disabled && l.dir.fullChecks.Load() < maxFullChecks
	if c := l.config.Load(); scope.leads && c.Delete && c.RetentionBytes >= 0 && canCompact {
		if p, err := l.plan(); err == nil && p.Due { // the cleaner reports the error
			scope.history = p.Dirty
		}
	}
	return l.retain(scope)
}

// DiskFull reports whether the disk of the log is full.
func (l *Log) DiskFull() bool { return l.dir.Full() }

// DiskNearlyFull reports whether less than a tenth of that disk is free.
func (l *Log) DiskNearlyFull() bool {
	total, free, err := l.dir.Space()
	return l.dir.Full() || err == nil && free < total/10
}

// RequestRetention makes Dir.Run apply retention within a second. A leader calls it for a follower whose disk is full.
func (l *Log) RequestRetention() { l.dir.retentionWanted.Store(true) }

// retain deletes the oldest segments: those before the log start offset, and those that exceed the time or size retention,
// as long as they are below the high watermark.
func (l *Log) retain(scope retentionScope) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	n, err := l.expired(scope)
	if err != nil || n == 0 {
		return err
	}
	segs, uploaded := *l.segs.Load(), l.deletable(n)
	if n == len(segs) && uploaded >= n-1 { // only a closed segment is uploaded
		if err := l.roll(l.end.Load()); err != nil {
			err = l.dir.failUnlessFull("roll", err)
			if n--; n == 0 || !errors.Is(err, ErrNoSpace) {
				return err
			}
		}
		segs = *l.segs.Load() // on a full disk the active segment stays, and deleting the others frees space
	}
	if n = min(n, uploaded); n == 0 {
		return nil
	}
	rest := slices.Clone(segs[n:])
	if err := l.markFirst(rest[0].Base); err != nil {
		return l.dir.failUnlessFull("mark first segment", err)
	}
	l.start.Store(max(l.start.Load(), rest[0].Base))
	l.epochs.TruncateStart(l.start.Load())
	l.txns.TruncateStart(l.start.Load())
	l.segs.Store(&rest)
	for i, s := range segs[:n] {
		if err := l.drop(s, l.config.Load().FileDeleteDelayMs); err != nil {
			left := slices.Concat(segs[i:n], rest) // keep them for a retry; a restart would treat their files as live
			l.segs.Store(&left)
			return l.dir.failUnlessFull("delete segment", err)
		}
	}
	l.dir.schedule(l)
	l.dir.logger.Info("segments deleted", slog.String("log", l.tp.String()),
		slog.Int("count", n), slog.Int64("start", l.start.Load()))
	return nil
}

// deletable counts the oldest segments whose records need no upload, if n have expired. The caller holds mu.
func (l *Log) deletable(n int) int {
	segs, guard := *l.segs.Load(), l.guard.Load()
	if guard == nil {
		return len(segs)
	}
	wanted := l.end.Load()
	if n < len(segs) {
		wanted = segs[n].Base
	}
	floor := max((*guard).RetainFrom(wanted), l.start.Load())
	if floor >= l.end.Load() {
		return len(segs)
	}
	return sort.Search(len(segs)-1, func(i int) bool { return segs[i+1].Base > floor })
}

// expired counts the oldest segments that can be deleted. The caller holds mu.
func (l *Log) expired(scope retentionScope) (n int, err error) {
	c := l.config.Load()
	segs := *l.segs.Load()
	sized := c.Delete && c.RetentionBytes >= 0
	excess := l.Size() - scope.history - c.RetentionBytes
	limit := l.hw.Load()
	if !scope.leads {
		limit = min(limit, l.start.Load())
	}
	for i, s := range segs {
		last := i == len(segs)-1
		end := l.end.Load()
		if !last {
			end = segs[i+1].Base
		}
		size := s.Size()
		if end > limit || last && size == 0 {
			break
		}
		old, err := l.exceedsRetentionMs(s, c)
		if err != nil {
			return n, err
		}
		tooMuch := sized && excess-size >= l.copiedSurplus(segs[i:], c)
		if !old && !tooMuch && (last || end > l.start.Load()) {
			break
		}
		excess -= size
		n++
	}
	return l.spareCopied(segs, n, c)
}

// copiedSurplus returns the bytes after the first of some segments that the source of a promoted or restored log may not have had.
//
// They must not make retention.bytes delete a copied record. Records that are set aside are among them. So is all of a compacted
// copy: it may have values and tombstones that the source had removed, and that the cleaner has to keep for a while. Its copied records
// thus go once its own exceed the limit. This also applies on a full disk: that stops producers, which an operator can undo.
func (l *Log) copiedSurplus(segs []*segment.Segment, c *Config) (bytes int64) {
	switch {
	case c.Tiered:
		return 0
	case !c.Compact:
		return c.Origin.SetAsideBytes(l.tp.Partition, segs[0].Base)
	}
	for i, end := 1, c.Origin.CopiedEnd(l.tp.Partition); i < len(segs) && segs[i].Base < end; i++ {
		bytes += segs[i].Size()
	}
	return bytes
}

// spareCopied returns how many of the n oldest segments, which have expired, can be deleted from a log that was promoted or restored.
//
// The invariant: a copied record is not deleted before its source would have deleted it. The source keeps a record until its whole
// segment has expired, and that segment ends elsewhere than the copy's, but at most segment.bytes after the record. So a copied segment
// goes only when that many expired bytes follow it, or nothing else does. Suspending retention for a whole period after a promotion
// would be simpler, but could double the size of a cluster. A full disk comes first, since these records are beyond the limits.
func (l *Log) spareCopied(segs []*segment.Segment, n int, c *Config) (int, error) {
	arrived := c.Origin.Arrived()
	if arrived == 0 || c.Tiered || n == len(segs) || n == len(segs)-1 && segs[n].Size() == 0 || l.dir.Full() || l.isOlderThanRetention(arrived, c) {
		return n, nil
	}
	for spared := int64(0); n > 0 && spared < c.SegmentBytes && segs[n].Base > l.start.Load(); n-- {
		if newest, err := l.newest(segs[n-1]); err != nil || newest >= arrived {
			return n, err
		}
		spared += segs[n-1].Size()
	}
	return n, nil
}

func (l *Log) isOlderThanRetention(ms int64, c *Config) bool {
	now, _ := clocks.Earliest(l.dir.env.Clock)
	return c.RetentionMs >= 0 && now-ms > c.RetentionMs
}

// exceedsRetentionMs reports whether the newest record of a segment is older than retention.ms.
func (l *Log) exceedsRetentionMs(s *segment.Segment, c *Config) (bool, error) {
	if _, known := clocks.Earliest(l.dir.env.Clock); !c.Delete || c.RetentionMs < 0 || !known {
		return false, nil
	}
	newest, err := l.newest(s)
	if c.Tiered && newest > l.dir.now() { // one record from the future must not keep all later segments on disk
		newest, err = l.modified(s)
	}
	if !c.Tiered { // the local retention of a tiered log loses no records
		newest = c.Origin.RetainedSince(newest)
	}
	return err == nil && l.isOlderThanRetention(newest, c), err
}

// newest returns the largest timestamp of a segment. If its records have none, it returns the file's modification time.
func (l *Log) newest(s *segment.Segment) (int64, error) {
	if err := s.EnsureIndexes(l.config.Load().IndexIntervalBytes); err != nil {
		return 0, err
	}
	if newest, _ := s.Largest(); newest != record.NoTimestamp {
		return newest, nil
	}
	return l.modified(s)
}

func (l *Log) modified(s *segment.Segment) (int64, error) {
	info, err := l.dir.env.FS.Stat(s.Log.Name())
	if err != nil {
		return 0, fmt.Errorf("age of segment: %w", err)
	}
	return info.ModTime().UnixMilli(), nil
}
