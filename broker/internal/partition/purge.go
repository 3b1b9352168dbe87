package partition

import (
	"errors"
	"log/slog"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
)

// ErrCopyAgain reports a follower that may have missed tombstones or markers which the leader has removed. See isr.Set.Resume.
var ErrCopyAgain = errors.New("the follower has to copy the log again")

// KeepFrom is the offset from which on compaction keeps tombstones and markers for followers.
func (p *Partition) KeepFrom() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Leading() {
		return math.MaxInt64
	}
	return p.replicas.KeepFrom(p.env.Clock.Now())
}

// Purge calls swap, which removes tombstones and markers below an offset, unless a follower has begun to wait for one of them.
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

// FeedTo is Feed for a follower that may have waited long since it reported its log: one that hangs keeps its connection and
// its request. If tombstones or markers ahead of it were removed meanwhile, it gets an error and has to report again.
func (p *Partition) FeedTo(follower, epoch int32, from int64, maxBytes int, minOne bool) (Feed, error) {
	f, err := p.Feed(epoch, from, maxBytes, minOne)
	if err != nil || from < 0 || from >= p.log.PurgedOffset() { // after the read, which a purge may have just preceded
		return f, err
	}
	p.mu.Lock()
	safe := p.replicas.Safe(follower)
	p.mu.Unlock()
	if !safe {
		f.Range.Release()
		f.Range, err = commitlog.Range{}, kerr.OffsetNotAvailable
	}
	return f, err
}

// PurgedOffset is the offset after the last tombstone or marker that compaction has removed, or 0.
func (p *Partition) PurgedOffset() int64 { return p.log.PurgedOffset() }

// MissedPurge reports whether a follower has records, and its leader, whose log begins at start, has since removed tombstones
// or markers ahead of them. The leader's verdict rests on reports, which a response under way can overtake.
func (p *Partition) MissedPurge(purged, start int64) bool {
	end := p.log.EndOffset()
	return purged > max(p.log.PurgedOffset(), end) && end > start && p.log.Size() > 0
}

// InheritPurged takes the purged offset of a follower's leader, before records are copied. A log that is copied from before that
// offset lacks the same tombstones and markers, which matters when it leads.
func (p *Partition) InheritPurged(offset int64) error {
	if offset <= max(p.log.PurgedOffset(), p.log.EndOffset()) {
		return nil
	}
	p.unmarked.Store(true)
	return p.log.SetPurgedOffset(offset)
}

// limitPurged lowers a purged offset beyond the end of a new leader's log, which an unclean election leaves. The records that
// it appends from now on lack nothing. The caller holds the mutex.
func (p *Partition) limitPurged() {
	if end := p.log.EndOffset(); p.log.PurgedOffset() > end {
		if err := p.log.SetPurgedOffset(end); err != nil {
			p.logger.Warn("followers may copy the log again without need", slog.Any("err", err))
		}
	}
}

// CopyAgain empties the log of a follower after the leader of an epoch has answered ErrCopyAgain.
func (p *Partition) CopyAgain(epoch int32) error {
	p.log.CheckHeaders(0)
	return p.cut(epoch, func(log commitlog.Resting) error {
		p.logger.Warn("the log is copied again: the leader has removed tombstones or markers that this replica may have missed",
			slog.Int64("end", p.log.EndOffset()))
		return p.truncate(log, 0, false)
	})
}

// SaveAndCopyAgain is CopyAgain without the leader's word that its log is whole, so it saves what may have been committed.
func (p *Partition) SaveAndCopyAgain(epoch int32) error { return p.Cut(epoch, isr.Tail{Epoch: -1}) }
