package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

const (
	// flushInterval is how often a sink with pending records is flushed while no new ones arrive.
	flushInterval = time.Second
	// maxHeldBytes limits the dead letters that wait for a flush.
	maxHeldBytes = 16 << 20
)

// sinkBuffer tracks what a [plugin.Flusher] has received and the task has not committed.
//
// Dead letters are held until the offsets pass their records. Sent earlier, they would either keep a transaction open for as
// long as the sink buffers, or be sent again after a crash.
type sinkBuffer struct {
	plugin.Flusher

	mu         sync.Mutex // the client's callbacks wait for a polled batch, but not for a poll that returned nothing
	partitions map[plugin.Place]*uncommitted
	heldBytes  int
	abandoned  bool // the records will be redelivered, so they must not be flushed

	// truncated means that a log reuses offsets of the buffer, so a commit would skip its new records. It is set under the
	// task's lock, which must not be held while taking mu.
	truncated atomic.Bool
}

// uncommitted is the offset range [from, next) of a partition, and its dead letters in offset order.
type uncommitted struct {
	from, next int64
	held       []heldDeadLetter
}

type heldDeadLetter struct {
	offset int64
	record *kgo.Record
}

// add records a batch that the sink has received.
func (b *sinkBuffer) add(items []item) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var u *uncommitted
	for i, it := range items {
		if tp := partitionOf(it.from); i == 0 || tp != partitionOf(items[i-1].from) {
			u = cmp.Or(b.partitions[tp], &uncommitted{from: it.from.Offset})
			b.partitions[tp] = u
		}
		if u.next = it.from.Offset + 1; it.held != nil {
			u.held = append(u.held, heldDeadLetter{it.from.Offset, it.held})
			b.heldBytes += kafka.Size(it.held)
		}
	}
}

// takeDurable removes and returns the offsets and dead letters that precede the pending records.
func (b *sinkBuffer) takeDurable(pending map[plugin.Place]int64) (offsets []kafka.Offset, deadLetters []*kgo.Record) {
	for tp, u := range b.partitions {
		next, buffered := pending[tp]
		if !buffered {
			next = u.next
			delete(b.partitions, tp)
		} else if next = min(next, u.next); next <= u.from {
			continue
		}
		n := 0
		for ; n < len(u.held) && (!buffered || u.held[n].offset < next); n++ {
			deadLetters = append(deadLetters, u.held[n].record)
			b.heldBytes -= kafka.Size(u.held[n].record)
		}
		u.from, u.held = next, slices.Delete(u.held, 0, n)
		offsets = append(offsets, kafka.Offset{Topic: tp.Topic, Partition: tp.Partition, Next: next})
	}
	return offsets, deadLetters
}

func (b *sinkBuffer) flushTarget(ctx context.Context, all bool) (pending map[plugin.Place]int64, _ error) {
	defer stall.Watch(ctx, "a flush to the target")()
	return b.Flush(ctx, all || b.heldBytes > maxHeldBytes)
}

func (b *sinkBuffer) hasPending() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.partitions) > 0
}

// abandon waits for a running flush, and prevents further ones.
func (b *sinkBuffer) abandon() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.abandoned = true
	}
}

// setTruncated prevents further offset commits, but not flushes.
func (b *sinkBuffer) setTruncated() {
	if b != nil {
		b.truncated.Store(true)
	}
}

// queueDeadLetter adds the dead letter of an item, which may be nil, to those that are sent now, or holds it for the commit.
// A transaction that began before the batch is written would time out on a slow target, in every attempt.
func (s *Sink) queueDeadLetter(now []*kgo.Record, it *item, deadLetter *kgo.Record) []*kgo.Record {
	if deadLetter == nil || s.buffer != nil || s.producer != nil {
		it.held = deadLetter
		return now
	}
	return append(now, deadLetter)
}

// poll waits for records, or until other work is due. It blocks rebalances even if it returns no records.
func (s *Sink) poll(ctx context.Context) kgo.Fetches {
	wait := cmp.Or(s.checkInterval, targetCheckInterval)
	switch {
	case s.canTake():
		if fetches := s.cl.PollRecords(nil, s.MaxPollRecords); len(fetches) > 0 { //nolint:staticcheck,contextcheck // it must not block
			return fetches
		}
		wait = 0
	case s.buffer.hasPending():
		wait = flushInterval
	case s.order != nil:
		wait = min(wait, waitCheckInterval)
	}
	tick, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	fetches := s.cl.PollRecords(tick, s.MaxPollRecords)
	if fetches.NumRecords() == 0 && errors.Is(fetches.Err0(), context.DeadlineExceeded) {
		return nil
	}
	return fetches
}

// flush flushes a sink that buffers, and commits what is durable. A stopping task gets a grace period for both.
func (s *Sink) flush(taskCtx context.Context, all bool) (err error) {
	b := s.buffer
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.abandoned {
		return nil
	}
	defer func() { b.abandoned = err != nil }()
	defer RecoverAs(&err) // this may be the client's goroutine
	ctx, cancel := WithGracePeriod(taskCtx)
	defer cancel()
	pending, err := b.flushTarget(ctx, all)
	if err != nil {
		return err
	}
	if all && len(pending) > 0 {
		return fmt.Errorf("the sink kept records of %d partitions when it had to flush all", len(pending))
	}
	offsets, deadLetters := b.takeDurable(pending)
	if b.truncated.Load() {
		return s.commitDeadLetters(ctx, deadLetters)
	}
	if len(offsets) == 0 {
		return nil
	}
	for i := range offsets {
		offsets[i].Metadata = s.metadata(plugin.Place{Topic: offsets[i].Topic, Partition: offsets[i].Partition})
	}
	abortable, err := s.commitOffsets(ctx, offsets, deadLetters)
	if abortable {
		return fmt.Errorf("%w: %w", errRejoin, err)
	}
	return err
}

// commitDeadLetters commits dead letters without offsets, because the log may have lost their records. A record that has
// survived gets a second dead letter when it is redelivered.
func (s *Sink) commitDeadLetters(ctx context.Context, deadLetters []*kgo.Record) error {
	if err := s.sendDeadLetters(ctx, deadLetters); err != nil || s.producer == nil {
		return err
	}
	return s.producer.Commit(ctx)
}

// flushAtExit flushes everything before the task leaves its group.
func (s *Sink) flushAtExit(ctx context.Context) {
	if err := s.flush(ctx, true); err != nil {
		s.Logger.Warn("the last flush was not committed; its records are redelivered if their topic still exists", slog.Any("error", err))
	}
}
