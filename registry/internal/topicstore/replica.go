package topicstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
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
	own, transaction := false, ""
	for _, h := range record.Headers {
		if h.Key == header {
			own, transaction = record.Attrs.IsTransactional() || r.isMirrored(record.Offset), string(h.Value)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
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

// load reads the topic from its start and replaces the replica.
func (s *Store) load(ctx context.Context) error {
	log, err := s.lineage(ctx)
	if err != nil {
		return err
	}
	if !log.Origin.ReadOnly() { // a mirror sets the configs after it has created the topic, and no retention applies until the promotion
		if err := s.checkTopic(ctx); err != nil {
			return err
		}
	}
	old, r := s.replica.Load(), s.newReplica()
	r.log = log
	r.live.KeepIDs(old.state())
	r.table, err = kafka.OpenTable(ctx, s.o.Cluster, s.o.Topic, func(record *kgo.Record) {
		if err := r.apply(record); err != nil {
			s.Counts.Skipped.Add(1)
			s.log.Error("skipping a record that cannot be read", slog.Int64("offset", record.Offset), slog.Any("error", err))
		}
	})
	if err != nil {
		return err
	}
	s.replica.Store(r)
	old.close()
	return nil
}

// errMissing is not permanent for the start, where a broker may not know the new topic yet.
var errMissing = errors.New("the topic does not exist; restore it, or restart the registry to begin with an empty one")

func (s *Store) lineage(ctx context.Context) (kafka.Lineage, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	resp, err := kafka.MetadataWithOrigins(ctx, s.cl, []string{s.o.Topic})
	if err != nil {
		return kafka.Lineage{}, err
	}
	if len(resp.Topics) != 1 {
		return kafka.Lineage{}, errMissing
	}
	log, err := kafka.LineageOf(resp, &resp.Topics[0])
	return log, cmp.Or(s.checkPartitions(&resp.Topics[0]), err)
}

// catchUp reads all committed records. It loads the topic again if that was re-created or promoted, or its reader has failed.
func (s *Store) catchUp(ctx context.Context) (recreated bool, err error) {
	log, err := s.lineage(ctx)
	if err != nil {
		return false, err
	}
	r := s.replica.Load()
	recreated = log.ID.Topic != r.log.ID.Topic
	if recreated || log.Origin.ReadOnly() != r.log.Origin.ReadOnly() || r.table.Err() != nil {
		err := s.load(ctx)
		return recreated && err == nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return false, r.table.AwaitCommitted(ctx)
}

// follow answers calls of Refresh, and checks the topic at intervals.
func (s *Store) follow(ctx context.Context) {
	var marks sync.WaitGroup
	defer marks.Wait()
	failures, foreign := 0, s.State().Foreign()
	for {
		waiting := s.awaitRefreshes(ctx)
		recreated, err := s.catchUp(ctx)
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
		if recreated {
			s.log.Error("the topic was deleted and created again; serving its new content, and assigning no earlier id again")
			marks.Go(func() { s.markIDs(ctx) })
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

// markIDs writes the highest ids of a deleted topic to its successor, for the instances that start later.
func (s *Store) markIDs(ctx context.Context) {
	for ctx.Err() == nil {
		err := s.Update(ctx, func(state *subjects.State) ([]subjects.Record, error) {
			if state.Foreign() {
				return nil, nil // the takeover writes them
			}
			return state.MarkIDs(), nil
		})
		if err == nil {
			return
		}
		s.log.Warn("cannot record the highest ids; retrying", slog.Any("error", err))
		env.Sleep(ctx, s.o.Clock, readTimeout)
	}
}
