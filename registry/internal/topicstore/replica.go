package topicstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// header is on each record that Weir's registry writes. On the last record of a transaction, its value names the transaction.
const header = "weir.registry"

// replica is the state that was read from one incarnation of the topic.
type replica struct {
	log   kafka.Lineage
	table *kafka.Table // nil before the topic is opened

	mu        sync.Mutex
	live      *subjects.State
	snapshot  *subjects.State // a clone of live, or nil if live has changed since
	changed   chan struct{}   // closed and replaced at each record
	awaited   string          // this instance's latest transaction
	committed bool            // whether that transaction has been read
	tail      tail
	past      subjects.History
}

func (s *Store) newReplica() *replica {
	return &replica{live: subjects.New(s.o.State), changed: make(chan struct{})}
}

func (r *replica) close() {
	if r.table != nil {
		r.table.Close()
	}
}

func (r *replica) state() *subjects.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.snapshot == nil {
		r.snapshot = r.live.Clone()
	}
	return r.snapshot
}

func (r *replica) apply(record *kgo.Record) error {
	// A copy has the header but not the transaction. Its source may go on assigning ids, so it is another registry too. Weir's mirror
	// is the exception: the topic is read-only until the copying has ended for good.
	own, copied, transaction := false, false, ""
	for _, h := range record.Headers {
		if h.Key == header {
			own, transaction = record.Attrs.IsTransactional() || r.isMirrored(record.Offset), string(h.Value)
			copied = !own
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.tail.advance(record) {
		return nil
	}
	r.past.Successor = r.past.Successor || copied
	r.snapshot, r.committed = nil, r.committed || transaction != "" && transaction == r.awaited
	close(r.changed)
	r.changed = make(chan struct{})
	return r.live.Apply(subjects.Record{
		Key: record.Key, Value: record.Value, Timestamp: record.Timestamp.UnixMilli(), Offset: record.Offset, Foreign: !own,
	})
}

// isMirrored reports whether Weir's mirror has written an offset.
func (r *replica) isMirrored(offset int64) bool {
	return r.log.Origin.ReadOnly() || slices.ContainsFunc(r.log.CopiedEnds(0), func(end int64) bool { return offset < end })
}

// expect watches for a transaction from now on.
func (r *replica) expect(transaction string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaited, r.committed = transaction, false
}

// progress returns a channel that is closed at the next record, and whether the expected transaction has been read.
func (r *replica) progress() (changed <-chan struct{}, committed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed, r.committed
}

func (r *replica) awaitExpected(ctx context.Context) error {
	for {
		changed, committed := r.progress()
		if committed {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("read the commit back: %w", ctx.Err())
		}
	}
}

// load reads the topic from its start and replaces the replica. lost says that the topic lacks records that it has had.
func (s *Store) load(ctx context.Context, lost bool) error {
	log, err := s.describe(ctx)
	if err != nil {
		return err
	}
	if !log.Origin.ReadOnly() { // a mirror sets the configs after it has created the topic, and no retention applies until the promotion
		if err := s.checkTopic(ctx); err != nil {
			return err
		}
	}
	old, r := s.replica.Load(), s.newReplica()
	r.log, r.past = log, subjects.History{Log: log.ID.String(), Successor: len(log.Origin.Sources) > 0}
	r.table, err = kafka.OpenTable(ctx, s.o.Cluster, s.o.Topic, func(record *kgo.Record) {
		if err := r.apply(record); err != nil {
			s.Counts.Skipped.Add(1)
			s.log.Error("skipping a record that cannot be read", slog.Int64("offset", record.Offset), slog.Any("error", err))
		}
	})
	if err != nil {
		return err
	}
	r.succeed(old.state(), lost, s.predecessor)
	if !log.Origin.ReadOnly() && r.state().ShowsLoss(r.history()) {
		s.log.Warn("the topic was restored, moved, replaced or truncated, and may lack schemas; new ids begin after a gap")
	}
	s.replica.Store(r)
	old.close()
	return nil
}

// errMissing is not permanent for the start, where a broker may not know the new topic yet.
var errMissing = errors.New("the topic does not exist, and records cannot be read without their schemas; restore it. To go on " +
	"without them, create it with one partition, cleanup.policy=compact and max.message.bytes=" + strconv.Itoa(maxRecordSize))

// catchUp reads all committed records. It loads the topic again if that was replaced, promoted or truncated, or its reader has failed.
func (s *Store) catchUp(ctx context.Context) error {
	r := s.replica.Load()
	same, lost, err := s.compare(ctx, r)
	if err != nil {
		return err
	}
	if !same || r.table.Err() != nil {
		return s.load(ctx, lost)
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return r.table.AwaitCommitted(ctx)
}

// follow answers calls of Refresh, and checks the topic at intervals.
func (s *Store) follow(ctx context.Context) {
	failures, foreign := 0, s.State().Foreign()
	for {
		waiting := s.awaitRefreshes(ctx)
		err := s.catchUp(ctx)
		if ctx.Err() != nil {
			return
		}
		if failures++; err == nil {
			failures = 0
		}
		s.noteOutage(err, failures)
		for _, done := range waiting {
			done <- err
		}
		state := s.State()
		if state.Foreign() && !foreign {
			s.log.Error("another registry has written to the topic; this one has stopped writing", slog.Any("reason", state.CheckOwned()))
		}
		foreign = state.Foreign()
	}
}

func (s *Store) awaitRefreshes(ctx context.Context) []chan error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	select {
	case done := <-s.refreshes:
		return drain([]chan error{done}, s.refreshes)
	case <-ctx.Done():
		return nil
	}
}

// noteOutage begins an outage at the second failure in a row, so that one lost request does not fail later reads.
func (s *Store) noteOutage(err error, failures int) {
	if failures >= 2 && s.outage.Swap(&err) == nil {
		s.log.Error("cannot read the topic; serving the known schemas and retrying", slog.Any("error", err))
	}
	if failures == 0 && s.outage.Swap(nil) != nil {
		s.log.Info("the topic can be read again")
	}
}
