package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/weirstream/weir/broker/internal/commitlog/aborted"
	"github.com/weirstream/weir/broker/internal/commitlog/epochs"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/purged"
	"github.com/weirstream/weir/broker/internal/commitlog/scrub"
	"github.com/weirstream/weir/broker/internal/commitlog/search"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Log is one partition on disk. All methods are safe for concurrent use; appends are ordered by
// one mutex, reads take none that an append holds while it writes.
type Log struct {
	// What a read looks at lies together.
	dir      *Dir
	segs     atomic.Pointer[[]*segment.Segment] // by base offset; the last takes appends
	start    atomic.Int64
	end      atomic.Int64
	heldFrom atomic.Int64 // the first offset that is held, or MaxInt64
	mark     atomic.Pointer[search.Mark]
	config   atomic.Pointer[Config]
	closed   atomic.Bool
	scrub    scrub.Log

	tp       layout.TP
	id       [16]byte
	path     string // guarded by mu; changes when the log is deleted
	replayer Replayer
	synced   atomic.Int64
	point    atomic.Int64 // recovery point
	hw       atomic.Int64
	keeper   atomic.Pointer[Keeper]
	// uncleanable is set when the log's files cannot be read by a compaction.
	uncleanable atomic.Bool
	cuts        int64 // how often the log was cut; a change needs Dir.points and mu
	// firstBase is the base of the first segment as the last sync has left it.
	firstBase atomic.Int64
	noted     atomic.Int64 // see noteFirst; -1 without a note
	purged    purged.Mark
	epochs    epochs.History

	mu       sync.Mutex
	dirty    []*segment.Segment // with unsynced bytes, oldest first
	unsynced []string           // small files that the next sync covers too
	syncing  bool               // a round is at work on small files
	inRound  bool               // a round is at work
	held     segment.Held       // see AppendForSync
	half     bool               // a cut has begun and not ended
	newFiles bool               // the log's directory has entries that are not synced
	newDir   bool               // the log's own entry is not synced
	timer    env.Timer          // of flush.ms
	onSync   func(synced int64, err error)
	txns     aborted.Index
	doomed   bool    // it is about to be deleted, and stays out of the checkpoints; guarded by Dir.points
	missing  bool    // its files were gone when it was opened
	lost     int64   // the end of what was durable once and is gone, 0 for nothing
	gaps     []int64 // the first offsets of segments whose files are lost, in order
	marked   bool    // there is a marker that AppendAborted was not told of yet
	unsure   bool    // it was recovered, and is to be synced before it is open
	rested   int64   // the end at which a clean stop has left its snapshot and indexes, or -1

	queued bool // guarded by Dir.queueMu
}

// StartOffset is the first offset of the log.
func (l *Log) StartOffset() int64 { return l.start.Load() }

// EndOffset is the offset that the next record gets.
func (l *Log) EndOffset() int64 { return l.end.Load() }

// SyncedOffset is the offset below which everything is durable.
func (l *Log) SyncedOffset() int64 { return l.synced.Load() }

// RecoveryPoint is the offset from which a recovery would have to read.
func (l *Log) RecoveryPoint() int64 { return l.point.Load() }

// Size is the length of all segments in bytes.
func (l *Log) Size() int64 {
	var size int64
	for _, s := range *l.segs.Load() {
		size += s.Size()
	}
	return size
}

