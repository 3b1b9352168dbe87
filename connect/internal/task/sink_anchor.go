package task

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/reconnect"
	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	// anchorMetadata precedes the anchor in the metadata of a group offset. It comes first, so that a worker that does not know it
	// ignores the whole metadata, instead of taking it for the id of another topic.
	anchorMetadata = "weir.last="
	// assignmentCheckTimeout bounds the checks of an assignment. The rest are made before their partitions' next records are written.
	assignmentCheckTimeout = 5 * time.Second
	// anchorCheckTimeout is long enough to survive a leader change.
	anchorCheckTimeout = 30 * time.Second
)

// anchors has the last record that the sink has got from each partition.
//
// The invariant is that no record is written after an anchor that the log has lost. A log can be replaced only while the task does not
// have the partition, or is not connected to its broker. So the anchor is checked after an assignment and after each new connection.
//
// The anchor is committed with the group's offset. That is not enough if the target knows offsets too: restored data directories take
// the group back along with the log, so the two agree, and only the target is ahead. Such a target stores the anchor itself. Where it has
// none, or compaction has removed the record, [epochs] decides.
//
// A failover withdraws records without a new connection. So an anchor says whether its topic was still mirrored, and the task rejoins
// before it writes what it has fetched from such a topic after its failover. The assignment then finds out whether the sink is affected.
type anchors struct {
	reconnect.Watcher

	// The task's lock guards these.
	committed map[plugin.Place]string // of the group's offsets, in the form of [formatAnchor]
	last      map[plugin.Place]kafka.Anchor
	mirrored  map[string]bool // the topics that were read-only at an assignment

	client func() (*kgo.Client, error) // the consumer's own would make a check wait for its fetches
}

// open prepares for a new group member, and returns the function that cleans up after it.
func (a *anchors) open(ctx context.Context, cluster kafka.Cluster) (closeClient func()) {
	a.committed, a.last, a.mirrored = map[plugin.Place]string{}, map[plugin.Place]kafka.Anchor{}, map[string]bool{}
	ctx, cancel := context.WithCancel(ctx)
	var opened atomic.Pointer[kgo.Client]
	a.client = sync.OnceValues(func() (*kgo.Client, error) {
		cl, err := cluster.Client(ctx)
		opened.Store(cl)
		return cl, err
	})
	return func() {
		if cancel(); opened.Load() != nil {
			opened.Load().Close()
		}
	}
}

func (a *anchors) isLost(ctx context.Context, tp plugin.Place, anchor kafka.Anchor) (bool, error) {
	cl, err := a.client()
	if err != nil {
		return false, err
	}
	return anchor.Lost(ctx, cl, tp.Topic, tp.Partition)
}

func (a *anchors) isFound(ctx context.Context, tp plugin.Place, anchor kafka.Anchor) (bool, error) {
	cl, err := a.client()
	if err != nil {
		return false, err
	}
	return anchor.Found(ctx, cl, tp.Topic, tp.Partition)
}

func (a *anchors) at(ctx context.Context, tp plugin.Place, epoch int32, offset int64) (kafka.Anchor, error) {
	cl, err := a.client()
	if err != nil {
		return kafka.Anchor{}, err
	}
	return kafka.AnchorAt(ctx, cl, tp.Topic, tp.Partition, epoch, offset)
}

func (a *anchors) epochAt(ctx context.Context, tp plugin.Place, offset int64) (epoch int32, reached bool, _ error) {
	cl, err := a.client()
	if err != nil {
		return 0, false, err
	}
	return kafka.EpochAt(ctx, kadm.NewClient(cl), tp.Topic, tp.Partition, offset)
}

// formatAnchor returns the stored form of an anchor. It names its log, because it says nothing about another one, not even about a copy.
func formatAnchor(a kafka.Anchor, log kafka.LogID) string { return a.String() + " " + log.String() }

// splitAnchor reads a stored anchor of any log.
func splitAnchor(text string) (kafka.Anchor, kafka.LogID, bool) {
	text, id, _ := strings.Cut(text, " ")
	a, ok := kafka.ParseAnchor(text)
	return a, kafka.ParseLogID(id), ok
}

// parseAnchor reads a stored anchor, and reports whether it belongs to the log.
func parseAnchor(text string, log kafka.LogID) (kafka.Anchor, bool) {
	a, id, ok := splitAnchor(text)
	return a, ok && id == log
}

