package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkorder"
	"github.com/weirstream/weir/connect/internal/sinksweep"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

const (
	// waitCheckInterval is how often a task looks into the partitions for which others wait.
	waitCheckInterval = time.Second
	// longWait is when a wait appears in the task's status.
	longWait = 10 * time.Second
)

// ordering drives a [sinkorder.Merger]. It belongs to the poll loop, and to the goroutine that decodes ahead while that runs.
type ordering struct {
	*sinkorder.Merger

	targets  map[string]string            // by topic, of those whose order matters
	since    map[sinkorder.Wait]time.Time // when each wait was first seen
	checked  time.Time
	reported bool

	alone  aloneState
	sweeps map[string]*sinksweep.State // by topic

	// See sink_moves.go. The maps are by topic.
	mergesTopics bool
	partitions   map[string]int // 0 if they could not be listed
	keyTypes     map[string]string
}

// ownership is a change of the task's partitions, which the client's callbacks leave for the poll loop.
type ownership struct {
	plugin.Place

	owned      bool
	next       int64
	partitions int // of the topic
}

func (s *Sink) newOrdering(ctx context.Context) *ordering {
	if s.overwriter == nil {
		return nil
	}
	convert := func(from *kgo.Record, to *plugin.Record) bool { return s.convert(ctx, s.original(from), to) == nil }
	return &ordering{
		Merger: sinkorder.New(convert), targets: map[string]string{}, sweeps: map[string]*sinksweep.State{},
		partitions: map[string]int{}, keyTypes: map[string]string{},
	}
}

func (s *Sink) noteOwnership(change ownership) {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	if s.overwriter != nil {
		s.ownerships = append(s.ownerships, change)
	}
}

// merges reports whether the records of a poll must pass through the merger.
func (s *Sink) merges() bool {
	s.ownedMu.Lock()
	defer s.ownedMu.Unlock()
	return s.order != nil && (len(s.ownerships) > 0 || s.order.IsNeeded())
}

func (s *Sink) canTake() bool { return s.order != nil && s.order.CanTake() }

// applyOwnerships tells the merger and the sweeps about the last rebalances.
func (s *Sink) applyOwnerships(ctx context.Context, b *sinkBatch) error {
	if !b.merged {
		return nil
	}
	s.ownedMu.Lock()
	changes := s.ownerships
	s.ownerships = nil
	s.ownedMu.Unlock()
	for _, c := range changes {
		if !c.owned {
			s.order.Revoke(c.Place)
			s.cl.ResumeFetchPartitions(byTopic([]plugin.Place{c.Place}))
			continue
		}
		target, ordered, err := s.targetOf(ctx, c.Topic)
		if err != nil {
			return err
		}
		if !ordered {
			continue
		}
		s.order.Assign(c.Place, c.next, c.partitions, target)
		s.order.partitions[c.Topic] = max(s.order.partitions[c.Topic], c.partitions)
		if err := s.checkResumed(ctx, c.Place, c.next); err != nil {
			return err
		}
	}
	if len(changes) == 0 {
		return nil
	}
	s.upkeepAt = time.Time{} // a sweep that is due may have to precede the next write
	if err := s.refreshAlone(ctx); err != nil {
		return err
	}
	return s.checkMergedTopics(ctx)
}

// targetOf returns the target of a topic, and whether the order of its records matters. That of replayed dead letters does not.
func (s *Sink) targetOf(ctx context.Context, topic string) (target string, ordered bool, _ error) {
	if target, known := s.order.targets[topic]; known || s.isRetryTopic(topic) {
		return target, known, nil
	}
	routed, _ := s.tryDeletion(topic)
	if target, ordered = s.overwriter.TargetOf(routed); !ordered {
		return "", false, nil
	}
	s.order.targets[topic] = target
	return target, true, s.storeTarget(ctx, topic, routed, target)
}

