package consumer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/kafka"
)

// commits commits from time to time.
func (s *session) commits(ctx context.Context) {
	tick := time.NewTicker(s.c.CommitInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.full:
		}
		err := s.commit(ctx)
		switch {
		case err == nil, ctx.Err() != nil:
		case kafka.IsFatal(err):
			s.fail(err)
			return
		case kafka.IsRetriable(err): // a rebalance
			s.c.Logger.Debug("progress is committed later", slog.Any("error", err))
		default:
			s.c.Logger.Warn("cannot commit for now", slog.Any("error", err))
		}
	}
}

// commit commits the progress of all partitions.
func (s *session) commit(ctx context.Context) error {
	s.committing.Lock()
	defer s.committing.Unlock()
	for {
		err := s.commitOnce(ctx)
		if !errors.Is(err, kerr.OffsetMetadataTooLarge) {
			return err
		}
		s.mu.Lock()
		shrunk := s.flow.ShrinkMetadata()
		s.mu.Unlock()
		if !shrunk {
			return fmt.Errorf("%w; raise offset.metadata.max.bytes of the brokers to 4096", err)
		}
		s.c.Logger.Warn("commits keep the attempts of fewer records; raise offset.metadata.max.bytes of the brokers to 4096")
	}
}

func (s *session) commitOnce(ctx context.Context) error {
	if s.c.ExactlyOnce {
		return s.transact(ctx)
	}
	s.mu.Lock()
	commits := s.flow.Progress(&flow.Load{})
	s.mu.Unlock()
	return s.commitOffsets(ctx, commits)
}

func (s *session) commitOffsets(ctx context.Context, commits []flow.Commit) error {
	if len(commits) == 0 {
		return nil
	}
	if err := s.topics.checkIDs(ctx, s.cl, commits); err != nil {
		return err
	}
	if err := kafka.CommitOffsets(ctx, s.cl, offsets(commits), s.holds(commits)); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	s.committed(commits)
	return nil
}

func (s *session) committed(commits []flow.Commit) {
	s.mu.Lock()
	s.flow.Committed(commits)
	s.after()
}

// holds tells whether the member still has the partitions of some progress. Others may have gone on in those that it lost.
func (s *session) holds(commits []flow.Commit) kafka.CheckMember {
	return func(member string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, c := range commits {
			if c.Gone() || s.guard.Check(member) != nil { // the group would say so to the generation that had it
				return fmt.Errorf("%s-%d was lost: %w", c.Topic, c.Partition, kerr.IllegalGeneration)
			}
		}
		return nil
	}
}

func offsets(commits []flow.Commit) []kafka.Offset {
	all := make([]kafka.Offset, len(commits))
	for i, c := range commits {
		all[i] = kafka.Offset{Topic: c.Topic, Partition: c.Partition, Next: c.Next, Metadata: c.Metadata}
	}
	return all
}

// exactly is the producer of transactions.
type exactly struct {
	id   string
	unit *kafka.TxnProducer // nil before the first, and after one whose end is not known
	// doubt is the progress in a transaction that may have been committed. What it led to is still in the flow.
	doubt []flow.Commit
}

func (e *exactly) close() {
	if e.unit != nil {
		e.unit.Close()
	}
}

const (
	// transactionTimeout is how long a transaction may take, and readers wait for one of a consumer that is gone.
	transactionTimeout = time.Minute
	// mostResults is how many records one transaction has, about.
	mostResults = 10_000
	// mostBytes is how large it is, about. A slow line takes it in time.
	mostBytes = 4 << 20
	// fewResults are sent one by one, to find the one that is refused.
	fewResults = 200
)

