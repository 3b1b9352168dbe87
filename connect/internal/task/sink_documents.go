package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/reread"
	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

// unanchored is a partition whose target may have documents, but has no anchor.
type unanchored struct {
	tp   plugin.Place
	log  partitionLog
	next int64 // the group's offset, or what that was when the partition first stayed unchecked
	// ends has the numbers of the log and of those that it is a copy of, with the offsets below which they agree; see [sinkstate.DocumentLister].
	ends  map[int64]int64
	found foundDocuments
	// upgraded is set if an earlier version has committed the offset. Otherwise the connector may be new.
	upgraded bool
}

// refusedKey is in the state once a partition's offsets were reused. It outlasts an offset that the user sets in order to keep the
// documents, but not a reset, after which they must be gone.
func refusedKey(tp plugin.Place) string { return fmt.Sprintf("refused %s-%d", tp.Topic, tp.Partition) }

// uncheckedKey has the offset of a partition that has stayed unchecked, since the group may pass dropped records meanwhile.
func uncheckedKey(p *unanchored) string {
	return fmt.Sprintf("unchecked %s-%d %s", p.tp.Topic, p.tp.Partition, p.log.id)
}

// checkDocuments gives anchors to the partitions of a [sinkstate.DocumentLister] that have none, or stops the task if their logs have lost
// records that the target has documents of; see [reread.LastDocuments]. A partition whose indexes are still unknown, or that has no leader, stays
// unchecked: it gets no anchor, and the task rejoins before it writes a record of it.
//
// The caller holds the task's lock. It is released meanwhile, because a scan can take long, and must not delay a rebalance or a stop.
func (s *Sink) checkDocuments(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	lister, ok := s.sink.(sinkstate.DocumentLister)
	if !ok {
		return nil
	}
	partitions, err := s.findUnanchored(ctx, lister, logs, committed)
	if err != nil || len(partitions) == 0 {
		return err
	}
	s.mu.Unlock()
	lost, err := s.scanDocuments(ctx, lister, partitions)
	s.mu.Lock()
	for _, p := range partitions {
		isLost, checked := lost[p.tp]
		switch {
		case isLost:
			err = errors.Join(err, s.markTruncated(ctx, p.tp, p.next))
		case checked:
			delete(s.unchecked, p.tp)
		case err == nil:
			err = s.State.Set(ctx, uncheckedKey(p), strconv.FormatInt(p.next, 10))
		}
	}
	return err
}

// hasUnchecked reports whether there is a record to write from an unchecked partition.
func (s *Sink) hasUnchecked(items []item) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unchecked) > 0 && slices.ContainsFunc(items, func(it item) bool { return it.record != nil && s.unchecked[partitionOf(it.from)] })
}

// findUnanchored returns the partitions that need a check, and marks them as unchecked.
func (s *Sink) findUnanchored(
	ctx context.Context, lister sinkstate.DocumentLister, logs map[plugin.Place]partitionLog, committed offsets,
) (partitions []*unanchored, _ error) {
	anchors, err := s.targetAnchors(ctx, logs)
	if err != nil {
		return nil, fmt.Errorf("read the last records that the target has: %w", err)
	}
	for tp, log := range logs {
		delete(s.unchecked, tp)
		p := &unanchored{tp: tp, log: log, next: max(groupOffset(committed, tp), 0)}
		p.upgraded = s.committedLogs[tp] != "" && s.anchors.committed[tp] == ""
		if validity, _ := log.classifyCommitted(tp, p.next, s.committedLogs[tp]); validity == sinkposition.Recreated {
			p.next, p.upgraded = 0, false
		}
		if _, relation := log.relateAnchor(tp, anchors[tp]); relation != kafka.Unrelated || p.next > log.end { // such an offset is refused anyway
			continue
		}
		switch needed, err := s.loadUnanchored(ctx, lister, p); {
		case err != nil:
			return nil, err
		case needed:
			s.unchecked[tp], partitions = true, append(partitions, p)
		}
	}
	return partitions, nil
}

// loadUnanchored completes a partition, and reports whether it needs a check.
func (s *Sink) loadUnanchored(ctx context.Context, lister sinkstate.DocumentLister, p *unanchored) (needed bool, err error) {
	logs := map[kafka.LogID]int64{p.log.id: math.MaxInt64}
	for _, source := range p.log.lineage.Origin.Sources {
		id := kafka.LogID{Cluster: source.Cluster, Topic: source.Topic}
		if relation, end := p.log.lineage.Relate(id, p.tp.Partition, 0); relation == kafka.Copied {
			logs[id] = end
		}
	}
	p.ends = map[int64]int64{}
	for id, end := range logs {
		if number, err := lister.LogNumber(ctx, p.tp, id.String()); err != nil {
			return false, err
		} else if number != 0 {
			p.ends[number] = end
		}
	}
	if len(p.ends) == 0 {
		return false, nil
	}
	if refused, err := s.State.Get(ctx, refusedKey(p.tp)); err != nil || refused == p.log.id.String() {
		return false, err
	}
	stored, err := s.State.Get(ctx, uncheckedKey(p))
	if first, err := strconv.ParseInt(stored, 10, 64); err == nil {
		p.next = min(p.next, first)
	}
	return true, err
}

