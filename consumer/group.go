package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// errMoved is why the context of a handler ends.
var errMoved = errors.New("the partition belongs to another member, or the consumer stops")

// owner is what the session has for a partition.
type owner struct {
	ctx context.Context //nolint:containedctx // of the handlers of the partition, while it is assigned
	end context.CancelCauseFunc
}

// ownerOf returns what the session has for a partition that was assigned.
func ownerOf(p *flow.Part) *owner {
	o, _ := p.Owner.(*owner)
	return o
}

// assigned adds partitions, before the client fetches them.
func (s *session) assigned(ctx context.Context, cl *kgo.Client, assigned map[string][]int32) {
	var stale []*flow.Part
	s.guard.Observe(cl, func() {
		s.mu.Lock()
		stale = s.flow.Parts()
		s.mu.Unlock()
		if len(stale) > 0 {
			s.lose(stale)
		}
	})
	if len(stale) > 0 {
		member, _ := cl.GroupMetadata()
		defer s.forceRejoin(ctx, member)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, partitions := range assigned {
		for _, partition := range partitions {
			o := &owner{}
			o.ctx, o.end = context.WithCancelCause(s.life) //nolint:fatcontext // each is of the session
			s.flow.Assign(flow.Place{Topic: topic, Partition: partition}, o)
		}
	}
}

// forceRejoin leaves the group without telling the client. The client then loses all its partitions, rejoins and
// resumes from the committed offsets.
func (s *session) forceRejoin(ctx context.Context, member string) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = s.c.Group
	who := kmsg.NewLeaveGroupRequestMember()
	who.MemberID = member
	req.Members = append(req.Members, who)
	for {
		resp, err := req.RequestWith(ctx, s.cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			return
		}
		s.c.Logger.Warn("cannot join the group anew for now", slog.Any("error", err))
		if !env.Sleep(ctx, env.RealClock(), askAgain) {
			return
		}
	}
}

// fetched notes what the group has committed of new partitions.
func (s *session) fetched(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(time.Now())
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.Offset < 0 || p.ErrorCode != 0 {
					continue
				}
				metadata := ""
				if p.Metadata != nil {
					metadata = *p.Metadata
				}
				s.flow.Begin(flow.Place{Topic: t.Topic, Partition: p.Partition}, p.Offset, metadata)
			}
		}
	}
	return nil
}

// begin says where partitions are read from. Nothing that waits to be tried again is passed over, even if the
// topics of others are read from their ends.
func (s *session) begin(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	fresh := map[string][]int32{}
	for topic, partitions := range offsets {
		for partition, from := range partitions {
			switch {
			case from.EpochOffset().Offset >= 0:
			case topic == s.topics.retry:
				partitions[partition] = kgo.NewOffset().AtStart()
			case s.c.ResetToEnd:
				fresh[topic] = append(fresh[topic], partition)
			}
		}
	}
	if len(fresh) == 0 {
		return offsets, nil
	}
	ends, err := s.ends(ctx, fresh)
	if err != nil {
		return nil, fmt.Errorf("ends of partitions: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ends.Each(func(o kadm.ListedOffset) {
		if slices.Contains(fresh[o.Topic], o.Partition) {
			next := s.flow.Start(flow.Place{Topic: o.Topic, Partition: o.Partition}, o.Offset)
			offsets[o.Topic][o.Partition] = kgo.NewOffset().At(next)
		}
	})
	return offsets, nil
}

// ends returns where partitions end, as soon as all of them tell. Brokers may not know yet of one that was just created.
func (s *session) ends(ctx context.Context, of map[string][]int32) (kadm.ListedOffsets, error) {
	for began := time.Now(); ; {
		ends, err := kadm.NewClient(s.cl).ListCommittedOffsets(ctx, slices.Collect(maps.Keys(of))...)
		for topic, partitions := range of {
			for _, partition := range partitions {
				if o, ok := ends.Lookup(topic, partition); err == nil && !ok {
					err = kerr.UnknownTopicOrPartition
				} else if err == nil {
					err = o.Err
				}
			}
		}
		if err == nil || kafka.IsFatal(err) && time.Since(began) > shown {
			return ends, err
		}
		s.c.Logger.Debug("partitions do not tell their ends for now", slog.Any("error", err))
		if !env.Sleep(ctx, env.RealClock(), look) {
			return nil, ctx.Err()
		}
	}
}

// commitTries bounds how often a commit is tried on which a rebalance waits.
const commitTries = 5

// parts returns those partitions that the flow has.
func (s *session) parts(of map[string][]int32) []*flow.Part {
	s.mu.Lock()
	defer s.mu.Unlock()
	var parts []*flow.Part
	for topic, partitions := range of {
		for _, partition := range partitions {
			if p := s.flow.Part(flow.Place{Topic: topic, Partition: partition}); p != nil {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// revoked gives partitions to other members. The group waits for it: the handlers that run come to their end, and
// their progress is committed.
func (s *session) revoked(ctx context.Context, _ *kgo.Client, revoked map[string][]int32) {
	parts := s.parts(revoked)
	if len(parts) == 0 {
		return
	}
	s.drain(parts)
	err := s.commit(ctx)
	for try := 1; err != nil && kafka.IsRetriable(err) && try < commitTries; try++ { // with the generation that the member has by then
		env.Sleep(ctx, env.RealClock(), time.Duration(try)*look)
		err = s.commit(ctx)
	}
	if err != nil {
		s.c.Logger.Warn("records of partitions that moved are not committed and come again", slog.Any("error", err))
	}
	s.drop(parts)
}

// lost forgets partitions that others may have already.
func (s *session) lost(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
	if parts := s.parts(lost); len(parts) > 0 {
		s.lose(parts)
	}
}

func (s *session) lose(parts []*flow.Part) {
	s.c.Logger.Warn("the group went on without this member; what it has not committed comes again", slog.Int("partitions", len(parts)))
	s.drop(parts)
}

// lastWait is how long handlers have after their contexts ended.
const lastWait = time.Second

// drain lets nothing more of some partitions begin, and waits for what runs. Handlers that take too long are told to
// stop by their contexts.
func (s *session) drain(parts []*flow.Part) {
	s.mu.Lock()
	for _, p := range parts {
		s.flow.Close(p, !s.paused)
	}
	s.mu.Unlock()
	if s.quiet(parts, s.c.StopTimeout) {
		return
	}
	s.c.Logger.Warn("handlers do not finish in time; their records come again", slog.Duration("timeout", s.c.StopTimeout))
	end(parts)
	s.quiet(parts, lastWait)
}

func end(parts []*flow.Part) {
	for _, p := range parts {
		ownerOf(p).end(errMoved)
	}
}

// quiet waits until nothing of some partitions runs or is on its way. It reports false after a time.
func (s *session) quiet(parts []*flow.Part, most time.Duration) bool {
	late := false
	timer := time.AfterFunc(most, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		late = true
		s.calm.Broadcast()
	})
	defer timer.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calming++
	defer func() { s.calming-- }()
	for _, p := range parts {
		for p.Busy() && !late {
			s.calm.Wait()
		}
	}
	return !late
}

// drop forgets partitions. Handlers that still run are told so, and what they return has no effect.
func (s *session) drop(parts []*flow.Part) {
	end(parts)
	s.mu.Lock()
	for _, p := range parts {
		s.flow.Drop(p)
	}
	s.after()
}
