package search

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// The worker merges the partitions of an index, so a key's records come in order also after it has moved. But if it has moved to a
// partition with a lower number, the server takes them for older. The document's version names its record, so the sink compares the two
// timestamps, and writes the newer record under the document's version. Trusting the order alone would not do, since a user may set the
// offset of one partition back.

// siblings is the partitions of one log.
type siblings struct {
	places map[int64]plugin.Place // by number
	// read has the last record that was read of each. A record that is newer is newer than those before it too, which saves most reads.
	read map[int64]readRecord
}

type readRecord struct {
	offset int64
	time   time.Time
}

// TargetOf implements [sinkstate.Overwriter].
func (s *sink) TargetOf(topic string) (target string, overwrites bool) {
	t, err := s.newTarget(topic)
	if err != nil {
		return "", false
	}
	return sinkstate.Target(s.config.String("connection.url"), t.name), t.keyed
}

// UseLogs implements [sinkstate.LogUser].
func (s *sink) UseLogs(logs func() sinkstate.Logs, _ bool) { s.logs = logs }

// compareAcross reports whether a document's version is from another partition of an action's topic, and whether the action is newer.
func (s *sink) compareAcross(ctx context.Context, a *action, current int64) (known, newer bool, _ error) {
	number, offset, o := current>>offsetBits, current&(1<<offsetBits-1), &a.record.Origin
	if s.logs == nil || s.versions != fromOffset || number == a.version>>offsetBits {
		return false, false, nil
	}
	topic := s.siblings[o.Log]
	if topic == nil || topic.places[number].Topic == "" {
		places, err := s.numbersOf(ctx, o.Topic, func(l numberedLog) bool { return l.Log == o.Log })
		if places[number].Topic == "" || err != nil {
			return false, false, err
		}
		topic = &siblings{places, map[int64]readRecord{}}
		s.siblings[o.Log] = topic
	}
	if last, has := topic.read[number]; has && offset <= last.offset && !a.record.Time.Before(last.time) {
		return true, true, nil
	}
	at, err := s.logs().Timestamp(ctx, topic.places[number], offset)
	if last, has := topic.read[number]; err == nil && (!has || offset > last.offset) {
		topic.read[number] = readRecord{offset, at}
	}
	return true, !a.record.Time.Before(at), err
}

// numbersOf returns the partitions of a topic by the numbers of their wanted logs.
func (s *sink) numbersOf(ctx context.Context, topic string, wanted func(numberedLog) bool) (map[int64]plugin.Place, error) {
	count, err := s.logs().Partitions(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("describe topic %s: %w", topic, err)
	}
	places := map[int64]plugin.Place{}
	for p := (plugin.Place{Topic: topic}); int(p.Partition) < count; p.Partition++ {
		h, err := s.numbers.read(ctx, p)
		if err != nil {
			return nil, s.numbers.explain(err)
		}
		for _, l := range h.Source.Logs {
			if wanted(l) {
				places[l.Number] = p
			}
		}
	}
	return places, nil
}

// ownNumbers returns the numbers of a topic, also from before it was re-created or mirrored. Another cluster may have a namesake.
func (s *sink) ownNumbers(ctx context.Context, topic string) (map[int64]plugin.Place, error) {
	lineage, err := s.numbers.describe(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("describe topic %s: %w", topic, err)
	}
	return s.numbersOf(ctx, topic, func(l numberedLog) bool {
		id := kafka.ParseLogID(l.Log)
		relation, _ := lineage.Relate(id, 0, 0)
		return id.Cluster == lineage.ID.Cluster || relation != kafka.Unrelated
	})
}
