package task

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// maxBlock is about how long a sink delays a rebalance in order to decode ahead.
const maxBlock = time.Second

// sinkBatch is the result of one poll.
type sinkBatch struct {
	fetches kgo.Fetches
	poll    int64 // see package reconnect
	items   []item
	bytes   int
	records []plugin.Record // storage for the decoded items
	merged  bool            // its fetches go to the merger, and its items come from there

	decoded int      // number of items that have been decoded or have failed
	read    int64    // those of them that are not transaction markers
	failed  *failure // of the last of those, until the error policy has seen it

	done     chan struct{} // closed when decoding ahead has ended
	panicked error         // while decoding ahead
}

// pace decides whether there is time to decode ahead. Rebalances stay blocked from a poll until the task holds no
// uncommitted batch, so a slow sink must take one batch at a time, or max.poll.records would not bound that time.
type pace struct {
	limit   time.Duration
	blocked time.Time     // since when rebalances are blocked
	began   time.Time     // of the current batch
	took    time.Duration // by the previous batch; 0 if there is none
	records int           // in the previous batch
}

func (p *pace) finish(now time.Time, records int) { p.took, p.records = now.Sub(p.began), records }

// allowsAhead reports whether the current batch and another one are expected to end within the limit. A batch with more
// records than the previous one is expected to take longer in proportion, as when a burst follows a trickle.
func (p *pace) allowsAhead(now time.Time, records int) bool {
	if p.took == 0 {
		return false
	}
	expected := max(p.took, p.took/time.Duration(p.records)*time.Duration(records))
	return now.Sub(p.blocked)+2*expected < p.limit
}

// nextBatch returns the batch that was polled ahead, or else waits for one.
func (s *Sink) nextBatch(ctx context.Context, p *pace) *sinkBatch {
	p.began = time.Now()
	if b := s.takeAhead(); b != nil {
		return b
	}
	poll := s.anchors.BeginPoll()
	fetches := s.poll(ctx)
	p.began = time.Now()
	p.blocked = p.began
	return s.newBatch(fetches, poll)
}

func (s *Sink) newBatch(fetches kgo.Fetches, poll int64) *sinkBatch {
	n := fetches.NumRecords()
	b := &sinkBatch{fetches: fetches, poll: poll, items: make([]item, 0, n), merged: s.merges()}
	b.records, s.spare = slices.Grow(s.spare[:0], n), nil
	if !b.merged {
		for r := range fetches.RecordsAll() {
			b.add(r, nil)
		}
	}
	return b
}

// add appends a record. converted is nil unless it has passed the converters.
func (b *sinkBatch) add(from *kgo.Record, converted *plugin.Record) {
	b.items, b.bytes = append(b.items, item{from: from, converted: converted != nil}), b.bytes+kafka.Size(from)
	if b.records = append(b.records, plugin.Record{}); converted != nil {
		b.records[len(b.records)-1] = *converted
	}
}

func (s *Sink) release(b *sinkBatch) {
	clear(b.records) // the keys and values can be large
	s.spare = b.records
}

// startAhead polls the records that the client has already fetched, and decodes them on another goroutine. The converters
// and transforms belong to that goroutine until [Sink.takeAhead]. Whatever has an effect, such as a fetch error or the
// error policy, waits until the batch has its turn.
func (s *Sink) startAhead(ctx context.Context) {
	poll := s.anchors.BeginPoll()
	fetches := s.cl.PollRecords(nil, s.MaxPollRecords) //nolint:staticcheck,contextcheck // a nil context makes the call non-blocking
	if len(fetches) == 0 && !s.canTake() {
		return
	}
	b := s.newBatch(fetches, poll)
	s.ahead, b.done = b, make(chan struct{})
	go func() {
		defer close(b.done)
		defer RecoverAs(&b.panicked)
		if b.merged { // only records of earlier polls, which have been verified
			s.take(b)
		}
		s.decodeUntilFailure(ctx, b)
	}()
}

// takeAhead waits until nothing is being decoded, and returns the batch that was polled ahead, or nil.
func (s *Sink) takeAhead() *sinkBatch {
	b := s.ahead
	if s.ahead = nil; b != nil {
		<-b.done
	}
	return b
}

// decodeUntilFailure continues to decode a batch. It stops at a failure, since the error policy may end the task there.
func (s *Sink) decodeUntilFailure(ctx context.Context, b *sinkBatch) {
	for ; b.failed == nil && b.decoded < len(b.items); b.decoded++ {
		it := &b.items[b.decoded]
		if it.from.Attrs.IsControl() {
			continue
		}
		b.read++
		if it.converted {
			it.record, b.failed = s.transform(ctx, &b.records[b.decoded])
		} else {
			it.record, b.failed = s.decode(ctx, s.original(it.from), &b.records[b.decoded])
		}
		if b.failed != nil {
			b.failed.origin, b.failed.record = origin(it.from), it.from
		} else if it.record != nil {
			s.notePassed(ctx, it.record)
		}
	}
}

// decodeAll decodes the rest of a batch, and applies the error policy to the records that fail.
func (s *Sink) decodeAll(ctx context.Context, b *sinkBatch) (deadLetters []*kgo.Record, err error) {
	if b.panicked != nil {
		return nil, b.panicked
	}
	counted := 0
	for s.decodeUntilFailure(ctx, b); b.failed != nil; s.decodeUntilFailure(ctx, b) {
		s.endSpans(b.items[b.decoded-1:b.decoded], b.failed.err)
		s.converted.RecordSuccesses(countRecords(b.items[counted:b.decoded]))
		counted = b.decoded
		deadLetter, err := s.handleFailure(b.failed)
		if err != nil {
			return nil, err
		}
		s.noteFailed(ctx, b.failed)
		b.failed, deadLetters = nil, s.queueDeadLetter(deadLetters, &b.items[b.decoded-1], deadLetter)
	}
	s.converted.RecordSuccesses(countRecords(b.items[counted:]))
	return deadLetters, nil
}
