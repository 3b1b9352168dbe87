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
)

// LogStore stores which log each offset of a [plugin.Keeper] belongs to. A keeper that implements it has these ids in
// its target, where they are found by a worker of another cluster too.
type LogStore interface {
	// Logs returns the text that was stored for each place that has one.
	Logs(ctx context.Context, places []plugin.Place) (map[plugin.Place]string, error)
	// SetLogs stores a text for each place.
	SetLogs(ctx context.Context, logs map[plugin.Place]string) error
}

const (
	// truncatedLog is stored in place of a log's id once an offset was found beyond the end. Without it the
	// offset would look valid again as soon as the log has grown past it.
	truncatedLog = "truncated"
	// logMetadata precedes the log's id in the metadata of a group's offset.
	logMetadata = "weir.log="
	// logCheckInterval is how often a task asks whether its topics were re-created.
	logCheckInterval = 5 * time.Second
)

// errRejoin makes a task leave its group and join it again, with a new client.
var errRejoin = errors.New("the task has to join its group again")

// verdict says what a stored offset is worth in the present log of its partition.
type verdict int8

const (
	sameLog verdict = iota
	recreated
	otherCluster
	beyondEnd
)

// compare compares an offset, and the text that was stored with it, with the present log. An offset without a log's id
// is from an older version or from a user, and counts for the present log.
func compare(offset int64, stored string, present kafka.LogID, end int64) verdict {
	was := kafka.ParseLogID(stored)
	switch {
	case was.Cluster != "" && was.Cluster != present.Cluster:
		return otherCluster
	case was.Topic != "" && present.Topic != "" && was.Topic != present.Topic:
		return recreated
	case stored == truncatedLog || offset > end:
		return beyondEnd
	default:
		return sameLog
	}
}

// partitionLog is the present state of an assigned partition.
type partitionLog struct {
	id         kafka.LogID
	start, end int64
}

