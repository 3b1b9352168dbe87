package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/connect/internal/sinkorder"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// A task can merge and sweep only the partitions that it has. So while keys move between partitions, and for a sweep, the other tasks
// leave the group, and task 0 reads alone.
//
// The connector's state has two times. Any task raises the first, before it writes a record that needs it. Task 0 copies that to the
// second once it has written all that the topics had by then. The group itself shows task 0 that the others have left.
//
// The rejected alternative is to let the tasks wait for each other's commits, which is slower than one task.
const (
	aloneUntilKey  = "alone until"
	alonePassedKey = "alone passed"

	// moveTime is how long producers may take to notice added partitions: twice the default of metadata.max.age.ms.
	moveTime = 10 * time.Minute
)

// aloneState has the two times, in milliseconds.
type aloneState struct {
	until, passed int64
	ends          map[string][]int64 // that task 0 has listed after until; nil before that
}

func (a *aloneState) isActive() bool { return a.until > a.passed }

func (s *Sink) sharesTopics() bool { return s.overwriter != nil && s.Tasks > 1 && s.State != nil }

func (s *Sink) loadAlone(ctx context.Context) (a aloneState, _ error) {
	until, untilErr := s.State.Get(ctx, aloneUntilKey)
	passed, passedErr := s.State.Get(ctx, alonePassedKey)
	if err := errors.Join(untilErr, passedErr); err != nil {
		return a, fmt.Errorf("read the sink's state: %w", err)
	}
	a.until, _ = strconv.ParseInt(until, 10, 64) // a missing value is 0
	a.passed, _ = strconv.ParseInt(passed, 10, 64)
	return a, nil
}

// requestAlone makes task 0 read alone the records of the past, and those of some time to come.
func (s *Sink) requestAlone(ctx context.Context, d time.Duration) error {
	a, err := s.loadAlone(ctx)
	if until := max(time.Now().Add(d).UnixMilli(), a.passed+1); err == nil && until > a.until {
		return s.State.Set(ctx, aloneUntilKey, strconv.FormatInt(until, 10))
	}
	return err
}

// goAlone is requestAlone for the poll loop. It returns errRejoin in the tasks that must leave.
func (s *Sink) goAlone(ctx context.Context, d time.Duration) error {
	if s.sharesTopics() && (d > 0 || !s.order.Alone) {
		if err := s.requestAlone(ctx, d); err != nil {
			return err
		}
	}
	return s.refreshAlone(ctx)
}

// refreshAlone follows the requests of other tasks.
func (s *Sink) refreshAlone(ctx context.Context) error {
	if !s.sharesTopics() {
		s.order.Alone = s.Tasks <= 1
		return nil
	}
	a, err := s.loadAlone(ctx)
	switch {
	case err != nil:
		return err
	case a.isActive() && s.Number > 0:
		return errRejoin
	case a.until == s.order.alone.until:
		a.ends = s.order.alone.ends
	}
	s.order.alone, s.order.Alone = a, a.isActive()
	return nil
}

// awaitTurn keeps a task out of its group while task 0 reads alone.
func (s *Sink) awaitTurn(ctx context.Context, started func()) error {
	if !s.sharesTopics() || s.Number == 0 {
		return nil
	}
	for began, reported := time.Now(), false; ; {
		a, err := s.loadAlone(ctx)
		if err != nil || !a.isActive() {
			if reported {
				stall.Report(ctx, stall.Cause{Kind: stall.Blocked})
			}
			return err
		}
		merges, _ := s.State.Get(ctx, mergesKey) // then this is no stall; the next round reports an error
		if started(); !reported && merges != "true" && time.Since(began) >= longWait {
			reported = true
			stall.Report(ctx, stall.Cause{
				Kind: stall.Blocked, Partial: true, Text: "task 0 reads all partitions for a while, because keys have moved between them or rows must be deleted",
				Advice: "This task continues when task 0 has caught up, and no earlier than ten minutes after partitions were added or the type of a key has changed.",
			})
		}
		if !env.Sleep(ctx, env.RealClock(), waitCheckInterval) {
			return nil
		}
	}
}

// endAlone lets the other tasks return once task 0 has written the records that it had to read alone.
func (s *Sink) endAlone(ctx context.Context) error {
	a := &s.order.alone
	if !a.isActive() || s.order.mergesTopics || time.Now().UnixMilli() <= a.until || len(s.order.targets) == 0 || s.hasOtherMembers(ctx) {
		return nil
	}
	for _, topic := range slices.Sorted(maps.Keys(s.order.targets)) {
		if ends := a.ends[topic]; ends == nil || slices.Contains(ends, sinkorder.Unlisted) {
			if a.ends == nil {
				a.ends = map[string][]int64{}
			}
			maps.Copy(a.ends, s.reader().Ends(ctx, topic))
		}
		if owned, ends := s.ownedOf(topic), a.ends[topic]; len(owned) > 0 && (ends == nil || len(owned) < len(ends) || !s.hasWritten(ctx, owned, ends)) {
			return nil
		}
	}
	if err := s.State.Set(ctx, alonePassedKey, strconv.FormatInt(a.until, 10)); err != nil {
		return err
	}
	return s.refreshAlone(ctx)
}

// hasOtherMembers reports whether task 0 may still lack partitions, which may be those of a topic that it has not met.
func (s *Sink) hasOtherMembers(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, assignmentCheckTimeout)
	defer cancel()
	if kafka.WantsConsumerProtocol(s.cl) {
		groups, err := kadm.NewClient(s.cl).DescribeConsumerGroups(limited, s.Group)
		if g := groups[s.Group]; err == nil && g.Err == nil {
			return g.State != "Stable" || len(g.Members) != 1 || s.isResuming()
		}
	}
	groups, err := kadm.NewClient(s.cl).DescribeGroups(limited, s.Group)
	g := groups[s.Group]
	return err != nil || g.State != "Stable" || len(g.Members) != 1 || s.isResuming()
}

func (s *Sink) isResuming() bool {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	return s.resuming.Load() || len(s.ownerships) > 0
}

// checkMoves has task 0 read alone if the keys of a newly assigned topic may be in two partitions, and notes that in its state.
func (s *Sink) checkMoves(ctx context.Context, topic string, partitions int, state *topicState) error {
	if !s.sharesTopics() || partitions <= state.Checked {
		return nil
	}
	switch _, overwrites := s.overwriter.TargetOf(topic); {
	case !overwrites:
		return nil
	case state.Checked > 0 || state.Partitions > 0 && state.Partitions < partitions:
		state.Checked = partitions
		return s.requestAlone(ctx, moveTime)
	}
	if state.Checked = partitions; s.reader().HasMovedKeys(ctx, topic, partitions) {
		return s.requestAlone(ctx, 0)
	}
	return nil
}
