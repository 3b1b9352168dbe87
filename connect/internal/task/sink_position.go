package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// LogStore stores the log id (cluster id and topic id) that each offset of a [plugin.Keeper] belongs to. A sink that
// implements it stores the ids in its target, where a worker connected to another cluster also finds them.
type LogStore interface {
	// Logs returns the stored log id of each partition that has one.
	Logs(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]string, error)
	// SetLogs stores a log id for each partition.
	SetLogs(ctx context.Context, logs map[plugin.Place]string) error
}

// LossDetector is a [plugin.Keeper] that can tell an offset that its target has lost from one that it never had.
type LossDetector interface {
	// ResolveMissing is called for a newly assigned partition without an offset in the target. committed reports whether the group has
	// one. If the offset was lost, ResolveMissing fails, or stores the offset 0 in the target and reports that.
	ResolveMissing(ctx context.Context, p plugin.Place, committed bool) (rewound bool, err error)
}

const (
	// truncatedLog is stored instead of a log id once an offset was found beyond the log end offset. Without it, the
	// offset would look valid again as soon as the log had grown past it.
	truncatedLog = "truncated"
	// logMetadata is the prefix of the log id in the metadata of a committed group offset.
	logMetadata = "weir.log="
	// logCheckInterval is how often a task checks whether its topics were re-created.
	logCheckInterval = 5 * time.Second
	// targetCheckInterval is how often a task checks whether its target has lost offsets.
	targetCheckInterval = 10 * time.Second
)

// errRejoin makes a task leave its group and rejoin with a new client.
var errRejoin = errors.New("the task must rejoin its group")

// classifyOffset compares an offset and its stored log id with the current log. An offset without a log id was written
// by an older version or set by a user, and is assumed to belong to the current log.
func classifyOffset(offset int64, stored string, current kafka.LogID, end int64) sinkposition.Validity {
	was := kafka.ParseLogID(stored)
	switch {
	case was.Cluster != "" && was.Cluster != current.Cluster:
		return sinkposition.OtherCluster
	case was.Topic != "" && current.Topic != "" && was.Topic != current.Topic:
		return sinkposition.Recreated
	case stored == truncatedLog || offset > end:
		return sinkposition.BeyondEnd
	default:
		return sinkposition.SameLog
	}
}

// partitionLog is the current log id and offset range of an assigned partition.
type partitionLog struct {
	id         kafka.LogID
	lineage    kafka.Lineage
	start, end int64
	partitions int   // of the topic; 0 if they could not be listed
	whole      bool  // see [isWhole]
	epoch      int32 // of the leader; -1 if it could not be asked
}

// offsetsFetched records the log ids and anchors of the group's offsets. The client calls it right before adjustOffsets.
func (s *Sink) offsetsFetched(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.committedLogs)
	clear(s.anchors.committed)
	for _, group := range resp.Groups {
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				if p.Metadata != nil {
					s.readMetadata(plugin.Place{Topic: t.Topic, Partition: p.Partition}, *p.Metadata)
				}
			}
		}
	}
	return nil
}

type offsets = map[string]map[int32]kgo.Offset

// adjustOffsets chooses the start offsets of newly assigned partitions.
func (s *Sink) adjustOffsets(ctx context.Context, committed offsets) (offsets, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	logs, err := s.describe(ctx, committed)
	if user, ok := s.sink.(sinkstate.AssignmentUser); ok {
		user.Assigned(slices.Collect(maps.Keys(logs)))
	}
	if err == nil {
		err = s.checkDocuments(ctx, logs, committed)
	}
	if err == nil {
		err = s.meetTopics(ctx, logs)
	}
	if err == nil {
		err = s.loadPlainEpochs(ctx, logs, committed)
	}
	if err == nil {
		err = s.resume(ctx, logs, committed)
	}
	if err != nil {
		if ctx.Err() == nil {
			s.stopPolling(err)
		}
		return nil, err
	}
	for tp, log := range logs {
		s.noteOwnership(ownership{tp, true, max(groupOffset(committed, tp), log.start), log.partitions})
	}
	s.resuming.Store(false)
	s.settle()
	return committed, nil
}

