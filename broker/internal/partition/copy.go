package partition

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/record"
)

// Followed tells the leader of an epoch how far the log of a follower reaches, a broker in its present life. With parted
// the two logs part at the returned tail or before it, and the follower has to cut its own. With ErrCopyAgain it may do
// so without saving anything.
func (p *Partition) Followed(by int32, life int64, epoch int32, tail isr.Tail, synced int64) (at isr.Tail, parted bool, err error) {
	now := p.env.Clock.Now()
	p.mu.Lock()
	current, leads := p.leadership()
	switch err = isr.CheckEpoch(epoch, current); {
	case err != nil:
	case p.closed != nil:
		err = p.closed
	case !leads:
		err = kerr.NotLeaderForPartition
	default:
		at, parted, err = isr.Parting(p.log, tail)
		if end := p.log.EndOffset(); err == nil && !parted && tail.End > end {
			at, parted = isr.Tail{Epoch: -1, End: end}, true // a log that was emptied tells no epoch
		}
		if err == nil && !parted {
			parted, err = p.resume(by, life, isr.Progress{End: tail.End, Synced: synced}, now)
			if parted {
				at = isr.Tail{Epoch: -1}
			}
		}
	}
	p.mu.Unlock()
	p.settle()
	return at, parted, err
}

// resume takes the progress of a follower whose log does not part from the leader's, and reports whether it has to empty that log
// all the same. The caller holds the mutex.
func (p *Partition) resume(by int32, life int64, at isr.Progress, now time.Time) (parted bool, err error) {
	start := p.log.StartOffset()
	_, damaged := p.log.Damaged()
	verdict := p.replicas.Resume(by, life, at.End, isr.Source{Start: start, Purged: p.log.PurgedOffset()}, now)
	err = p.replicas.Fetched(by, life, at, now)
	p.silent.Store(p.replicas.Silent(-1))
	p.advance()
	switch {
	case err != nil || verdict == isr.Continue:
		return false, err
	case verdict == isr.LeaveFirst:
		return false, kerr.OffsetNotAvailable
	case damaged || p.log.DeletedOffset() < start: // this log has lost records, so the follower saves its own
		return true, nil
	}
	return true, ErrCopyAgain
}

// Silent tells whether a follower has to say anew how far it is: it was no replica for a moment, and may not have heard of that.
func (p *Partition) Silent(follower int32) bool {
	if !p.silent.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replicas.Silent(follower)
}

// Feed is what a follower gets of a partition.
type Feed struct {
	HighWatermark, LogStart int64
	Range                   commitlog.Range // to be released, unless it is empty
}

// Feed returns whole batches for a follower whose log ends at an offset, committed or not: none for one that has not asked
// for them, of which the offset is -1.
func (p *Partition) Feed(epoch int32, from int64, maxBytes int, minOne bool) (Feed, error) {
	if err := p.fence(epoch); err != nil {
		return Feed{}, err
	}
	f := Feed{HighWatermark: p.hw.Load(), LogStart: p.log.DeletedOffset()}
	if start := p.log.StartOffset(); from >= 0 && from < start { // it cannot get what this log has lost either
		f.LogStart = start
	}
	if from < 0 || max(from, f.LogStart) >= p.log.EndOffset() {
		return f, nil
	}
	var err error
	f.Range, err = p.log.ReadAsReplica(max(from, f.LogStart), maxBytes, minOne)
	if errors.Is(err, commitlog.ErrOffsetOutOfRange) {
		return f, kerr.OffsetOutOfRange // it was cut or deleted in between
	}
	return f, err
}

// Tail tells the leader what log this follower has, and how much of it is on the disk.
func (p *Partition) Tail() (tail isr.Tail, synced int64) {
	tail.Epoch, tail.End, synced = p.log.Tail()
	return tail, synced
}

// MayDiverge reports whether a follower of the leader of an epoch has records below an offset that may not be the leader's.
// They must not count as committed before its fetcher has compared the logs.
func (p *Partition) MayDiverge(epoch int32, offset int64) bool {
	now, leads := p.leadership()
	tail, _ := p.Tail()
	return !leads && now == epoch && tail.Epoch != epoch && min(offset, tail.End) > p.hw.Load()
}

// follows returns nil while this broker follows the leader of an epoch. The caller holds the mutex.
func (p *Partition) follows(epoch int32) error {
	now, leads := p.leadership()
	switch {
	case p.closed != nil:
		return p.closed
	case p.failed != nil:
		return p.failed
	case leads || now != epoch:
		return kerr.NotLeaderForPartition
	}
	return nil
}