// OnSync has f called after each sync of this log, with SyncedOffset, and once with an error that
// wraps ErrOffline when the directory fails. f is called under no lock, from any goroutine. It is
// to be set once, before the first append.
func (l *Log) OnSync(f func(synced int64, err error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onSync = f
}

// SetConfig puts a configuration in force for what happens from now on.
func (l *Log) SetConfig(c Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.config.Store(c.withDefaults())
	_ = l.writeHeld() // a failure is told to every log
	if c.Durability == Fsync && l.synced.Load() < l.end.Load() {
		l.dir.schedule(l)
	}
}

// WithReplayer calls f, which may change the replayer, at a time when the log does not use it.
func (l *Log) WithReplayer(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// SetHighWatermark says up to where the log is committed: nothing from there on is retained
// away, and the checkpoint of high watermarks tells the offset to the next start.
func (l *Log) SetHighWatermark(offset int64) { l.hw.Store(offset) }

// CheckpointedHighWatermark is the high watermark last set, or found on disk when the log was
// opened; 0 without either. It may lie outside the log.
func (l *Log) CheckpointedHighWatermark() int64 { return l.hw.Load() }

// LatestEpoch is the newest leader epoch known.
func (l *Log) LatestEpoch() (int32, bool) { return l.epochs.Latest() }

// EpochEnd returns the largest known epoch that is not above the given one, and the offset at
// which it ends (KIP-101, KIP-279); -1 and -1 when the epoch is newer than any known. For an
// epoch older than any known it returns that epoch, and where the oldest begins.
func (l *Log) EpochEnd(epoch int32) (foundEpoch int32, end int64) {
	return l.epochs.End(epoch, l.EndOffset())
}

// Tail returns the leader epoch of the last record, -1 without one, and the ends of the log and of what is durable, as they
// were at one time. A later epoch may have begun behind the last record. A log with a gap counts up to there, in no epoch.
func (l *Log) Tail() (epoch int32, end, synced int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if gap, ok := l.firstGap(); ok {
		return -1, gap, min(gap, l.synced.Load())
	}
	end = l.end.Load()
	return l.epochs.Of(end), end, l.synced.Load()
}

// AssignEpoch notes that the leader of an epoch begins at the end of the log.
func (l *Log) AssignEpoch(epoch int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochs.Assign(epoch, l.EndOffset(), false)
}

// Missing tells whether the log has begun anew because its files were gone.
func (l *Log) Missing() bool { return l.missing }

// Short tells whether the log lacks records that were durable once: they are damaged, or gone. The next start says
// so too if this one ends before Dir.SetBrokerEpoch.
func (l *Log) Short() bool {
	_, gap := l.Gap()
	return gap || l.lost > 0
}

// usable returns why the log cannot be used.
func (l *Log) usable() error {
	if l.closed.Load() {
		return ErrClosed
	}
	return l.dir.Err()
}

// Room returns nil, or an error that wraps ErrNoSpace while the disk is full and a batch has to wait: one of a
// producer from the beginning, one of the broker's own when such have had their part of the reserve.
func (l *Log) Room(own bool) error {
	if disk := l.dir.disk; own && disk.Spent() || !own && disk.Full() {
		return errWait
	}
	return l.dir.WritesRefused()
}

var errWait = fmt.Errorf("%w: %w", ErrNoSpace, syscall.ENOSPC)

func (l *Log) active() *segment.Segment {
	segs := *l.segs.Load()
	return segs[len(segs)-1]
}

// Append stamps the batches, whole v2 batches that were checked, with the log's next offsets and
// the epoch, in segment.Place, and writes them with one call. It returns the first and last offset. When
// it returns nil the bytes can be read and, in mode Fsync, their sync is scheduled. The buffer is
// the caller's again. The error ErrNoSpace means that nothing was appended; after ErrOffline that
// is not known.
func (l *Log) Append(batches []byte, epoch int32) (first, last int64, err error) {
	return l.append(batches, epoch, false)
}

// append is Append, and AppendForSync where the batches may be held.
func (l *Log) append(batches []byte, epoch int32, mayHold bool) (first, last int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return -1, -1, err
	}
	next := l.end.Load()
	first = next
	for rest := batches; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Split(rest); err != nil {
			return -1, -1, err
		}
		b.SetBaseOffset(next)
		b.SetLeaderEpoch(epoch)
		next = b.NextOffset()
	}
	if next == first {
		return -1, -1, fmt.Errorf("%w: nothing to append", record.ErrInvalid)
	}
	if most := min(l.config.Load().SegmentBytes, segment.MaxBatch); int64(len(batches)) > most {
		return -1, -1, fmt.Errorf("%w: %d of %d bytes", ErrTooLarge, len(batches), most)
	}
	return first, next - 1, l.write(batches, next, mayHold)
}

// copied is how many bytes of a leader's batches are written with one call, but for a larger batch.
const copied = 256 << 10

// AppendAsFollower appends batches as a leader has stamped them. Their offsets ascend from the log's end on. They may leave
// out some, whose records a compaction has removed. As with AppendForSync the bytes may stay in memory until a sync begins.
//
// No batch is too large for a segment: the leader has taken it, perhaps under another configuration. After an error the
// batches before the one that failed are in the log.
func (l *Log) AppendAsFollower(batches []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	most := int(min(copied, l.config.Load().SegmentBytes))
	for len(batches) > 0 {
		n, next := 0, l.end.Load()
		for n < len(batches) {
			b, _, err := record.Split(batches[n:])
			if err != nil {
				return err
			}
			if b.BaseOffset() < next || b.LastOffsetDelta() < 0 {
				return fmt.Errorf("%w: batch at %d, log ends at %d", ErrOffsetOutOfRange, b.BaseOffset(), next)
			}
			if n > 0 && n+len(b) > most {
				break
			}
			n, next = n+len(b), b.NextOffset()
		}
		if err := l.write(batches[:n], next, true); err != nil {
			return err
		}
		batches = batches[n:]
	}
	return nil
}