// merge gives the fetched records of a batch to the merger, and the batch those whose turn it is.
func (s *Sink) merge(ctx context.Context, b *sinkBatch) error {
	if s.order == nil {
		return nil
	}
	tookAhead := len(b.items) > 0
	b.fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		switch tp := (plugin.Place{Topic: p.Topic, Partition: p.Partition}); {
		case len(p.Records) == 0:
		case !b.merged:
			s.order.Rewind(tp, p.Records[len(p.Records)-1].Offset+1)
		case !s.order.Add(tp, p.Records):
			for _, r := range p.Records {
				b.add(r, nil)
			}
		}
	})
	if !b.merged {
		return nil
	}
	if !tookAhead {
		if err := s.takeListed(ctx, b); err != nil {
			return err
		}
	}
	pause, resume := s.order.Throttle()
	if len(pause) > 0 {
		s.cl.PauseFetchPartitions(byTopic(pause))
	}
	if len(resume) > 0 {
		s.cl.ResumeFetchPartitions(byTopic(resume))
	}
	s.checkWaits(ctx)
	return nil
}

func (s *Sink) takeListed(ctx context.Context, b *sinkBatch) error {
	if s.take(b); len(b.items) >= s.batchLimit() {
		return nil
	}
	topics := s.order.ToList()
	if len(topics) == 0 {
		return nil
	}
	if s.order.Listed(s.reader().Ends(ctx, topics...)) {
		s.cl.ForceMetadataRefresh()
		if err := s.goAlone(ctx, moveTime); err != nil {
			return err
		}
	}
	s.take(b)
	return nil
}

// batchLimit returns the most records of a merged batch. A poll may have no limit.
func (s *Sink) batchLimit() int {
	const unlimited = 10_000
	if s.MaxPollRecords <= 0 {
		return unlimited
	}
	return s.MaxPollRecords
}

// take adds records from the merger to a batch that has not been decoded.
func (s *Sink) take(b *sinkBatch) { s.order.Take(s.batchLimit()-len(b.items), b.add) }

// checkWaits ends the waits for records that will not come, and reports one that lasts.
func (s *Sink) checkWaits(ctx context.Context) {
	o, now := s.order, time.Now()
	if now.Sub(o.checked) < waitCheckInterval/2 {
		return
	}
	var cause stall.Cause
	since := map[sinkorder.Wait]time.Time{}
	for _, w := range o.Waits() {
		began, isOld := o.since[w]
		switch {
		case !isOld:
			began = now
		case w.Owned && (w.End == sinkorder.Unlisted || s.reader().IsEmpty(ctx, w.Place, w.Next, w.End)):
			o.Skip(w)
		}
		if since[w] = began; now.Sub(began) >= longWait {
			cause = waitCause(w)
		}
	}
	if cause.Kind = stall.Blocked; cause.Text != "" || o.reported {
		stall.Report(ctx, cause)
	}
	o.since, o.checked, o.reported = since, time.Now(), cause.Text != ""
}

// withdrawCause is called when the task leaves its group. o may be nil.
func (o *ordering) withdrawCause(ctx context.Context) {
	if o != nil && o.reported {
		stall.Report(ctx, stall.Cause{Kind: stall.Blocked})
	}
}

func waitCause(w sinkorder.Wait) stall.Cause {
	text := fmt.Sprintf("records wait for partition %d of topic %s, which may have older changes of their rows, and ", w.Partition, w.Topic)
	switch {
	case !w.Owned:
		return stall.Cause{Text: text + "is not assigned to this task", Advice: "Look for other members of the sink's consumer group."}
	case w.End == sinkorder.Unlisted:
		return stall.Cause{Text: text + "has no leader", Advice: "See weir cluster status."}
	}
	return stall.Cause{
		Text: text + fmt.Sprintf("cannot be read beyond offset %d", w.Next), Partial: true,
		Advice: "A producer probably has an open transaction there. The task continues when that ends.",
	}
}

// lastHeld returns the last record of a partition that was fetched and has not been written, or nil. b is the batch whose turn it is.
func (s *Sink) lastHeld(b *sinkBatch, tp plugin.Place) *kgo.Record {
	if !b.merged {
		return nil
	}
	if held := s.order.Held(tp); len(held) > 0 {
		return held[len(held)-1]
	}
	for _, it := range slices.Backward(b.items) {
		if partitionOf(it.from) == tp {
			return it.from
		}
	}
	return nil
}

func byTopic(partitions []plugin.Place) map[string][]int32 {
	all := map[string][]int32{}
	for _, p := range partitions {
		all[p.Topic] = append(all[p.Topic], p.Partition)
	}
	return all
}
