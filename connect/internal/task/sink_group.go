package task

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
)

// join creates the group member and, for transactional dead letters, the producer. The producer comes first: it aborts
// the transaction that the task's previous run left open, which would block fetching the group's offsets.
func (s *Sink) join(ctx context.Context) (err error) {
	if s.producer = nil; s.DLQTopic != "" && s.keeper == nil && s.dlq == nil {
		if s.producer, err = s.openProducer(ctx); err != nil {
			return err
		}
	}
	opts := []kgo.Opt{
		kgo.ConsumerGroup(s.Group), kgo.ConsumeTopics(s.Topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.FetchMaxWait(fetchWait), kgo.AdjustFetchOffsetsFn(s.adjustOffsets), kgo.KeepControlRecords(),
		kgo.MetadataMaxAge(logCheckInterval), // finds new topics and partitions; with Kafka's default, their records would wait for minutes
		kgo.OnPartitionsAssigned(s.assigned), kgo.OnOffsetsFetched(s.offsetsFetched), kgo.OnPartitionsLost(s.lost), kgo.WithHooks(&s.anchors),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { s.revoked(ctx, partitions) }),
	}
	if s.Regex { // the client skips only the topics that the brokers mark as internal
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeExcludeTopics("^"+regexp.QuoteMeta(appreport.Topic)+"$"))
	}
	s.joined, s.settled, s.owned = make(chan struct{}), make(chan struct{}, 1), map[plugin.Place]bool{}
	defer close(s.joined)
	if s.cl, err = s.Cluster.Client(context.WithoutCancel(ctx), append(opts, s.Options...)...); err != nil && s.producer != nil {
		s.producer.Close()
	}
	return err
}

// openProducer opens a producer for dead letters. It lowers s.Timeout to the broker's maximum if necessary.
func (s *Sink) openProducer(ctx context.Context) (*kafka.TxnProducer, error) {
	producer, timeout, err := kafka.OpenTxnProducerCapped(ctx, s.Cluster, s.ID, s.Timeout, s.Options...)
	if err != nil {
		return nil, err
	}
	s.Timeout = timeout
	return producer, nil
}

// client returns the client to its own callbacks.
func (s *Sink) client() *kgo.Client {
	<-s.joined
	return s.cl
}

// settle ends the wait of AwaitStart.
func (s *Sink) settle() {
	env.Notify(s.settled)
}

// assigned stops the task if it was expelled while it rejoined. Its supervisor restarts it.
func (s *Sink) assigned(_ context.Context, cl *kgo.Client, partitions map[string][]int32) {
	if len(partitions) > 0 {
		s.resuming.Store(true)
	} else if !s.ownsAny() { // otherwise adjustOffsets settles, also if a rebalance has interrupted it
		s.settle()
	}
	if s.guard.Observe(cl, nil) {
		s.buffer.abandon()
		s.stopPolling(kafka.ErrExpelled)
	}
	// If the broker assigns a topic before the client has loaded it, the client assigns it twice and rewinds it. The task
	// would repeat records, or take the rewind for a truncation.
	if s.setOwned(partitions, true) && kafka.WantsConsumerProtocol(cl) {
		s.Logger.Info("rejoining the group, because the client assigned partitions twice", slog.Any("partitions", partitions))
		s.stopPolling(errRejoin)
	}
}

// revoked flushes the buffer before partitions move.
func (s *Sink) revoked(ctx context.Context, partitions map[string][]int32) {
	s.setOwned(partitions, false)
	if err := s.flush(ctx, true); err != nil {
		s.stopPolling(err)
	}
}

// lost discards the buffer, because its partitions have already moved.
func (s *Sink) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	s.settle() // the client also calls this when it cannot join, and the next poll returns the error
	s.setOwned(partitions, false)
	if len(partitions) > 0 && s.buffer != nil {
		s.buffer.abandon()
		s.stopPolling(kafka.ErrExpelled)
	}
}

func (s *Sink) owns(tp plugin.Place) bool {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	return s.owned[tp]
}

func (s *Sink) ownsAny() bool {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(s.owned)), true)
}

// setOwned reports whether any of the partitions was owned before.
func (s *Sink) setOwned(partitions map[string][]int32, owned bool) (before bool) {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	for topic, indexes := range partitions {
		for _, i := range indexes {
			tp := plugin.Place{Topic: topic, Partition: i}
			before, s.owned[tp] = before || s.owned[tp], owned
			if !owned && s.overwriter != nil {
				s.ownerships = append(s.ownerships, ownership{Place: tp})
			}
		}
	}
	return before
}

// isAbortable reports whether a rebalance or a coordinator change made an offset commit fail. The task can then
// continue with the same client.
func isAbortable(err error) bool {
	return !errors.Is(err, kafka.ErrExpelled) && slices.ContainsFunc([]error{
		kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.StaleMemberEpoch, kerr.GroupIDNotFound, kerr.RebalanceInProgress,
		kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator, kerr.ConcurrentTransactions,
		kerr.UnknownServerError, kerr.TransactionAbortable,
	}, func(code error) bool { return errors.Is(err, code) })
}

// rewind makes the client fetch items again, and all that it has fetched after them. Otherwise the next commit would skip their aborted
// dead letters. ahead may be nil.
func (s *Sink) rewind(items []item, ahead *sinkBatch) {
	first := map[string]map[int32]kgo.EpochOffset{}
	note := func(r *kgo.Record) {
		if _, has := first[r.Topic][r.Partition]; has {
			return
		}
		if first[r.Topic] == nil {
			first[r.Topic] = map[int32]kgo.EpochOffset{}
		}
		first[r.Topic][r.Partition] = kgo.EpochOffset{Epoch: -1, Offset: r.Offset}
		if s.positions.Rewound(partitionOf(r), r.Offset); s.order != nil {
			s.order.Rewind(partitionOf(r), r.Offset)
		}
	}
	ahead = cmp.Or(ahead, &sinkBatch{})
	s.mu.Lock()
	for _, it := range slices.Concat(items, ahead.items) {
		note(it.from)
	}
	for r := range ahead.fetches.RecordsAll() {
		if ahead.merged && len(s.order.Held(partitionOf(r))) > 0 {
			r = s.order.Held(partitionOf(r))[0]
		}
		note(r)
	}
	s.mu.Unlock()
	s.cl.SetOffsets(first)
}

func (s *Sink) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if s.producer != nil {
		_ = s.producer.Abort(ctx) // otherwise the transaction times out
		s.producer.Close()
	}
	s.cl.AllowRebalance()
	_ = s.cl.LeaveGroupContext(ctx) // on error, the session times out
	s.cl.CloseAllowingRebalance()
}