// resume collects the stored offsets of partitions, and replaces those in committed by what package sinkposition decides.
func (s *Sink) resume(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) (err error) {
	var inTarget map[plugin.Place]int64
	var stored map[plugin.Place]string
	if len(logs) > 0 && s.mode() != sinkposition.AtLeastOnce {
		if inTarget, stored, err = s.readTarget(ctx, logs, committed); err != nil {
			return err
		}
	}
	if err := s.startNew(ctx, logs, inTarget, committed); err != nil {
		return err
	}
	lost, err := s.loadAnchors(ctx, logs, committed, inTarget, stored)
	if err != nil {
		return err
	}
	adopted, gaps := map[plugin.Place]string{}, map[plugin.Place]sinkposition.Gap{}
	for tp, log := range logs {
		if refusal := s.setAsideRefusal(ctx, tp, log); refusal != nil {
			err = errors.Join(err, refusal)
			continue
		}
		a := s.assignment(tp, log, committed, inTarget, stored[tp])
		a.Replaced = lost[tp]
		r := s.positions.Assign(tp, a)
		if refusal := s.refusal(ctx, tp, log, r, stored[tp]); refusal != nil {
			err = errors.Join(err, refusal)
			continue
		}
		if gaps[tp] = r.Gap; r.Adopt && stored[tp] != log.id.String() {
			adopted[tp] = log.id.String()
		}
		_, fromTarget := inTarget[tp]
		s.seek(committed, tp, r, fromTarget)
	}
	if err != nil {
		return err
	}
	for tp, gap := range gaps {
		if err := s.reportGap(ctx, tp, gap); err != nil {
			return err
		}
	}
	if err := s.addAnchors(ctx, logs, committed); err != nil {
		return err
	}
	return s.setLogs(ctx, adopted)
}

func (s *Sink) mode() sinkposition.Mode {
	switch {
	case s.keeper != nil:
		return sinkposition.Keeping
	case s.deduplicator != nil:
		return sinkposition.Deduplicating
	default:
		return sinkposition.AtLeastOnce
	}
}

// groupOffset returns a committed offset, or [sinkposition.None].
func groupOffset(committed offsets, tp plugin.Place) int64 {
	return max(committed[tp.Topic][tp.Partition].EpochOffset().Offset, sinkposition.None)
}

// assignment classifies the offsets of a partition. stored is the log id in the target.
func (s *Sink) assignment(tp plugin.Place, log partitionLog, committed offsets, inTarget map[plugin.Place]int64, stored string) sinkposition.Assignment {
	a := sinkposition.Assignment{Start: log.start}
	a.Group.Offset, a.Target.Offset = groupOffset(committed, tp), sinkposition.None
	a.Group.Validity, a.Group.CopyEnd = log.classifyCommitted(tp, a.Group.Offset, s.committedLogs[tp])
	if next, has := inTarget[tp]; has {
		a.Target.Offset = next
		a.Target.Validity, a.Target.CopyEnd = log.classify(tp, next, stored)
	}
	return a
}

// seek sets the offset from which the client fetches. An unchanged offset of the group keeps its leader epoch.
func (s *Sink) seek(committed offsets, tp plugin.Place, r sinkposition.Resume, fromTarget bool) {
	switch {
	case r.Offset == sinkposition.None && r.Stored.Offset != sinkposition.None:
		s.Logger.Warn("the topic was re-created or truncated, so the sink reads it from its start",
			slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("old_offset", r.Stored.Offset))
		s.raiseRecreated(tp.Topic)
		delete(s.anchors.last, tp)
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().AtStart()
	case r.Offset != sinkposition.None && (fromTarget || r.Offset != groupOffset(committed, tp)):
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().At(r.Offset)
	}
}

func (s *Sink) raiseRecreated(topic string) {
	s.raise(plugin.TaskCondition{
		Code: conditions.TopicRecreated, Table: topic, Text: "Topic " + topic + " was re-created or truncated, so the sink reads it from its start.",
	})
}

// startNew calls s.Start for the partitions that have no offset in either the target or the group.
func (s *Sink) startNew(ctx context.Context, logs map[plugin.Place]partitionLog, inTarget map[plugin.Place]int64, committed offsets) error {
	if s.Start == nil {
		return nil
	}
	var partitions []plugin.Place
	for tp := range logs {
		if _, has := inTarget[tp]; !has && groupOffset(committed, tp) == sinkposition.None {
			partitions = append(partitions, tp)
		}
	}
	chosen, err := s.Start(ctx, s.client(), partitions)
	for tp, offset := range chosen {
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().At(offset)
	}
	return err
}

