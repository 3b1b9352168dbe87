package service

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// layout returns a hash of the topics and partitions of a plan. It is the same in all services that have the same plan, and never 0.
func (p *plan) layout() uint64 {
	h := fnv.New64a()
	_, _ = h.Write(fmt.Append(nil, p.commands)) // a hash does not fail
	for n, logs := range p.logs {
		for _, l := range logs {
			_, _ = h.Write(fmt.Appendf(nil, " %d-%d", l.Number, n))
		}
	}
	return h.Sum64() | 1
}

// verify returns an error unless the cluster has this layout at some time during the call. If it has another one, the service replans.
func (s *Service) verify(ctx context.Context, layout uint64) (err error) {
	defer func() {
		if err != nil {
			s.tiers.notify()
		}
	}()
	table := s.table.Load()
	// A deleted list has no new tiers.
	if err := table.AwaitCommitted(ctx); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	p, _, err := s.describe(ctx, s.tiers.list())
	if err == nil && (table.outdated(p) || p.layout() != layout) {
		return errors.New("the tiers or their partitions have changed")
	}
	return err
}

// replanPoll is how often a request checks whether the service has replanned.
const replanPoll = 100 * time.Millisecond

// currentPlan waits for a plan that has all partitions.
func (s *Service) currentPlan(ctx context.Context) (*plan, error) {
	for {
		p := s.plan.Load()
		err := s.verify(ctx, p.layout())
		if err == nil {
			return p, nil
		}
		if !env.Sleep(ctx, s.env.Clock, replanPoll) {
			return nil, err
		}
	}
}

// replanKey is not a valid topic name, so its tombstone in the list of tiers removes no tier.
const replanKey = "(replan)"

// announce makes all services replan, also those of earlier versions and those without a partition: they all watch the list of tiers.
func (s *Service) announce(ctx context.Context) {
	s.cl.Produce(ctx, &kgo.Record{Topic: delayformat.TierTopic, Key: []byte(replanKey)}, func(_ *kgo.Record, err error) {
		if err != nil && ctx.Err() == nil {
			s.log.Warn("cannot notify the other instances that the tiers have changed; records with a delay.id wait until they notice",
				slog.Duration("within", replanInterval), slog.Any("error", err))
		}
	})
}