// scanDocuments reports for each partition that it has checked whether its log has lost records.
func (s *Sink) scanDocuments(ctx context.Context, lister sinkstate.DocumentLister, partitions []*unanchored) (lost map[plugin.Place]bool, err error) {
	defer RecoverAs(&err) // of a transform
	defer stall.Watch(ctx, "the scan of the target's versions, which is needed once,")()
	c := documentCheck{task: s, lister: lister}
	if c.client, err = s.anchors.client(); err != nil {
		return nil, err
	}
	if c.pipeline, err = s.NewPipeline(); err != nil {
		return nil, err
	}
	defer c.pipeline.stopRechecks()
	hasNoLeader := func(p *unanchored) bool { return p.log.end == math.MaxInt64 } // the others must not wait for it
	sampled, partitions, err := c.sampleIndexes(ctx, slices.DeleteFunc(slices.Clone(partitions), hasNoLeader))
	if err != nil {
		return nil, fmt.Errorf("find the indexes of the topics: %w", err)
	}
	if err := c.scanIndexes(ctx, sampled, partitions); err != nil {
		return nil, err
	}
	lost = map[plugin.Place]bool{}
	for _, p := range partitions {
		var isLost bool
		if err := kafka.Retry(ctx, anchorCheckTimeout, func() (err error) {
			isLost, err = c.decide(ctx, p)
			return err
		}); err != nil {
			return lost, fmt.Errorf("compare the target's documents with %s-%d: %w", p.tp.Topic, p.tp.Partition, err)
		}
		lost[p.tp] = isLost
	}
	return lost, nil
}

// documentCheck reads logs with a client and a pipeline that the poll loop does not use.
type documentCheck struct {
	task     *Sink
	lister   sinkstate.DocumentLister
	client   *kgo.Client
	pipeline Pipeline
}

// decide reports whether a log has lost the records of documents. If not, it stores the anchor.
func (c *documentCheck) decide(ctx context.Context, p *unanchored) (lost bool, _ error) {
	if p.found.beyondCopy {
		return true, nil
	}
	last, documents := p.next-1, p.found.ahead.Sorted()
	if len(documents) > 0 {
		last = documents[len(documents)-1].Offset
		if lost, err := c.isLost(ctx, p, documents); lost || err != nil {
			return lost, err
		}
	}
	if last < 0 {
		return false, nil
	}
	a, err := c.task.anchors.at(ctx, p.tp, p.log.epoch, last)
	if err != nil {
		return false, err
	}
	a.Mirrored = p.log.lineage.Origin.ReadOnly()
	return false, c.lister.AddAnchor(ctx, p.tp, p.log.id.String(), formatAnchor(a, p.log.id))
}

func (c *documentCheck) isLost(ctx context.Context, p *unanchored, documents []sinkstate.Document) (bool, error) {
	strict, err := c.mayBeReplaced(ctx, p, documents[len(documents)-1].Offset)
	if err != nil {
		return false, err
	}
	m := reread.DocumentMatcher{Ahead: documents, Strict: strict}
	start, err := c.read(ctx, p.tp, documents[0].Offset, func(offset int64, r *plugin.Record, failed bool) bool {
		id := ""
		if r != nil {
			_, id = c.lister.Locate(r)
		}
		return m.Next(offset, id, failed || r != nil && id == "")
	})
	d, lost := m.Unmatched(start)
	if err != nil || !lost {
		return false, err
	}
	c.task.Logger.Warn("the target has a document from a record that the log lacks", slog.String("index", d.Index),
		slog.String("topic", p.tp.Topic), slog.Int("partition", int(p.tp.Partition)), slog.Int64("offset", d.Offset))
	return true, nil
}

// read decodes the committed records from an offset on, until visit returns false. A record is nil if it has failed, or was dropped.
// read returns the log start offset.
func (c *documentCheck) read(
	ctx context.Context, tp plugin.Place, from int64, visit func(offset int64, r *plugin.Record, failed bool) bool,
) (start int64, _ error) {
	adm, ends := kadm.NewClient(c.client), [2]int64{}
	for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){adm.ListStartOffsets, adm.ListCommittedOffsets} {
		listed, err := list(ctx, tp.Topic) // other partitions may have no leader
		if ends[i] = listedOffset(listed, tp, -1); ends[i] < 0 {
			return 0, errors.Join(kerr.LeaderNotAvailable, listed[tp.Topic][tp.Partition].Err, err)
		}
	}
	var outage error
	quiet := stall.WithReporter(ctx, func(stall.Cause) {}) // about dropped records
	scanner := kafka.Scanner{Client: c.client, Topic: tp.Topic, Partition: tp.Partition, Committed: true}
	err := scanner.Scan(ctx, max(from, ends[0]), ends[1], func(from *kgo.Record) bool {
		r, failed := c.pipeline.decode(quiet, from, new(plugin.Record))
		if failed != nil && errors.Is(failed.err, unavailable.Err) {
			outage = failed.err
		}
		return outage == nil && visit(from.Offset, r, failed != nil)
	})
	return ends[0], errors.Join(err, outage)
}
