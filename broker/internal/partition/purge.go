package partition

import (
	"errors"
	"log/slog"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
)

// ErrResync means that a follower may have missed tombstones or markers that the leader purged. See isr.Set.CheckResume.
var ErrResync = errors.New("the follower must replicate the log from scratch")

// KeepFrom returns the lowest offset at which compaction must keep tombstones and markers for followers.
func (p *Partition) KeepFrom() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Leading() {
		return math.MaxInt64
	}
	return p.replicas.KeepFrom(p.env.Clock.Now())
}

// Purge calls swap, which removes tombstones and markers below upTo, unless a follower now needs one of them.
func (p *Partition) Purge(upTo int64, swap func()) {
	if upTo == 0 {
		swap()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Leading() || p.replicas.Purge(upTo, p.env.Clock.Now()) {
		swap()
	}
}

// ReadForFollowerChecked is ReadForFollower for a fetch that may be old: a stalled follower keeps its connection and its
// request. If tombstones or markers ahead of it were purged meanwhile, it gets an error and must report its log again.
func (p *Partition) ReadForFollowerChecked(follower, epoch int32, from int64, maxBytes int, minOne bool) (FollowerRead, error) {
	f, err := p.ReadForFollower(epoch, from, maxBytes, minOne)
	if err != nil || from < 0 || from >= p.log.PurgedOffset() { // checked after the read, which may have raced with a purge
		return f, err
	}
	p.mu.Lock()
	safe := p.replicas.CanResume(follower)
	p.mu.Unlock()
	if !safe {
		f.Range.Release()
		f.Range, err = commitlog.Range{}, kerr.OffsetNotAvailable
	}
	return f, err
}

// PurgedOffset is the offset after the last tombstone or marker that compaction has removed, or 0.
func (p *Partition) PurgedOffset() int64 { return p.log.PurgedOffset() }

// MissedPurge reports whether a follower has records and its leader, whose log starts at start, has since purged
// tombstones or markers beyond them. The leader checks this too, but only against the follower's last report, which a
// response in flight can make outdated.
func (p *Partition) MissedPurge(purged, start int64) bool {
	end := p.log.EndOffset()
	return purged > max(p.log.PurgedOffset(), end) && end > start && p.log.Size() > 0
}

// InheritPurged adopts the leader's purged offset before a follower appends its records. A log replicated from below that
// offset lacks the same tombstones and markers, which matters once this replica becomes leader.
func (p *Partition) InheritPurged(offset int64) error {
	if offset <= max(p.log.PurgedOffset(), p.log.EndOffset()) {
		return nil
	}
	p.markersPurged.Store(true)
	return p.log.SetPurgedOffset(offset)
}

// clampPurgedOffset lowers a purged offset that is beyond a new leader's log end, as after an unclean election. Nothing
// has been purged from the records that it appends from now on. The caller holds the mutex.
func (p *Partition) clampPurgedOffset() {
	if end := p.log.EndOffset(); p.log.PurgedOffset() > end {
		if err := p.log.SetPurgedOffset(end); err != nil {
			p.logger.Warn("cannot lower the purged offset; followers may resync the log unnecessarily", slog.Any("err", err))
		}
	}
}

// Resync empties a follower's log after the leader of an epoch has returned ErrResync.
func (p *Partition) Resync(epoch int32) error {
	p.log.CheckHeaders(0)
	return p.runTruncation(epoch, func(log commitlog.Quiesced) error {
		p.logger.Warn("replicating the log from scratch: the leader has removed tombstones or markers that this replica may have missed",
			slog.Int64("end", p.log.EndOffset()))
		return p.truncateLog(log, 0, false)
	})
}

// SaveAndResync is Resync for when the leader has not confirmed that its log is intact. It saves records that may be committed.
func (p *Partition) SaveAndResync(epoch int32) error { return p.Truncate(epoch, isr.Tail{Epoch: -1}) }
