package topicstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// describe returns the lineage of the topic.
func (s *Store) describe(ctx context.Context) (log kafka.Lineage, _ error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	resp, err := kafka.MetadataWithOrigins(ctx, s.cl, []string{s.o.Topic})
	if err != nil {
		return log, err
	}
	if len(resp.Topics) != 1 {
		return log, errMissing
	}
	t := &resp.Topics[0]
	log, err = kafka.LineageOf(resp, t)
	return log, cmp.Or(s.checkPartitions(t), err)
}

// leaderEpoch asks the leader itself. The epoch in the metadata may be stale, and would hide a recovery.
func (s *Store) leaderEpoch(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ends, err := kafka.Check(kadm.NewClient(s.cl).ListEndOffsets(ctx, s.o.Topic))
	if err != nil {
		return 0, fmt.Errorf("end of %s: %w", s.o.Topic, err)
	}
	return ends[s.o.Topic][0].LeaderEpoch, nil
}

// tail is how far a replica has read.
type tail struct {
	last *kafka.Anchor // nil before the first record
	// checked is the last record that was found in the log again. If the log is truncated and grows back between two checks, the
	// reader goes on with the new records, and last alone would prove nothing.
	checked *kafka.Anchor
	rewound bool // the reader was sent back to an earlier offset
}

// advance reports whether a record follows those before it.
func (t *tail) advance(record *kgo.Record) bool {
	if t.rewound = t.rewound || t.last != nil && record.Offset <= t.last.Offset; !t.rewound {
		t.last = new(kafka.AnchorOf(record))
	}
	return !t.rewound
}

// compare reports whether a replica is proven to be still that of the topic, and if not, whether the topic lacks records that the replica has.
func (s *Store) compare(ctx context.Context, r *replica) (same, lost bool, _ error) {
	log, err := s.describe(ctx)
	if err != nil {
		return false, false, err
	}
	r.mu.Lock()
	t := r.tail
	r.mu.Unlock()
	if log.ID != r.log.ID || t.rewound {
		return false, true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for _, a := range slices.Compact([]*kafka.Anchor{t.checked, t.last}) {
		if a == nil {
			continue
		}
		if lost, err := s.isLost(ctx, *a); lost || err != nil {
			return false, lost, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// A topic can be filled and promoted between two calls.
	moved := log.Origin.ReadOnly() != r.log.Origin.ReadOnly() || !slices.Equal(log.CopiedEnds(0), r.log.CopiedEnds(0))
	if !moved {
		r.tail.checked = t.last
	}
	return !moved, false, nil
}

// isLost waits for a leader that can tell, until ctx is done.
func (s *Store) isLost(ctx context.Context, a kafka.Anchor) (lost bool, err error) {
	for failures := 1; ; failures++ {
		lost, err = a.Lost(ctx, s.cl, s.o.Topic, 0)
		if err == nil || isPermanent(err) || !(env.Backoff{Min: 20 * time.Millisecond, Max: time.Second}).Wait(ctx, s.o.Clock, failures) {
			return lost, err
		}
	}
}

// succeed hands the knowledge of an instance to a replica that it has just loaded.
func (r *replica) succeed(earlier *subjects.State, lost bool, p predecessor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live.KeepIDs(earlier); lost {
		r.live.SuspectLoss()
	}
	r.snapshot = nil
	if r.tail.last == nil {
		r.past.Successor, r.past.MaybeSuccessor = r.past.Successor || p == knownPredecessor, p == possiblePredecessor
	}
}

func (r *replica) history() subjects.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.past
}

func (s *Store) transactionalID() string { return "weir-registry-" + s.o.Topic }

// predecessor says whether a registry has written to an earlier topic of the same name.
type predecessor int8

const (
	noPredecessor predecessor = iota
	possiblePredecessor
	knownPredecessor
)

// findPredecessor decides about a missing or empty topic. The witness is the registry's transactional id, which outlasts the topic.
func (s *Store) findPredecessor(ctx context.Context) (predecessor, error) {
	if log, err := s.describe(ctx); err == nil {
		if ends, _ := kadm.NewClient(s.cl).ListEndOffsets(ctx, s.o.Topic); ends[s.o.Topic][0].Offset > 0 || log.Origin.ReadOnly() {
			return noPredecessor, nil // the records tell
		}
	}
	if used, err := s.wasUsed(ctx); used || err != nil {
		return knownPredecessor, err
	}
	if expired, err := s.mayHaveExpired(ctx); expired || err != nil {
		return possiblePredecessor, err
	}
	if restored, err := s.mayBeRestored(ctx); restored || err != nil {
		return possiblePredecessor, err
	}
	return noPredecessor, nil
}

// mayBeRestored reports whether the cluster may be a copy from before a registry's first start, which has no trace of that registry. All
// partitions of such a copy are in a later leader epoch than their first.
func (s *Store) mayBeRestored(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	topics, err := kafka.DescribeTopics(ctx, s.cl, nil)
	if err != nil {
		return false, fmt.Errorf("list the topics: %w", err)
	}
	return slices.ContainsFunc(topics, func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.LeaderEpoch > 0 })
	}), nil
}

