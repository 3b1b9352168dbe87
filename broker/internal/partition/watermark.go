package partition

import (
	"context"
	"log/slog"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/isr"
)

// synced is told by the log how far its bytes are durable, or that they never will be.
func (p *Partition) synced(upTo int64, err error) {
	p.mu.Lock()
	if err != nil {
		p.logger.Error("sync failed", slog.Any("err", err))
		p.failed = err
		p.queue.fail(err)
	} else {
		p.advance()
		p.copies.stir() // a follower's leader waits for it
	}
	p.mu.Unlock()
	p.settle()
}

// rules are what the replicas of the partition are held to.
func (p *Partition) rules() isr.Rules {
	c := p.config.Load()
	return isr.Rules{Synced: c.Durability == commitlog.Fsync && !p.faults.WatermarkBeforeSync, MinInSync: c.MinInSync, MaxLag: p.maxLag}
}

// progress is how far the own log reaches.
func (p *Partition) progress() isr.Progress {
	return isr.Progress{End: p.log.EndOffset(), Synced: p.log.SyncedOffset()}
}

// advance moves the high watermark as far as the replicas allow and releases the waiters below it. The caller
// holds the mutex and calls settle after releasing it.
func (p *Partition) advance() {
	if _, leader := p.leadership(); !leader {
		return
	}
	p.replicas.Own(p.progress())
	p.commit(p.replicas.HighWatermark())
}

// commit moves the high watermark up. The caller holds the mutex.
func (p *Partition) commit(to int64) {
	if to <= p.hw.Load() {
		return
	}
	p.recommit(to)
	p.queue.reach(to)
	p.watch.stir()
	p.copies.stir()
}

// Behind says whether the leader's log has records that nobody may read yet.
func (p *Partition) Behind() bool {
	_, leader := p.leadership()
	return leader && p.hw.Load() < p.log.EndOffset()
}

// CatchUp returns once what was appended before the call is below the high watermark: a producer
// that was answered earlier, as acks 1 and 0 are, looks for the end of the log and finds what it
// wrote. It gives up at the deadline, when ctx ends, and when a failed sync, another leader or
// Close means that it would wait in vain.
func (p *Partition) CatchUp(ctx context.Context, deadline time.Time) {
	p.mu.Lock()
	if !p.Behind() || p.closed != nil || p.failed != nil {
		p.mu.Unlock()
		return
	}
	done := make(caughtUp)
	p.queue.push(waiter{need: p.log.EndOffset(), deadline: deadline, done: done})
	p.arm(deadline)
	p.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// caughtUp is closed by whatever ends a wait.
type caughtUp chan struct{}

// Appended ends the wait.
func (c caughtUp) Appended(int, AppendResult, error) { close(c) }

// stable is the last stable offset under a high watermark. The caller holds the mutex.
func (p *Partition) stable(hw int64) int64 {
	if p.faults.StableAtWatermark {
		return hw
	}
	return p.producers.LastStable(hw)
}

// settle answers the waiters that are due, in the order of their appends, and wakes the watchers
// if the readable data grew. One goroutine answers at a time; others leave their waiters to it,
// and so does a completion that calls the partition. The caller must not hold the mutex.
func (p *Partition) settle() {
	p.mu.Lock()
	if !p.settling {
		p.settling = true
		for w, ok := p.queue.pop(); ok; w, ok = p.queue.pop() {
			p.mu.Unlock()
			w.done.Appended(w.token, w.result, w.err)
			p.mu.Lock()
		}
		p.settling = false
	}
	p.mu.Unlock()
	if p.watch.stirred() {
		p.watch.notify(p)
	}
	if p.copies.stirred() {
		p.copies.notify(p)
	}
}

// indexAborted hands the transactions that were found aborted to the log's index, which passes
// over those that it kept through a recovery. An error says that the log cannot be used any more, and so is
// not read either.
func (p *Partition) indexAborted() error {
	var all []commitlog.AbortedTxn
	for _, a := range p.producers.TakeAborted() {
		all = append(all, commitlog.AbortedTxn(a))
	}
	return p.log.AppendAborted(all...)
}