// fetched notes the group's offsets. The client calls it right before begin.
func (s *Sink) fetched(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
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

// begin says where newly assigned partitions are read from: where the sink's own offsets are, if it keeps them, and
// else where the group's are.
func (s *Sink) begin(ctx context.Context, committed offsets) (offsets, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	logs, err := s.describe(ctx, committed)
	if err == nil && s.keeper != nil {
		err = s.resumeKept(ctx, logs, committed)
	}
	if err == nil && s.Start != nil {
		err = s.startNew(ctx, logs, committed)
	}
	if err != nil {
		if ctx.Err() == nil {
			s.halt(err)
		}
		return nil, err
	}
	for place, log := range logs {
		if _, kept := s.next[place]; !kept {
			s.resumeCommitted(place, log, committed)
		}
	}
	return committed, nil
}

// startNew asks where to start in the partitions for which neither the target nor the group has an offset.
func (s *Sink) startNew(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	var places []plugin.Place
	for place := range logs {
		if _, kept := s.next[place]; !kept && committed[place.Topic][place.Partition].EpochOffset().Offset < 0 {
			places = append(places, place)
		}
	}
	chosen, err := s.Start(ctx, s.client(), places)
	for place, offset := range chosen {
		committed[place.Topic][place.Partition] = kgo.NewOffset().At(offset)
	}
	return err
}

// describe returns the logs of newly assigned partitions, and forgets what the task knew of these partitions: another
// task may have had them.
func (s *Sink) describe(ctx context.Context, assigned offsets) (map[plugin.Place]partitionLog, error) {
	if len(assigned) == 0 {
		return nil, nil
	}
	topics, adm := slices.Collect(maps.Keys(assigned)), kadm.NewClient(s.client())
	ids, err := kafka.LogIDs(ctx, s.client(), topics)
	if err != nil {
		return nil, fmt.Errorf("describe the topics: %w", err)
	}
	// An offset that cannot be listed is left out. Its partition has no leader, and the others must not wait for it;
	// if it is read from beyond its end later, verify notices that.
	starts, _ := adm.ListStartOffsets(ctx, topics...)
	ends, _ := adm.ListEndOffsets(ctx, topics...)
	logs := map[plugin.Place]partitionLog{}
	for topic, partitions := range assigned {
		id, ok := ids[topic]
		if was, known := s.logs[topic]; !ok || known && was != id {
			return nil, errRejoin
		}
		s.logs[topic] = id
		for partition := range partitions {
			place := plugin.Place{Topic: topic, Partition: partition}
			logs[place] = partitionLog{id, listed(starts, place, 0), listed(ends, place, 1<<63-1)}
			delete(s.next, place)
			delete(s.outdated, place)
		}
	}
	return logs, ctx.Err()
}

func listed(all kadm.ListedOffsets, place plugin.Place, otherwise int64) int64 {
	if o, ok := all.Lookup(place.Topic, place.Partition); ok && o.Err == nil && o.Offset >= 0 {
		return o.Offset
	}
	return otherwise
}

// resumeCommitted checks an offset of the group. Such a sink may get a record twice, so it reads a log that is not
// the offset's from the start. An offset that names another cluster was translated by a mirror, which copies metadata.
func (s *Sink) resumeCommitted(place plugin.Place, log partitionLog, committed offsets) {
	offset := committed[place.Topic][place.Partition].EpochOffset().Offset
	if offset < 0 {
		return
	}
	switch compare(offset, s.committedLogs[place], log.id, log.end) {
	case recreated, beyondEnd:
		s.warnRecreated(place, offset)
		committed[place.Topic][place.Partition] = kgo.NewOffset().AtStart()
	case sameLog, otherCluster:
		s.warnDeleted(place, offset, log)
	}
}

// resumeKept checks the offsets that the target keeps, and stores the ids of their logs.
func (s *Sink) resumeKept(ctx context.Context, logs map[plugin.Place]partitionLog, committed offsets) error {
	places := slices.Collect(maps.Keys(logs))
	kept, err := s.keeper.Kept(ctx, places)
	if err != nil {
		return fmt.Errorf("offsets in the target: %w", err)
	}
	stored, err := s.store.Logs(ctx, places)
	if err != nil {
		return fmt.Errorf("ids of the topics: %w", err)
	}
	if err := s.refreshEnds(ctx, logs, kept); err != nil {
		return err
	}
	changed, refused := map[plugin.Place]string{}, error(nil)
	for place, log := range logs {
		next, has := kept[place]
		v := sameLog
		if has {
			v, s.next[place] = compare(next, stored[place], log.id, log.end), next
		}
		switch v {
		case sameLog:
			changed[place] = log.id.String()
			if has {
				s.warnDeleted(place, next, log)
				committed[place.Topic][place.Partition] = kgo.NewOffset().At(next)
			}
		case recreated:
			s.warnRecreated(place, next)
			s.outdated[place], s.next[place] = next, 0
			committed[place.Topic][place.Partition] = kgo.NewOffset().AtStart()
		case beyondEnd:
			changed[place], refused = truncatedLog, s.truncated(place, next)
		case otherCluster:
			return fmt.Errorf("the target has offset %d for %s-%d of the cluster %s, but this is the cluster %s. Connect the worker to that "+
				"cluster again, or %s", next, place.Topic, place.Partition, kafka.ParseLogID(stored[place]).Cluster, log.id.Cluster, s.choices())
		}
	}
	maps.DeleteFunc(changed, func(place plugin.Place, log string) bool { return stored[place] == log })
	return errors.Join(refused, s.setLogs(ctx, changed))
}

// refreshEnds lists the end of a log again if the target's offset is beyond it. The task that had the partition before may have
// lost its group without knowing, and have written newer records since the end was listed.
func (s *Sink) refreshEnds(ctx context.Context, logs map[plugin.Place]partitionLog, kept map[plugin.Place]int64) error {
	for place, log := range logs {
		if kept[place] > log.end {
			ends, _ := kadm.NewClient(s.client()).ListEndOffsets(ctx, place.Topic)
			log.end = listed(ends, place, log.end)
			logs[place] = log
		}
	}
	return ctx.Err()
}

func (s *Sink) setLogs(ctx context.Context, logs map[plugin.Place]string) error {
	if len(logs) == 0 {
		return nil
	}
	if err := s.store.SetLogs(ctx, logs); err != nil {
		return fmt.Errorf("store the ids of the topics: %w", err)
	}
	return nil
}

func (s *Sink) warnRecreated(place plugin.Place, offset int64) {
	s.Logger.Warn("the topic was re-created or truncated, so the sink reads it from its start",
		slog.String("topic", place.Topic), slog.Int("partition", int(place.Partition)), slog.Int64("old_offset", offset))
}

func (s *Sink) warnDeleted(place plugin.Place, offset int64, log partitionLog) {
	if offset > 0 && offset < log.start {
		s.Logger.Warn("records were deleted from the topic before the sink read them; raise its retention.ms or retention.bytes",
			slog.String("topic", place.Topic), slog.Int("partition", int(place.Partition)),
			slog.Int64("from", offset), slog.Int64("to", log.start-1))
	}
}

func (s *Sink) truncated(place plugin.Place, next int64) error {
	return fmt.Errorf("the target has offset %d for %s-%d, but the log there ended before it: the topic was re-created, restored or "+
		"truncated, and the same offsets now hold other records. To go on, %s", next, place.Topic, place.Partition, s.choices())
}

func (s *Sink) choices() string {
	return fmt.Sprintf("stop the connector (PUT /connectors/%[1]s/stop), then either reset its offsets to read the topics from their start "+
		"(DELETE /connectors/%[1]s/offsets) or set them (PATCH /connectors/%[1]s/offsets), and resume it", s.Connector)
}

// verify checks that fetched records come from the logs that begin saw, and that they follow what the target has.
func (s *Sink) verify(ctx context.Context, fetches kgo.Fetches) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range fetches {
		for _, t := range f.Topics {
			if id := kafka.TopicID(t.TopicID); id != "" && id != s.logs[t.Topic].Topic {
				return errRejoin
			}
			for _, p := range t.Partitions {
				if err := s.verifyKept(ctx, t.Topic, &p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *Sink) verifyKept(ctx context.Context, topic string, p *kgo.FetchPartition) error {
	if s.keeper == nil {
		return nil
	}
	place, lost := plugin.Place{Topic: topic, Partition: p.Partition}, (*kgo.ErrDataLoss)(nil)
	if next := s.next[place]; errors.As(p.Err, &lost) && lost.ResetTo < next || len(p.Records) > 0 && p.Records[0].Offset < next {
		if present, err := kafka.LogIDs(ctx, s.cl, []string{topic}); err != nil || present[topic] != s.logs[topic] {
			return cmp.Or(err, errRejoin)
		}
		return errors.Join(s.truncated(place, next), s.setLogs(ctx, map[plugin.Place]string{place: truncatedLog}))
	}
	old, outdated := s.outdated[place]
	if !outdated || len(p.Records) == 0 {
		return nil
	}
	// The offset of a re-created topic is dropped only now that its leader has confirmed the new id, because metadata
	// can be stale. Offset 0 is right for any log, so a crash between the two writes does no harm.
	if old != 0 {
		if err := s.keeper.WriteKept(ctx, nil, []plugin.Span{{Place: place, From: old}}); err != nil {
			return err
		}
	}
	delete(s.outdated, place)
	return s.setLogs(ctx, map[plugin.Place]string{place: s.logs[topic].String()})
}

// watch makes the task join again when one of its topics was re-created. The client would go on asking for the old one.
func (s *Sink) watch(ctx context.Context) {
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
		present, _ := kafka.LogIDs(ctx, s.cl, slices.Collect(maps.Keys(known))) // after an error it asks again
		for topic, id := range present {
			if id != known[topic] {
				s.Logger.Warn("the topic was re-created", slog.String("topic", topic))
				s.halt(errRejoin)
			}
		}
	}
}

// metadata returns what is committed with the offsets of a topic.
func (s *Sink) metadata(topic string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return logMetadata + s.logs[topic].String()
}
