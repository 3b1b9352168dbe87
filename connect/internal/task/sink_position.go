package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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

// offsetValidity classifies a stored offset against the current log of its partition.
type offsetValidity int8

const (
	sameLog offsetValidity = iota
	recreated
	otherCluster
	beyondEnd
	copied     // from a log that a mirror has copied up to the offset
	beyondCopy // from a log that a mirror had not copied that far when it was promoted
	unpromoted // from a log that a mirror is still copying
)

// classifyOffset compares an offset and its stored log id with the current log. An offset without a log id was written
// by an older version or set by a user, and is assumed to belong to the current log.
func classifyOffset(offset int64, stored string, current kafka.LogID, end int64) offsetValidity {
	was := kafka.ParseLogID(stored)
	switch {
	case was.Cluster != "" && was.Cluster != current.Cluster:
		return otherCluster
	case was.Topic != "" && current.Topic != "" && was.Topic != current.Topic:
		return recreated
	case stored == truncatedLog || offset > end:
		return beyondEnd
	default:
		return sameLog
	}
}

// partitionLog is the current log id and offset range of an assigned partition.
type partitionLog struct {
	id         kafka.LogID
	lineage    kafka.Lineage
	start, end int64
}

// offsetsFetched records the log ids of the group's offsets. The client calls it right before adjustOffsets.
func (s *Sink) offsetsFetched(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.committedLogs)
	for _, group := range resp.Groups {
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				if p.Metadata != nil && strings.HasPrefix(*p.Metadata, logMetadata) {
					s.committedLogs[plugin.Place{Topic: t.Topic, Partition: p.Partition}] = (*p.Metadata)[len(logMetadata):]
				}
			}
		}
	}
	return nil
}

type offsets = map[string]map[int32]kgo.Offset

// adjustOffsets chooses the start offsets of newly assigned partitions. An offset stored in the sink's target takes
// precedence over the group's committed offset.
func (s *Sink) adjustOffsets(ctx context.Context, committed offsets) (offsets, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	logs, err := s.describe(ctx, committed)
	if err == nil && s.keeper != nil {
		err = s.resumeFromTarget(ctx, logs, committed)
	}
	if err == nil {
		err = s.refuseTruncated(ctx, logs, committed)
	}
	if err == nil && s.Start != nil {
		err = s.startNew(ctx, logs, committed)
	}
	if err != nil {
		if ctx.Err() == nil {
			s.stopPolling(err)
		}
		return nil, err
	}
	for tp, log := range logs {
		if _, inTarget := s.next[tp]; !inTarget {
			s.resumeCommitted(tp, log, committed)
		}
	}
	s.settle()
	return committed, nil
}

// startNew calls s.Start for the partitions that have no offset in either the target or the group.
func (s *Sink) startNew(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	var partitions []plugin.Place
	for tp := range logs {
		if _, inTarget := s.next[tp]; !inTarget && committed[tp.Topic][tp.Partition].EpochOffset().Offset < 0 {
			partitions = append(partitions, tp)
		}
	}
	chosen, err := s.Start(ctx, s.client(), partitions)
	for tp, offset := range chosen {
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().At(offset)
	}
	return err
}