// describe returns the logs of newly assigned partitions.
func (s *Sink) describe(ctx context.Context, assigned offsets) (map[plugin.Place]partitionLog, error) {
	if len(assigned) == 0 {
		return nil, nil
	}
	topics, adm := slices.Collect(maps.Keys(assigned)), kadm.NewClient(s.client())
	lineages, err := kafka.Lineages(ctx, s.client(), topics)
	if err != nil {
		return nil, fmt.Errorf("describe the topics: %w", err)
	}
	// Ignore offsets that cannot be listed: such a partition has no leader, and the others must not wait for it. If its
	// offset turns out to be beyond the log end, verify detects that later.
	starts, _ := adm.ListStartOffsets(ctx, topics...)
	ends, _ := adm.ListEndOffsets(ctx, topics...)
	logs := map[plugin.Place]partitionLog{}
	for topic, partitions := range assigned {
		lineage, ok := lineages[topic]
		if was, known := s.logs[topic]; !ok || known && was != lineage.ID {
			return nil, errRejoin
		}
		if s.logs[topic] = lineage.ID; lineage.Origin.ReadOnly() {
			s.anchors.mirrored[topic] = true
		}
		whole := isWhole(starts[topic])
		for partition := range partitions {
			tp := plugin.Place{Topic: topic, Partition: partition}
			logs[tp] = partitionLog{
				lineage.ID, lineage, listedOffset(starts, tp, 0), listedOffset(ends, tp, 1<<63-1), len(ends[topic]), whole, listedEpoch(ends, tp),
			}
		}
	}
	return logs, ctx.Err()
}

func listedOffset(all kadm.ListedOffsets, tp plugin.Place, fallback int64) int64 {
	if o, ok := all.Lookup(tp.Topic, tp.Partition); ok && o.Err == nil && o.Offset >= 0 {
		return o.Offset
	}
	return fallback
}

func listedEpoch(all kadm.ListedOffsets, tp plugin.Place) int32 {
	if o, ok := all.Lookup(tp.Topic, tp.Partition); ok && o.Err == nil {
		return o.LeaderEpoch
	}
	return -1
}

// readTarget returns the offsets that a [plugin.Keeper] has stored, and the stored log ids.
func (s *Sink) readTarget(
	ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets,
) (inTarget map[plugin.Place]int64, stored map[plugin.Place]string, err error) {
	partitions := slices.Collect(maps.Keys(logs))
	if s.keeper != nil {
		if inTarget, err = s.targetOffsets(ctx, partitions, committed); err != nil {
			return nil, nil, err
		}
	}
	if stored, err = s.store.Logs(ctx, partitions); err != nil {
		return nil, nil, fmt.Errorf("read stored topic ids: %w", err)
	}
	return inTarget, stored, s.refreshEnds(ctx, logs, inTarget)
}

func (s *Sink) kept(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]int64, error) {
	defer stall.Watch(ctx, "a read of the offsets in the target")()
	return s.keeper.Kept(ctx, partitions)
}

// targetOffsets returns the offsets of newly assigned partitions in the target, after a [LossDetector] has replaced the lost ones.
func (s *Sink) targetOffsets(ctx context.Context, partitions []plugin.Place, committed offsets) (map[plugin.Place]int64, error) {
	inTarget, err := s.kept(ctx, partitions)
	if err != nil {
		return nil, fmt.Errorf("read offsets from the target: %w", err)
	}
	detector, detects := s.keeper.(LossDetector)
	for _, tp := range partitions {
		if _, has := inTarget[tp]; has || !detects {
			continue
		}
		rewound, err := detector.ResolveMissing(ctx, tp, groupOffset(committed, tp) != sinkposition.None)
		if err != nil {
			return nil, err
		}
		if rewound {
			inTarget[tp] = 0
		}
	}
	return inTarget, nil
}

// refreshEnds lists the log end offset again if the target's offset is beyond it. The partition's previous owner may be a
// zombie that has written newer records since the end offset was listed.
func (s *Sink) refreshEnds(ctx context.Context, logs map[plugin.Place]partitionLog, inTarget map[plugin.Place]int64) error {
	for tp, log := range logs {
		if inTarget[tp] > log.end {
			ends, _ := kadm.NewClient(s.client()).ListEndOffsets(ctx, tp.Topic)
			log.end = listedOffset(ends, tp, log.end)
			logs[tp] = log
		}
	}
	return ctx.Err()
}

func (s *Sink) setLogs(ctx context.Context, logs map[plugin.Place]string) error {
	if len(logs) == 0 {
		return nil
	}
	if err := s.store.SetLogs(ctx, logs); err != nil {
		return fmt.Errorf("store topic ids: %w", err)
	}
	return nil
}

// metadata returns the metadata to commit with the offset of a partition.
func (s *Sink) metadata(tp plugin.Place) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.offsetMetadata(tp)
}
