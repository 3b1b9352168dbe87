package service

import (
	"context"
	"errors"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// Limits on the size of one transaction.
const (
	maxBatchRecords  = 500     // changes that produce a record
	maxBatchStatuses = 5000    // changes that only update a status
	maxBatchBytes    = 4 << 20 // total size of the dead letters
)

// batch collects changes to the dead letters of one topic and commits them in one transaction.
type batch struct {
	svc        *Service
	maxChanges int
	rate       float64                         // changes per second; 0 means unlimited
	onCommit   func(*outcome, []*change) error // called after each transaction

	bytes   int
	changes []*change
	due     time.Time // earliest time for the next transaction
}

// add adds a change. It flushes first if the batch is full or belongs to another topic.
func (b *batch) add(ctx context.Context, c *change) error {
	if len(b.changes) > 0 && (b.changes[0].entry.Topic != c.entry.Topic || len(b.changes) >= b.maxChanges ||
		c.send != nil && b.bytes+c.entry.Size > maxBatchBytes) {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.bytes += c.entry.Size
	b.changes = append(b.changes, c)
	return nil
}

// errBatchRejected means that the target rejected every record of a batch.
var errBatchRejected = errors.New("every record of a batch was rejected; the dead letters are unchanged")

// flush waits for the rate limit and then commits the changes.
func (b *batch) flush(ctx context.Context) error {
	if len(b.changes) == 0 {
		return nil
	}
	if wait := time.Until(b.due); wait > 0 {
		env.Sleep(ctx, env.RealClock(), wait)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	changes := b.changes
	b.changes, b.bytes = nil, 0
	out, err := b.svc.write(ctx, changes[0].entry.Topic, changes)
	if err != nil {
		return err
	}
	if err := b.onCommit(&out, changes); err != nil {
		return err
	}
	if len(out.rejected) == len(changes) && len(changes) > 1 {
		for _, reason := range out.rejected {
			return errors.Join(errBatchRejected, reason)
		}
	}
	if b.rate > 0 {
		if now := time.Now(); b.due.Before(now) {
			b.due = now
		}
		b.due = b.due.Add(time.Duration(float64(len(out.done)) / b.rate * float64(time.Second)))
	}
	return nil
}