// mayHaveExpired reports whether the cluster may have forgotten a transactional id. It has not if it has no transaction log, or if that still
// begins with its first records, and they are recent. A log that the user may not describe can be of any age.
func (s *Store) mayHaveExpired(ctx context.Context) (may bool, _ error) {
	const topic = "__transaction_state"
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	adm := kadm.NewClient(s.cl)
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, topic))
	var firsts kadm.ListedOffsets
	if err == nil {
		firsts, err = kafka.Check(adm.ListOffsetsAfterMilli(ctx, 0, topic))
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return false, nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("find the age of %s: %w", topic, err)
	}
	for partition, first := range firsts[topic] {
		isOld := s.o.Clock.Now().Sub(time.UnixMilli(first.Timestamp)) > subjects.MarkLifetime
		may = may || ends[topic][partition].Offset > 0 && (first.Offset > 0 || isOld)
	}
	return may, nil
}

// wasUsed reports whether the cluster knows the registry's transactional id. It asks all brokers: looking for the id's coordinator would
// create the transaction log, which a registry that only reads does not need.
func (s *Store) wasUsed(ctx context.Context) (used bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.cl); err != nil || !slices.ContainsFunc(versions.ApiKeys, isListTransactions) {
		return false, err // Kafka has it since 3.0
	}
	for _, shard := range s.cl.RequestSharded(ctx, kmsg.NewPtrListTransactionsRequest()) {
		resp, ok := shard.Resp.(*kmsg.ListTransactionsResponse)
		if shard.Err == nil && ok {
			shard.Err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if shard.Err != nil {
			return false, fmt.Errorf("list the transactional ids: %w", shard.Err)
		}
		used = used || slices.ContainsFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return t.TransactionalID == s.transactionalID()
		})
	}
	return used, nil
}

func isListTransactions(k kmsg.ApiVersionsResponseApiKey) bool {
	return k.ApiKey == kmsg.ListTransactions.Int16()
}

// keepMarked writes the mark without waiting for a change, so that a loss that only this instance has seen outlasts it.
func (s *Store) keepMarked(ctx context.Context) {
	for failures := 0; (env.Backoff{Min: checkInterval, Max: time.Hour}).Wait(ctx, s.o.Clock, failures+1); {
		if s.Err() != nil || s.replica.Load().log.Origin.ReadOnly() {
			continue
		}
		err := s.Mark(ctx)
		if failures++; err == nil || !isPermanent(err) {
			failures = 0
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			s.log.Warn("cannot record the history of the topic; retrying", slog.Any("error", err))
		}
	}
}

// Mark writes the records of [subjects.State.Mark] if they are due.
func (s *Store) Mark(ctx context.Context) error {
	r := s.replica.Load()
	if !r.state().NeedsMark(r.history(), s.o.Clock.Now()) {
		return nil
	}
	if err := r.log.CheckPromoted(s.o.Topic); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	u := &update{done: make(chan error, 1), command: func(*subjects.State) ([]subjects.Record, error) { return nil, nil }} // the writer adds them
	defer u.abandon()
	return submit(ctx, s, s.updates, u, u.done)
}