// write appends stamped batches that end before the offset next. The caller holds mu.
func (l *Log) write(batches []byte, next int64, mayHold bool) error {
	c := l.config.Load()
	if !mayHold || !l.hold(c, batches, next) {
		if err := l.writeThrough(c, batches, next); err != nil {
			return err
		}
	}
	for rest := batches; len(rest) > 0; {
		var b record.Batch
		b, rest, _ = record.Split(rest) // was split before
		l.epochs.Assign(b.LeaderEpoch(), b.BaseOffset(), true)
		if l.replayer != nil {
			l.replayer.Replay(b)
			l.marked = l.marked || b.IsControl()
		}
	}
	l.end.Store(next)
	l.dir.disk.Took(len(batches))
	l.scheduleSync(c)
	return nil
}

// writeThrough writes batches behind what is held, to a new segment where the old one is full.
func (l *Log) writeThrough(c *Config, batches []byte, next int64) error {
	if err := l.writeHeld(); err != nil {
		return err
	}
	if s := l.active(); l.mustRoll(s, s.Size(), c, batches, next) {
		base := l.end.Load()
		if next-1-base > math.MaxInt32 {
			base = record.Batch(batches).BaseOffset()
		}
		if err := l.roll(base); err != nil {
			return l.dir.refuse("roll", err)
		}
	}
	s := l.active()
	h, err := l.open(s)
	if err != nil {
		return l.dir.refuse("open segment", err)
	}
	s.Reserve(h, s.Size()+int64(len(batches)), c.SegmentBytes, c.Preallocate)
	if err := s.Append(h, batches, next, c.IndexIntervalBytes); err != nil {
		_ = s.Trim() // else the file is cut when it is sealed or closed
		return l.dir.refuse("append", err)
	}
	return l.writeIndex(s)
}

// writeIndex writes entries that are only in memory, once they are many.
func (l *Log) writeIndex(s *segment.Segment) error {
	if !s.Unwritten() {
		return nil
	}
	return l.dir.note("write index", s.FlushIndexes())
}

// open opens the active segment for writing and keeps it open until a sync has covered it.
func (l *Log) open(s *segment.Segment) (env.File, error) {
	h, err := s.Log.Acquire(true)
	if err != nil {
		return nil, err
	}
	if s.Dirty {
		s.Log.Release()
		return h, nil
	}
	s.Dirty = true
	l.dirty = append(l.dirty, s)
	if s.Size() == 0 {
		s.CreateIndexes()
		l.newFiles = true
	}
	return h, nil
}

// scheduleSync sees to the durability of what was just appended. The caller holds mu.
func (l *Log) scheduleSync(c *Config) {
	if c.Durability == Fsync {
		l.dir.schedule(l)
		return
	}
	if c.FlushMessages > 0 && l.end.Load()-l.synced.Load() >= c.FlushMessages {
		l.dir.schedule(l)
	}
	if c.FlushMs > 0 && c.FlushMs < math.MaxInt32 && l.timer == nil {
		l.timer = l.dir.env.Clock.AfterFunc(millis(c.FlushMs), func() {
			l.mu.Lock()
			l.timer = nil
			l.mu.Unlock()
			l.dir.schedule(l)
		})
	}
}

// mustRoll tells whether the batches, behind size bytes of the segment, have to go to a new one. The
// caller holds mu.
func (l *Log) mustRoll(s *segment.Segment, size int64, c *Config, batches []byte, next int64) bool {
	if next-1-s.Base > math.MaxInt32 {
		return true
	}
	if size == 0 {
		return false
	}
	newest := record.NoTimestamp
	for rest := batches; len(rest) > 0; {
		var b record.Batch
		b, rest, _ = record.Split(rest) // was split before
		newest = max(newest, b.MaxTimestamp())
	}
	age := l.dir.now() - s.Created
	if s.FirstTime() >= 0 && newest >= 0 {
		age = newest - s.FirstTime()
	}
	return size+int64(len(batches)) > min(c.SegmentBytes, math.MaxInt32) ||
		age > c.rollMs()-s.Jitter ||
		s.Full(c.SegmentIndexBytes)
}