// transact commits progress and what it led to in transactions. Nobody reads one without the other, and a member that
// was put out of the group cannot commit.
func (s *session) transact(ctx context.Context) error {
	for most := mostResults; ; {
		if err := s.producer(ctx); err != nil {
			return err
		}
		s.mu.Lock()
		load := flow.Load{Records: most, Bytes: mostBytes}
		commits := s.flow.Progress(&load)
		s.mu.Unlock()
		var records []*Record
		var of []*flow.Item // whose they are
		for _, it := range load.Items {
			for _, r := range it.Past.Results {
				// Without a context it would keep ctx, which may have ended when it is sent again.
				r.Context = cmp.Or(r.Context, s.life) //nolint:fatcontext // nothing is nested
				records, of = append(records, r), append(of, it)
			}
		}
		if len(records) == 0 { // the group fences offsets alone just as well
			return s.commitOffsets(ctx, commits)
		}
		err := s.transaction(ctx, commits, records, most == fewResults)
		refused := kafka.RejectedError(nil)
		switch {
		case err == nil:
			s.committed(commits)
			if !load.More {
				return nil
			}
			most = mostResults
		case !errors.As(err, &refused):
			return err
		case most == mostResults:
			most = fewResults
		default:
			if err := s.replace(of, refused); err != nil {
				return err
			}
		}
	}
}

// replace finds other ends for records that lead to something that is refused.
func (s *session) replace(of []*flow.Item, refused kafka.RejectedError) error {
	seen := map[*flow.Item]bool{}
	for i, why := range refused {
		if seen[of[i]] {
			continue
		}
		seen[of[i]] = true
		if hopeless(of[i], why) {
			return why
		}
		if _, err := s.refused(of[i], why); err != nil {
			return err
		}
	}
	return nil
}

// transaction sends records and commits progress. After an error nothing of it counts, unless the doubt says that it may.
func (s *session) transaction(ctx context.Context, commits []flow.Commit, records []*Record, alone bool) error {
	u := s.exactly.unit
	err := u.Send(ctx, records, alone)
	if err == nil {
		err = s.topics.checkIDs(ctx, s.cl, commits)
	}
	if err == nil {
		err = u.AddOffsets(ctx, s.c.Group, s.cl, offsets(commits), s.holds(commits))
	}
	if err != nil {
		if u.Abort(ctx) != nil {
			s.renew()
		}
		return err
	}
	if err = u.Commit(ctx); err != nil {
		s.exactly.doubt = commits
		s.renew()
	}
	return err
}

// renew gives up a producer that cannot know how its transaction ended. The next one ends it.
func (s *session) renew() {
	s.exactly.unit.Close()
	s.exactly.unit = nil
}

// producer opens the producer, if there is none, and finds out about the doubt.
func (s *session) producer(ctx context.Context) error {
	e := &s.exactly
	if e.unit != nil {
		return nil
	}
	if e.id == "" {
		e.id = s.c.Group + "-" + rand.Text()[:12]
	}
	unit, err := kafka.OpenTxnProducer(ctx, s.c.cluster(), e.id, transactionTimeout, kgo.ProducerBatchMaxBytesFn(s.topics.batch))
	if err != nil {
		return err
	}
	if len(e.doubt) > 0 {
		counts, err := s.counts(ctx, e.doubt)
		if err != nil {
			unit.Close()
			return err
		}
		if counts {
			s.committed(e.doubt)
		}
		e.doubt = nil
	}
	e.unit = unit
	return nil
}

// counts reports whether a transaction was committed, which is over by now: then the group has its offsets.
func (s *session) counts(ctx context.Context, commits []flow.Commit) (bool, error) {
	all, err := kadm.NewClient(s.cl).FetchOffsets(kadm.RequireStable(ctx), s.c.Group)
	if err != nil {
		return false, fmt.Errorf("offsets of the group: %w", err)
	}
	counts := false
	for _, c := range commits {
		s.mu.Lock()
		gone, repeats := c.Gone(), c.Repeats()
		s.mu.Unlock()
		if gone { // others commit there
			continue
		}
		o, ok := all.Lookup(c.Topic, c.Partition)
		if ok && o.Err != nil {
			return false, fmt.Errorf("offset of %s-%d: %w", c.Topic, c.Partition, o.Err)
		}
		// All partitions must match: an earlier commit whose response was lost may have had the same offset for one of them.
		if !ok || o.At != c.Next || o.Metadata != c.Metadata {
			return false, nil
		}
		counts = counts || !repeats // if nothing tells, results are sent again rather than lost
	}
	return counts, nil
}