// Copy appends batches as the leader of an epoch has stamped them, and takes over how far its log is committed and
// where it begins.
//
// A leader may have deleted up to an offset within a batch, which comes whole, and a log may end at that offset. Then it is cut
// where the batch begins, and the leader is to be asked again. So is a log with a gap, now that a leader answers: a cut at the
// start of the broker could drop the last copy of what follows the gap.
func (p *Partition) Copy(epoch int32, batches []byte, high, start int64) error {
	if gap, ok := p.log.Gap(); ok {
		return p.repair(epoch, gap, len(batches) > 0 || start > gap || high <= gap)
	}
	if b, _, err := record.Split(batches); err == nil && b.BaseOffset() < p.log.EndOffset() {
		p.log.CheckHeaders(b.BaseOffset())
		return p.cut(epoch, func(log commitlog.Resting) error { // only at the leader's start do equal logs end within a batch
			return p.truncate(log, b.BaseOffset(), p.log.EndOffset() > start && p.committedAfter(b.BaseOffset()))
		})
	}
	if p.skips(batches, start) { // a leader that is too old to send its producers
		return p.BeginAt(epoch, Checkpoint{Offset: start, Deleted: start})
	}
	p.mu.Lock()
	err := p.follows(epoch)
	if err == nil {
		p.stateless.Store(false)
		err = p.append(epoch, batches)
	}
	if err == nil {
		p.commit(min(high, p.log.EndOffset()))
	}
	p.mu.Unlock()
	p.settle()
	if err != nil || start <= p.log.StartOffset() {
		return err
	}
	return p.log.SetStartOffset(start)
}

// append checks and appends stamped batches. The caller holds the mutex.
func (p *Partition) append(epoch int32, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	if err := p.log.Room(true); err != nil {
		p.crowded = true
		return err
	}
	for rest := batches; len(rest) > 0; {
		b, more, err := record.Split(rest)
		if err == nil {
			err = b.Intact()
		}
		if err == nil && b.LeaderEpoch() > epoch { // the checksum does not cover it
			err = fmt.Errorf("%w: leader epoch %d", record.ErrCorrupt, b.LeaderEpoch())
		}
		if err != nil {
			return fmt.Errorf("batches of the leader: %w", err)
		}
		rest = more
	}
	err := p.log.AppendAsFollower(batches)
	return cmp.Or(err, p.indexAborted()) // also of what came before a batch that failed
}

// Cut ends the log of a follower where it parts from that of the leader of an epoch. Records that may be committed are saved
// aside first: a leader without them has lost them, and this may be the last copy.
func (p *Partition) Cut(epoch int32, at isr.Tail) error {
	p.log.CheckHeaders(isr.Cut(p.log, p.log.EndOffset(), at))
	return p.cut(epoch, func(log commitlog.Resting) error {
		end := isr.Cut(p.log, p.log.EndOffset(), at)
		return p.truncate(log, end, p.committedAfter(end))
	})
}

// committedAfter reports whether records from an offset on may have been committed. The high watermark alone cannot tell: a
// follower hears of it late, and its checkpoint is seconds old after a crash. The caller holds the mutex.
func (p *Partition) committedAfter(offset int64) bool {
	offset = max(offset, p.log.StartOffset())
	last, _, _ := p.log.Tail()
	return offset < p.hw.Load() || offset < p.log.EndOffset() && max(last, 0) < p.standing.UncleanEpoch
}

// cut shortens the log of a follower of the leader of an epoch by calling f, under the mutex.
func (p *Partition) cut(epoch int32, f func(log commitlog.Resting) error) error {
	return p.log.AtRest(func(log commitlog.Resting) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err := p.follows(epoch); err != nil {
			return err
		}
		err := f(log) // with an error, too, the log may have been cut
		p.recommit(min(p.hw.Load(), p.log.EndOffset()))
		p.stateless.Store(p.emptied())
		return cmp.Or(err, p.indexAborted())
	})
}

// recommit puts the high watermark of a log in force that was cut. The caller holds the mutex.
func (p *Partition) recommit(hw int64) {
	p.hw.Store(hw)
	p.producers.Passed(hw)
	p.lso.Store(p.stable(hw))
	p.log.SetHighWatermark(hw)
}