// roll seals the active segment and begins a new one at an offset not before the log's end. What
// can fail for want of space comes first: the new file must not exist unless the segment does,
// because its name ends the one before it. The caller holds mu.
func (l *Log) roll(base int64) error {
	if err := l.writeHeld(); err != nil {
		return err
	}
	old := l.active()
	if old.Size() == 0 && old.Base == base {
		return nil
	}
	if err := l.seal(old); err != nil {
		return err
	}
	if err := l.writeSnapshot(); err != nil {
		return err
	}
	s, err := l.createSegment(base)
	if err != nil {
		return err
	}
	segs := append(slices.Clone(*l.segs.Load()), s)
	if old.Size() == 0 {
		segs = slices.Delete(segs, len(segs)-2, len(segs)-1)
	}
	if l.noted.Load() < 0 || len(segs) == 1 {
		if err := l.noteFirst(segs[0].Base); err != nil {
			return err
		}
	}
	if old.Size() == 0 {
		if err := l.drop(old, 0); err != nil {
			return err
		}
	}
	old.SetNext(base)
	l.segs.Store(&segs)
	l.dir.schedule(l)
	return nil
}

// seal writes the index of a segment that takes no more appends and frees the space that it did
// not need; the next sync covers it.
func (l *Log) seal(s *segment.Segment) error {
	if s.Size() == 0 {
		return nil
	}
	if err := s.Seal(); err != nil {
		return err
	}
	l.unsynced = append(l.unsynced, s.Prefix+segment.IndexSuffix, s.Prefix+segment.TimeSuffix)
	return nil
}

func (l *Log) newSegment(base int64) *segment.Segment {
	return l.adopt(segment.New(l.dir.files, l.path, base))
}

// adopt begins to count the age of a segment.
func (l *Log) adopt(s *segment.Segment) *segment.Segment {
	s.Created, s.Jitter = l.dir.now(), l.dir.random(l.config.Load().SegmentJitterMs)
	return s
}

// createSegment makes the file of a segment, so that the log's end is on disk even while it is
// empty.
func (l *Log) createSegment(base int64) (*segment.Segment, error) {
	s := l.newSegment(base)
	// A segment of this name that was set aside has left its aborted transactions, and new ones would be appended to them.
	if err := ignoreMissing(l.dir.env.FS.Remove(s.Prefix + segment.TxnSuffix)); err != nil {
		return nil, fmt.Errorf("remove transaction index: %w", err)
	}
	h, err := s.Log.Acquire(true)
	if err != nil {
		return nil, err
	}
	defer s.Log.Release()
	if err := h.Truncate(0); err != nil {
		return nil, fmt.Errorf("empty segment: %w", err)
	}
	l.newFiles = true
	return s, nil
}

// writeSnapshot saves the replayer's state at the log's end; the next sync covers the file. The
// caller holds mu.
func (l *Log) writeSnapshot() error {
	if l.replayer == nil {
		return nil
	}
	name := l.fileOf(l.end.Load(), segment.SnapshotSuffix)
	if err := env.WriteFile(l.dir.env.FS, name, l.replayer.Snapshot()); err != nil {
		return err
	}
	l.unsynced = append(l.unsynced, name)
	l.newFiles = true
	return nil
}

// drop takes a segment that is no longer listed off the disk: at once under another name, and
// for good after delay. The caller holds mu.
func (l *Log) drop(s *segment.Segment, delay int64) error {
	return l.dropWith(s, delay, segment.TxnSuffix, segment.SnapshotSuffix)
}

// dropWith is drop for the segment's own files and those with the given suffixes.
func (l *Log) dropWith(s *segment.Segment, delay int64, suffixes ...string) error {
	if s.Dirty {
		s.Dirty = false
		s.Log.Release()
		l.dirty = slices.DeleteFunc(l.dirty, func(d *segment.Segment) bool { return d == s })
	}
	l.unsynced = slices.DeleteFunc(l.unsynced, func(name string) bool { return strings.HasPrefix(name, s.Prefix+".") })
	l.newFiles = true
	paths, err := s.MarkDeleted(l.dir.env.FS, suffixes...)
	l.dir.trash.Add(delay, paths...)
	return err
}

// RequestSync schedules a sync, whatever the durability.
func (l *Log) RequestSync() { l.dir.schedule(l) }

// Sync makes everything that was appended before the call durable.
func (l *Log) Sync() error {
	if l.closed.Load() {
		return ErrClosed
	}
	return l.dir.sync([]*Log{l})
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
