package service

import (
	"context"
	"errors"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// How much is changed in one transaction.
const (
	mostRecords = 500     // that are sent
	mostFates   = 5000    // of letters for which nothing is sent
	mostBytes   = 4 << 20 // of letters
)

// batch gathers changes to letters of one topic, and makes them together.
type batch struct {
	d    *Desk
	most int
	rate float64                         // changes a second, 0 for as many as possible
	took func(*outcome, []*change) error // is told of each transaction

	bytes   int
	changes []*change
	due     time.Time // when the next one may be sent
}

// add takes a change, and first makes those before it if they are enough.
func (b *batch) add(ctx context.Context, c *change) error {
	if len(b.changes) > 0 && (b.changes[0].entry.Topic != c.entry.Topic || len(b.changes) >= b.most || c.send != nil && b.bytes+c.entry.Size > mostBytes) {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.bytes += c.entry.Size
	b.changes = append(b.changes, c)
	return nil
}

// errRefused means that a topic takes none of some letters.
var errRefused = errors.New("no record of a whole batch was taken; the letters stay as they are")

// flush makes the changes, when the rate allows it.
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
	out, err := b.d.write(ctx, changes[0].entry.Topic, changes)
	if err != nil {
		return err
	}
	if err := b.took(&out, changes); err != nil {
		return err
	}
	if len(out.refused) == len(changes) && len(changes) > 1 {
		for _, why := range out.refused {
			return errors.Join(errRefused, why)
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