// describe returns the logs of newly assigned partitions. It also clears the task's cached offsets for them, because
// another task may have owned them in the meantime.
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
		s.logs[topic] = lineage.ID
		for partition := range partitions {
			tp := plugin.Place{Topic: topic, Partition: partition}
			logs[tp] = partitionLog{lineage.ID, lineage, listedOffset(starts, tp, 0), listedOffset(ends, tp, 1<<63-1)}
			delete(s.next, tp)
			delete(s.outdated, tp)
			delete(s.groupLags, tp)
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

// resumeCommitted validates a committed group offset. Such a sink is at-least-once, so it reads a re-created or truncated
// log from the beginning. An offset with another cluster's id is kept: a mirroring tool translated it and copied its
// metadata.
func (s *Sink) resumeCommitted(tp plugin.Place, log partitionLog, committed offsets) {
	offset := committed[tp.Topic][tp.Partition].EpochOffset().Offset
	if offset < 0 {
		return
	}
	switch v, copyEnd := log.classifyCommitted(tp, offset, s.committedLogs[tp]); v {
	case beyondCopy: // the mirror never commits such an offset, but another tool may
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().At(copyEnd)
	case recreated, beyondEnd:
		s.warnRecreated(tp, offset)
		committed[tp.Topic][tp.Partition] = kgo.NewOffset().AtStart()
	case sameLog, copied:
		if s.deduplicator != nil { // so that verify detects a truncation before the first batch too
			s.next[tp] = offset
		}
		fallthrough
	case otherCluster, unpromoted:
		s.warnDeleted(tp, offset, log)
	}
}

// resumeFromTarget validates the offsets that are stored in the target, resumes from them, and stores their log ids.
//
// A [plugin.Keeper] writes records and their next offset in one transaction of the target. The invariant is that the
// target holds the effect of exactly the records below its stored offset, in the log that the stored log id names. So
// the target decides where to resume. The group's offset is committed afterwards and may lag; it is used only for a
// partition that has no offset in the target. Each write also carries the offset that it starts from (plugin.Span.From),
// so the target can reject a zombie task with plugin.ErrMoved.
//
// For example, a task writes offsets 100 to 149, stores 150, and crashes before it commits to the group. The next task
// finds 100 in the group and 150 in the target, and resumes at 150, so nothing is written twice. Now suppose the topic
// was re-created in between and has grown to 200 records. Offset 150 is in range, but resuming there would silently skip
// 150 new records. The topic id differs, so the task starts at 0. If instead the ids match and the log ends before 150,
// or the cluster id differs, the task cannot know which records the target already has. It fails, and the user decides.
//
// An offset of a log that a mirror has copied is valid up to the end of the copy. It gets the copy's id before the task writes
// anything, so an offset with the source's id was never advanced here, and a crash in between changes nothing.
//
// Two alternatives were rejected. Using only the group's offsets leaves a window between the two commits, because no
// transaction spans Kafka and the target; a crash in that window duplicates the batch. Storing bare offsets and relying
// on OFFSET_OUT_OF_RANGE detects a new log only while it is shorter than the offset, and the automatic reset that follows
// would duplicate or skip records.
func (s *Sink) resumeFromTarget(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	partitions := slices.Collect(maps.Keys(logs))
	inTarget, err := s.targetOffsets(ctx, partitions, committed)
	if err != nil {
		return err
	}
	stored, err := s.store.Logs(ctx, partitions)
	if err != nil {
		return fmt.Errorf("read stored topic ids: %w", err)
	}
	if err := s.refreshEnds(ctx, logs, inTarget); err != nil {
		return err
	}
	changed, rejected := map[plugin.Place]string{}, error(nil)
	for tp, log := range logs {
		next, has := inTarget[tp]
		v, copyEnd := sameLog, int64(0)
		if has {
			s.next[tp] = next
			v, copyEnd = log.classify(tp, next, stored[tp])
		}
		switch v {
		case beyondCopy: // the stored id stays, so the offset is refused also when the log has grown past it
			rejected = s.beyondCopyError(tp, next, copyEnd)
		case unpromoted:
			return fmt.Errorf("the target has offset %d for %s-%d of the source cluster: %w. Then restart the task",
				next, tp.Topic, tp.Partition, log.lineage.CheckPromoted(tp.Topic))
		case sameLog, copied:
			changed[tp] = log.id.String()
			if has {
				s.warnDeleted(tp, next, log)
				s.groupLags[tp] = committed[tp.Topic][tp.Partition].EpochOffset().Offset < next && next > 0
				committed[tp.Topic][tp.Partition] = kgo.NewOffset().At(next)
			}
		case recreated:
			s.warnRecreated(tp, next)
			s.outdated[tp], s.next[tp] = next, 0
			committed[tp.Topic][tp.Partition] = kgo.NewOffset().AtStart()
		case beyondEnd:
			changed[tp], rejected = truncatedLog, s.truncationError(tp, next)
		case otherCluster:
			return fmt.Errorf("the target has offset %d for %s-%d of the cluster %s, but this is the cluster %s. Connect the worker to that "+
				"cluster again, or %s", next, tp.Topic, tp.Partition, kafka.ParseLogID(stored[tp]).Cluster, log.id.Cluster, s.recoveryAdvice())
		}
	}
	maps.DeleteFunc(changed, func(tp plugin.Place, log string) bool { return stored[tp] == log })
	return errors.Join(rejected, s.setLogs(ctx, changed))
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
		rewound, err := detector.ResolveMissing(ctx, tp, committed[tp.Topic][tp.Partition].EpochOffset().Offset >= 0)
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

func (s *Sink) warnRecreated(tp plugin.Place, offset int64) {
	s.Logger.Warn("the topic was re-created or truncated, so the sink reads it from its start",
		slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("old_offset", offset))
}

func (s *Sink) warnDeleted(tp plugin.Place, offset int64, log partitionLog) {
	if offset > 0 && offset < log.start {
		s.Logger.Warn("records were deleted from the topic before the sink read them; raise its retention.ms or retention.bytes",
			slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)),
			slog.Int64("from", offset), slog.Int64("to", log.start-1))
	}
}

func (s *Sink) truncationError(tp plugin.Place, next int64) error {
	return fmt.Errorf("the target has offset %d for %s-%d, but the log there ended before it: the topic was re-created, restored or "+
		"truncated, and the same offsets now hold other records. To continue, %s", next, tp.Topic, tp.Partition, s.recoveryAdvice())
}

func (s *Sink) recoveryAdvice() string {
	return fmt.Sprintf("stop the connector (PUT /connectors/%[1]s/stop), then either reset its offsets to read the topics from their start "+
		"(DELETE /connectors/%[1]s/offsets) or set them (PATCH /connectors/%[1]s/offsets), and resume it", s.Connector)
}