// loadAnchors adopts the stored anchors of newly assigned partitions, and returns the partitions that are found to have lost theirs.
func (s *Sink) loadAnchors(
	ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets, inTarget map[plugin.Place]int64, targetLogs map[plugin.Place]string,
) (lost map[plugin.Place]bool, err error) {
	stored, err := s.targetAnchors(ctx, logs)
	if err == nil {
		s.epochs.unanchored, err = s.unanchoredEnds(ctx, logs, stored)
	}
	if err != nil {
		return nil, fmt.Errorf("read the last records that the target has: %w", err)
	}
	var ahead map[plugin.Place]kafka.Anchor
	if s.keeper != nil || stored != nil {
		if ahead, err = s.loadWrittenEpochs(ctx, logs, committed, s.targetEnds(logs, inTarget, targetLogs, stored)); err != nil {
			return nil, err
		}
	}
	limited, cancel := context.WithTimeout(ctx, assignmentCheckTimeout)
	defer cancel()
	lost = map[plugin.Place]bool{}
	for tp, log := range logs {
		next, has := inTarget[tp]
		if !has {
			next = groupOffset(committed, tp)
		}
		s.adoptAnchor(tp, log.id, next, stored[tp])
		if a, has := ahead[tp]; has {
			a.Mirrored = a.Mirrored || s.anchors.last[tp].Mirrored
			s.anchors.last[tp] = a
		}
		if a, has := s.anchors.last[tp]; has {
			lost[tp], _ = s.anchors.isLost(limited, tp, a) // the others must not wait for a partition without a leader
		}
		beyond, err := s.isBeyondCopy(tp, log, stored[tp])
		if err != nil {
			return nil, err
		}
		lost[tp] = lost[tp] || beyond
	}
	return lost, ctx.Err()
}

// addAnchors gives the target the anchors of the offsets that an earlier version has committed. Until the next write, which a quiet partition
// may never have, nothing else would show a restore.
func (s *Sink) addAnchors(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	adder, ok := s.sink.(sinkstate.AnchorAdder)
	if !ok {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, assignmentCheckTimeout)
	defer cancel()
	for tp, log := range logs {
		_, has := s.anchors.last[tp]
		next := groupOffset(committed, tp)
		if has || s.unchecked[tp] || next <= 0 || s.committedLogs[tp] != log.id.String() {
			continue
		}
		a, err := s.anchors.at(limited, tp, log.epoch, next-1)
		if err != nil { // the others must not wait for a partition without a leader
			continue
		}
		a.Mirrored = s.anchors.mirrored[tp.Topic]
		if err := adder.AddAnchor(ctx, tp, log.id.String(), formatAnchor(a, log.id)); err != nil {
			return fmt.Errorf("store the last record of %s-%d in the target: %w", tp.Topic, tp.Partition, err)
		}
		if _, unknown := s.epochs.unsettled[tp]; !unknown { // a committed anchor would end the search for the plain epoch
			s.anchors.last[tp] = a
		}
	}
	return nil
}

// targetEnds returns the last record that the target has of each log, given its offsets, their log ids and its anchors. A target has no
// anchor for that record if it has no place for one, or an earlier version has written the record.
func (s *Sink) targetEnds(
	logs map[plugin.Place]partitionLog, next map[plugin.Place]int64, ids, anchors map[plugin.Place]string,
) map[plugin.Place]kafka.Anchor {
	ends := map[plugin.Place]kafka.Anchor{}
	for tp, log := range logs {
		switch a, ok := parseAnchor(anchors[tp], log.id); {
		case ok && (s.keeper == nil || a.Offset == next[tp]-1):
			ends[tp] = a
		case next[tp] > 0 && (ids[tp] == "" || ids[tp] == log.id.String()):
			ends[tp] = kafka.Anchor{Offset: next[tp] - 1, Epoch: anyEpoch, Unread: true}
		case s.epochs.unanchored[tp] > 0:
			ends[tp] = kafka.Anchor{Offset: s.epochs.unanchored[tp] - 1, Epoch: anyEpoch, Unread: true}
		}
	}
	return ends
}

// adoptAnchor chooses between the anchors of the group and the target, for a partition that resumes at next.
func (s *Sink) adoptAnchor(tp plugin.Place, log kafka.LogID, next int64, inTarget string) {
	delete(s.anchors.last, tp)
	s.anchors.Assigned(tp)
	for _, text := range []string{s.anchors.committed[tp], inTarget} {
		// A record from the offset on is written again, so its loss matters only to a sink that would recognize its offset.
		a, ok := parseAnchor(text, log)
		if other, has := s.anchors.last[tp]; ok && (a.Offset < next || s.deduplicator != nil) && (!has || a.Offset >= other.Offset) {
			s.anchors.last[tp] = a
		}
	}
}

func (s *Sink) targetAnchors(ctx context.Context, logs map[plugin.Place]partitionLog) (map[plugin.Place]string, error) {
	store, ok := s.sink.(sinkstate.AnchorStore)
	if !ok || len(logs) == 0 {
		return nil, nil
	}
	ids := map[plugin.Place]string{}
	for tp, log := range logs {
		ids[tp] = log.id.String()
	}
	return store.Anchors(ctx, ids)
}

// unanchoredEnds returns how far a deduplicator's target has the logs that it has no anchors of.
func (s *Sink) unanchoredEnds(ctx context.Context, logs map[plugin.Place]partitionLog, anchors map[plugin.Place]string) (map[plugin.Place]int64, error) {
	reporter, ok := s.sink.(sinkstate.EndReporter)
	if !ok {
		return nil, nil
	}
	ids := map[plugin.Place]string{}
	for tp, log := range logs {
		if anchors[tp] == "" {
			ids[tp] = log.id.String()
		}
	}
	return reporter.Ends(ctx, ids)
}

