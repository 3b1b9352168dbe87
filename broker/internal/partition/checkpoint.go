package partition

import (
	"fmt"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/record"
)

// The producer state of a replica, and with it the last stable offset and the index of aborted transactions, follows from all
// batches that were ever appended, deleted ones included. A follower that cannot get some of them takes the leader's state at
// the offset where it continues.
//
// To start from an empty state there is not enough. The follower would not know a transaction that is still open, and as a
// leader it would store a retry of a deleted batch a second time.

// Checkpoint is what a follower needs to continue at an offset without the records before it.
type Checkpoint struct {
	Offset    int64  `json:"offset"`    // where a batch begins, or the log ends
	Producers []byte `json:"producers"` // a snapshot of their state at Offset; nil for none
	Deleted   int64  `json:"deleted"`   // records from here to the leader's log start were lost, not deleted
}

// Checkpoint returns the checkpoint for a follower whose log ends at an offset: at that offset, or at the log start if that is later.
func (p *Partition) Checkpoint(epoch int32, end int64) (Checkpoint, error) {
	if err := p.fence(epoch); err != nil {
		return Checkpoint{}, err
	}
	state := producer.New()
	offset, err := p.log.ReplayUntil(state, max(end, p.log.StartOffset()))
	if err != nil {
		return Checkpoint{}, fmt.Errorf("read the producer state for a follower: %w", err)
	}
	if offset < p.log.PurgedOffset() {
		// Compaction may have removed the marker of a transaction that was open there, and the follower would wait for it for
		// ever. It has no need of one that has ended: if batches of it are left, the first of them begins it again.
		open := map[int64]int64{}
		for _, i := range p.Producers() {
			open[i.ID] = i.TxnFirst
		}
		state.ForgetTransactions(func(id, first int64) bool { now, known := open[id]; return !known || now != first })
	}
	return Checkpoint{Offset: offset, Producers: state.Snapshot(), Deleted: p.log.DeletedOffset()}, p.fence(epoch)
}

// NeedsCheckpoint reports whether a follower has to call BeginAt before it can copy batches from the leader of an epoch, whose
// log begins at start.
func (p *Partition) NeedsCheckpoint(epoch int32, batches []byte, start int64) bool {
	if now, leads := p.leadership(); leads || now != epoch {
		return false
	}
	if _, gap := p.log.Gap(); gap {
		return false // Copy truncates it first
	}
	if p.stateless.Load() || p.skips(batches, start) || p.unmarked.Load() && start >= p.log.EndOffset() && start > 0 {
		return true
	}
	if start != p.log.EndOffset() || start <= p.hw.Load() {
		return false
	}
	// The leader has forgotten the epochs before its start, so it cannot tell whether the last records here ever were its own.
	tail, _ := p.Tail()
	return tail.Epoch != epoch
}

// skips reports whether the leader has no batch that continues this log.
func (p *Partition) skips(batches []byte, start int64) bool {
	end := p.log.EndOffset()
	if start <= end {
		return false
	}
	b, _, err := record.Split(batches)
	return err != nil || b.BaseOffset() > end
}

// emptied reports whether the log has no batches although there have been some.
func (p *Partition) emptied() bool { return p.log.EndOffset() > 0 && p.log.Size() == 0 }

// BeginAt drops the whole log of a follower, and continues at a checkpoint of the leader of an epoch. Records that the
// leader has lost are saved aside.
func (p *Partition) BeginAt(epoch int32, c Checkpoint) error {
	end, lost := max(0, c.Offset-1), c.Deleted < min(c.Offset, p.log.EndOffset()) && !p.emptied()
	if lost {
		end = c.Deleted
	}
	if end < p.log.EndOffset() {
		p.log.CheckHeaders(end)
	}
	err := p.cut(epoch, func(log commitlog.Resting) error {
		if err := p.truncate(log, end, lost); err != nil { // a log only begins again beyond its end
			return err
		}
		if err := log.BeginAt(c.Offset, c.Producers); err != nil {
			return err
		}
		p.hw.Store(c.Offset)
		return nil
	})
	if err == nil {
		p.stateless.Store(false)
		p.unmarked.Store(false)
	}
	return err
}