// verify checks that fetched records come from the logs that adjustOffsets saw, and do not precede the target's offsets.
// It goes on after an error, because a truncated log that has grown again must be marked now or never.
func (s *Sink) verify(ctx context.Context, fetches kgo.Fetches) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range fetches {
		for _, t := range f.Topics {
			if id := kafka.TopicID(t.TopicID); id != "" && id != s.logs[t.Topic].Topic {
				err = cmp.Or(err, errRejoin)
				continue
			}
			for _, p := range t.Partitions {
				err = cmp.Or(err, s.verifyTargetOffset(ctx, t.Topic, &p))
			}
		}
	}
	return err
}

func (s *Sink) verifyTargetOffset(ctx context.Context, topic string, p *kgo.FetchPartition) error {
	if s.keeper == nil && s.deduplicator == nil {
		return nil
	}
	tp, lost := plugin.Place{Topic: topic, Partition: p.Partition}, (*kgo.ErrDataLoss)(nil)
	if next := s.next[tp]; errors.As(p.Err, &lost) && lost.ResetTo < next || len(p.Records) > 0 && p.Records[0].Offset < next {
		return s.markTruncated(ctx, tp, next)
	}
	old, outdated := s.outdated[tp]
	if !outdated || len(p.Records) == 0 {
		return nil
	}
	// Reset the offset of a re-created topic only now that its leader has confirmed the new id, because metadata can be
	// stale. Offset 0 is valid for any log, so a crash between the two writes is harmless.
	if old != 0 {
		if err := s.keeper.WriteKept(ctx, nil, []plugin.Span{{Place: tp, From: old}}); err != nil {
			return err
		}
	}
	delete(s.outdated, tp)
	return s.setLogs(ctx, map[plugin.Place]string{tp: s.logs[topic].String()})
}

// checkTarget periodically compares the offsets of the task, the target and the group.
func (s *Sink) checkTarget(ctx context.Context) error {
	if s.keeper == nil || time.Since(s.targetChecked) < cmp.Or(s.checkInterval, targetCheckInterval) {
		return nil
	}
	s.targetChecked = time.Now()
	if err := s.compareWithTarget(ctx); err != nil {
		return err
	}
	return s.catchUpGroup(ctx)
}

// catchUpGroup commits the offsets that a previous task has stored only in the target. The group would otherwise show a lag until the
// partition gets another record.
func (s *Sink) catchUpGroup(ctx context.Context) error {
	var behind []kafka.Offset
	s.mu.Lock()
	s.ownedMu.Lock()
	for tp, lags := range s.groupLags {
		if lags && s.owned[tp] {
			behind = append(behind, kafka.Offset{Topic: tp.Topic, Partition: tp.Partition, Next: s.next[tp], Metadata: logMetadata + s.logs[tp.Topic].String()})
		}
	}
	s.ownedMu.Unlock()
	s.mu.Unlock()
	if len(behind) == 0 {
		return nil
	}
	if abortable, err := s.commitOffsets(ctx, behind, nil); abortable || ctx.Err() != nil {
		return nil // the next check tries again
	} else if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range behind {
		delete(s.groupLags, plugin.Place{Topic: o.Topic, Partition: o.Partition})
	}
	return nil
}

// compareWithTarget makes the task rejoin, and so resume at the target's offsets, if one of them has gone back, as after a restore or a
// failover. A write detects that only for its own partitions, so a quiet partition would lack its last records indefinitely.
func (s *Sink) compareWithTarget(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ownedMu.Lock()
	partitions := slices.DeleteFunc(slices.Collect(maps.Keys(s.next)), func(tp plugin.Place) bool { return !s.owned[tp] })
	s.ownedMu.Unlock()
	if len(partitions) == 0 {
		return nil
	}
	inTarget, err := s.kept(ctx, partitions)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("read offsets from the target: %w", err)
	}
	_, detects := s.keeper.(LossDetector)
	for _, tp := range partitions {
		if stored, has := inTarget[tp]; err == nil && (has || detects) && stored < s.next[tp] {
			s.Logger.Warn("the target has gone back to an earlier offset, so the sink writes the later records again",
				slog.String("topic", tp.Topic), slog.Int("partition", int(tp.Partition)), slog.Int64("offset", stored))
			return errRejoin
		}
	}
	return nil
}

// watchTopics makes the task rejoin when one of its topics is re-created. The client would keep fetching the old topic id.
func (s *Sink) watchTopics(ctx context.Context) {
	tick := time.NewTicker(logCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s.mu.Lock()
		known := maps.Clone(s.logs)
		s.mu.Unlock()
		if len(known) == 0 {
			continue
		}
		current, _ := kafka.LogIDs(ctx, s.cl, slices.Collect(maps.Keys(known))) // on error, retry at the next tick
		for topic, id := range current {
			if id != known[topic] {
				s.Logger.Warn("the topic was re-created", slog.String("topic", topic))
				s.stopPolling(errRejoin)
			}
		}
	}
}

// metadata returns the metadata to commit with the offsets of a topic.
func (s *Sink) metadata(topic string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return logMetadata + s.logs[topic].String()
}
