package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

func (s *Sink) join(alive context.Context) error {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(s.Group), kgo.ConsumeTopics(s.Topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.FetchMaxWait(fetchWait), kgo.AdjustFetchOffsetsFn(s.begin), kgo.KeepControlRecords(),
		kgo.OnPartitionsAssigned(s.assigned), kgo.OnOffsetsFetched(s.fetched),
	}
	if s.Regex {
		opts = append(opts, kgo.ConsumeRegex())
	}
	ctx, opts := context.WithoutCancel(alive), append(opts, s.Options...)
	s.joined = make(chan struct{})
	var err error
	if s.letter = nil; s.Letters == "" || s.keeper != nil {
		s.cl, err = s.Cluster.Client(ctx, opts...)
		close(s.joined)
		return err
	}
	opts = append(opts, kgo.TransactionalID(s.ID), kgo.TransactionTimeout(s.Timeout))
	if s.letter, err = s.Cluster.Session(ctx, opts...); err != nil {
		return err
	}
	s.cl = s.letter.Client()
	close(s.joined)
	return s.fence(alive)
}

// client returns the client to its own callbacks.
func (s *Sink) client() *kgo.Client {
	<-s.joined
	return s.cl
}

// fence ends the transaction that the task had open where it ran before. Until then, the group
// does not tell its offsets.
func (s *Sink) fence(ctx context.Context) error {
	_, _, err := s.cl.ProducerID(ctx)
	if err == nil {
		return nil
	}
	s.cl.CloseAllowingRebalance()
	if errors.Is(err, kerr.InvalidTransactionTimeout) {
		if longest, err := kafka.MaxTxnTimeout(ctx, s.Cluster, s.ID); err == nil && longest < s.Timeout {
			s.Timeout = longest
			return errRejoin
		}
	}
	return fmt.Errorf("producer %s: %w", s.ID, err)
}

// errPutOut ends a task that begins anew.
var errPutOut = errors.New("the group went on without this task, which begins anew where others have come to")

// assigned notes as whom the task has its partitions. A member that is put out of the group while it joins again becomes
// another one, and the client reads on as if nobody had had its partitions meanwhile.
func (s *Sink) assigned(_ context.Context, cl *kgo.Client, _ map[string][]int32) {
	member, _ := cl.GroupMetadata()
	s.mu.Lock()
	s.member = cmp.Or(s.member, member)
	s.mu.Unlock()
	if err := s.holds(member); err != nil {
		s.halt(err)
	}
}

// holds keeps back offsets of another membership.
func (s *Sink) holds(member string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if member != s.member {
		return errPutOut
	}
	return nil
}

func (s *Sink) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	if s.letter != nil {
		_, _ = s.letter.End(ctx, kgo.TryAbort) // else it ends in time
	}
	s.cl.AllowRebalance()
	_ = s.cl.LeaveGroupContext(ctx) // its session ends by itself
	s.cl.CloseAllowingRebalance()
}
