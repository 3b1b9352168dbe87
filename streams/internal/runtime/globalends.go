package runtime

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/runtime/global"
)

const (
	// listingInterval is the shortest time between two listings. The records that arrive meanwhile share the next one.
	listingInterval = 10 * time.Millisecond
	// maxGlobalBlock is how long a lookup holds up its worker, whose own transaction may be what the table waits for.
	maxGlobalBlock = 250 * time.Millisecond
	// slowGlobalWait is the interval of the warnings about a wait.
	slowGlobalWait = time.Minute
)

// globalEnds lists the end offsets of global tables when a miss asks for that, and compares them with the reader's positions.
type globalEnds struct {
	log    *slog.Logger
	begun  atomic.Int64 // the number of the last listing
	wakeUp chan struct{}

	mu      sync.Mutex
	topics  map[string]*topicEnds
	changed chan struct{} // closed and replaced when a topic has reached a listing
}

// topicEnds is the state of one topic.
type topicEnds struct {
	next    map[TopicPartition]int64 // the reader's positions
	wanted  bool                     // the next listing must include the topic
	listed  int64                    // the last listing that does
	pending []listing                // those that are answered and not reached, oldest first
	reached int64
	slow    time.Time // since when a wait has lasted too long to block; zero if none has
}

type listing struct {
	number int64
	ends   map[TopicPartition]int64
}

var _ global.Ends = (*globalEnds)(nil)

func newGlobalEnds(log *slog.Logger) *globalEnds {
	return &globalEnds{log: log, wakeUp: make(chan struct{}, 1), topics: map[string]*topicEnds{}, changed: make(chan struct{})}
}

// Next implements global.Ends.
func (e *globalEnds) Next() int64 { return e.begun.Load() + 1 }

// Reached implements global.Ends.
func (e *globalEnds) Reached(topic string, number int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	deadline := time.Now().Add(maxGlobalBlock)
	for t := e.topics[topic]; t.reached < number; t = e.topics[topic] {
		if t.listed < number {
			t.wanted = true
			env.Notify(e.wakeUp)
		}
		switch now := time.Now(); {
		case t.slow.IsZero() && now.Before(deadline):
			e.awaitChange(deadline.Sub(now))
			continue
		case t.slow.IsZero():
			t.slow = now
		case now.Sub(t.slow) >= slowGlobalWait:
			t.slow = now
			e.log.Warn("a record has no row in a global table, and waits until that is read to its end: "+
				"check that its topic is available, and has no transaction that stays open", slog.String("topic", topic))
		}
		return false
	}
	return true
}

// awaitChange releases the lock while it waits.
func (e *globalEnds) awaitChange(limit time.Duration) {
	changed, timer := e.changed, time.NewTimer(limit)
	e.mu.Unlock()
	defer e.mu.Lock()
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}

// begin sets the positions from which the reader starts. It forgets the listings, since a topic may have been recreated or truncated.
func (e *globalEnds) begin(next map[TopicPartition]int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.topics)
	for tp, position := range next {
		if e.topics[tp.Topic] == nil {
			e.topics[tp.Topic] = &topicEnds{next: map[TopicPartition]int64{}}
		}
		e.topics[tp.Topic].next[tp] = position
	}
	e.announce()
}

// advance records that the rows of a partition are stored up to an offset.
func (e *globalEnds) advance(tp TopicPartition, next int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.topics[tp.Topic].next[tp] = next
	e.compare(e.topics[tp.Topic])
}

func (e *globalEnds) compare(t *topicEnds) {
	for ; len(t.pending) > 0; t.pending = t.pending[1:] {
		for tp, next := range t.next {
			if next < t.pending[0].ends[tp] {
				return
			}
		}
		t.reached, t.slow = t.pending[0].number, time.Time{}
		e.announce()
	}
}

func (e *globalEnds) announce() {
	close(e.changed)
	e.changed = make(chan struct{})
}

// run makes the listings until ctx is done.
func (e *globalEnds) run(ctx context.Context, offsets Offsets) {
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-e.wakeUp:
		}
		wait := listingInterval
		if err := e.list(ctx, offsets); err != nil {
			e.log.Debug("cannot list the end offsets of global tables yet", slog.Any("error", err))
			wait, failures = min(backoff(failures), globalCheckInterval), failures+1
		} else {
			failures = 0
		}
		env.Sleep(ctx, env.RealClock(), wait)
	}
}

// list makes one listing of the topics that are wanted. If it fails, the misses that still wait ask again.
func (e *globalEnds) list(ctx context.Context, offsets Offsets) error {
	var (
		topics []*topicEnds
		tps    []TopicPartition
	)
	e.mu.Lock()
	number := e.begun.Add(1)
	for _, t := range e.topics {
		if t.wanted {
			t.wanted, t.listed, topics, tps = false, number, append(topics, t), slices.AppendSeq(tps, maps.Keys(t.next))
		}
	}
	e.mu.Unlock()
	ends, err := offsets.Ends(ctx, tps) // high watermarks, so they include open transactions
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range topics {
		if err != nil {
			t.listed = t.reached
			continue
		}
		t.pending = append(t.pending, listing{number, ends})
		e.compare(t)
	}
	return err
}