// verifyAnchors checks that fetched records continue those that the sink has, and then notes their epochs.
func (s *Sink) verifyAnchors(ctx context.Context, b *sinkBatch) error {
	if err := s.verifyStillMirrored(ctx, b.fetches); err != nil {
		return err
	}
	for tp, a := range s.dueAnchors(b) {
		var lost bool
		err := kafka.Retry(ctx, anchorCheckTimeout, func() (err error) {
			lost, err = s.anchors.isLost(ctx, tp, a)
			return err
		})
		switch {
		case err != nil:
			return err
		case lost && s.mode() == sinkposition.AtLeastOnce: // the group's offset may have gone back with the log
			return errRejoin
		case lost && s.lastHeld(b, tp) != nil: // the assignment finds out whether the sink has lost records too
			return errRejoin
		case lost:
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.markTruncated(ctx, tp, a.Offset+1)
		}
	}
	if err := s.raiseWrittenEpochs(ctx, b.fetches); err != nil {
		return err
	}
	return s.awaitPlainEpochs(ctx, b.fetches)
}

// verifyStillMirrored returns errRejoin if records come from a mirrored topic whose failover or promotion has happened since the assignment.
func (s *Sink) verifyStillMirrored(ctx context.Context, fetches kgo.Fetches) error {
	topics := map[string]bool{}
	s.mu.Lock()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 && s.anchors.mirrored[p.Topic] {
			topics[p.Topic] = true
		}
	})
	s.mu.Unlock()
	if len(topics) == 0 {
		return nil
	}
	var lineages map[string]kafka.Lineage
	err := kafka.Retry(ctx, anchorCheckTimeout, func() (err error) {
		lineages, err = kafka.Lineages(ctx, s.cl, slices.Collect(maps.Keys(topics)))
		return err
	})
	if err != nil {
		return fmt.Errorf("describe the mirrored topics: %w", err)
	}
	for topic := range topics {
		if o := lineages[topic].Origin; !o.ReadOnly() || o.SetAside != nil {
			return errRejoin
		}
	}
	return nil
}

// dueAnchors returns the anchors that must be checked before fetched records are written, and counts them as checked.
func (s *Sink) dueAnchors(b *sinkBatch) map[plugin.Place]kafka.Anchor {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := map[plugin.Place]kafka.Anchor{}
	b.fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		tp := plugin.Place{Topic: p.Topic, Partition: p.Partition}
		if len(p.Records) == 0 || !s.anchors.TakeDue(tp, b.poll) {
			return
		}
		// The client may have noticed a truncation, and gone back. That is all that a sink needs if it takes records twice.
		if held := s.lastHeld(b, tp); held != nil {
			due[tp] = kafka.AnchorOf(held)
		} else if a, has := s.anchors.last[tp]; has && (s.mode() != sinkposition.AtLeastOnce || p.Records[0].Offset > a.Offset) {
			due[tp] = a
		}
	})
	return due
}

// anchorAfter returns the anchor of a partition once the sink has a record. A deduplicator does not forget the later ones.
func (s *Sink) anchorAfter(r *kgo.Record) kafka.Anchor {
	if a, has := s.anchors.last[partitionOf(r)]; has && s.deduplicator != nil && a.Offset > r.Offset {
		return a
	}
	a := kafka.AnchorOf(r)
	a.Mirrored = s.anchors.mirrored[r.Topic]
	return a
}

// announceAnchors gives a target that stores anchors those of its next write.
func (s *Sink) announceAnchors(items []item) {
	store, ok := s.sink.(sinkstate.AnchorStore)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := map[plugin.Place]string{}
	for tp, r := range lastRecords(items) {
		next[tp] = formatAnchor(s.anchorAfter(r), s.logs[r.Topic])
	}
	store.SetAnchors(next)
}

// lastRecords returns the last record of each partition among items.
func lastRecords(items []item) map[plugin.Place]*kgo.Record {
	last := map[plugin.Place]*kgo.Record{}
	for i, it := range items {
		if tp := partitionOf(it.from); i == len(items)-1 || partitionOf(items[i+1].from) != tp {
			last[tp] = it.from
		}
	}
	return last
}

// offsetMetadata returns the metadata to commit with the offset of a partition. The caller holds the task's lock.
func (s *Sink) offsetMetadata(tp plugin.Place) string {
	if a, has := s.anchors.last[tp]; has {
		return anchorMetadata + formatAnchor(a, s.logs[tp.Topic])
	}
	return logMetadata + s.logs[tp.Topic].String()
}

// readMetadata notes what [Sink.offsetMetadata] has written.
func (s *Sink) readMetadata(tp plugin.Place, metadata string) {
	if anchor, ok := strings.CutPrefix(metadata, anchorMetadata); ok {
		s.anchors.committed[tp] = anchor
		_, s.committedLogs[tp], _ = strings.Cut(anchor, " ")
	} else if log, ok := strings.CutPrefix(metadata, logMetadata); ok {
		s.committedLogs[tp] = log
	}
}
