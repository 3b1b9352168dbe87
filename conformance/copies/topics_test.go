package copies

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// topic is the content of a topic.
type topic struct {
	name       string
	compacted  bool
	partitions []rig.Log
}

func (t topic) records() (all []*kgo.Record) {
	for _, p := range t.partitions {
		all = append(all, p.Records...)
	}
	return all
}

// lastRecords returns the last record of each key, as compaction would leave them.
func (t topic) lastRecords() (all []*kgo.Record) {
	for _, p := range t.partitions {
		last := map[string]*kgo.Record{}
		for _, r := range p.Records {
			last[string(r.Key)] = r
		}
		all = slices.AppendSeq(all, maps.Values(last))
	}
	return all
}

// readTopic returns an empty topic if there is none. It ignores the case of the name, which a server may fold.
func (b *bench) readTopic(name string) (t topic) {
	ctx := b.test.Context()
	all, err := b.admin.ListTopics(ctx)
	b.check(err)
	i := slices.IndexFunc(all.Sorted(), func(d kadm.TopicDetail) bool { return strings.EqualFold(d.Topic, name) })
	if i < 0 {
		return t
	}
	detail := all.Sorted()[i]
	t.name, t.partitions = detail.Topic, make([]rig.Log, len(detail.Partitions))
	b.await(func() string { // a topic that has just been created has no leaders yet
		configs, err := b.admin.DescribeTopicConfigs(ctx, t.name)
		for n := range t.partitions {
			if err == nil {
				t.partitions[n], err = rig.ReadLog(ctx, b.client, t.name, int32(n), true)
			}
		}
		if err != nil {
			return err.Error()
		}
		t.compacted = slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool {
			return c.Key == "cleanup.policy" && c.MaybeValue() == "compact"
		})
		return ""
	})
	return t
}

func (s *site) topicOf(t *table) topic { return s.readTopic(s.topicPrefix() + t.name) }

// latestRecords lists the end of the topic whose table differs.
func (s *site) latestRecords() string {
	if s.differing == nil {
		return ""
	}
	t := s.topicOf(s.differing)
	all := t.records()
	slices.SortStableFunc(all, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	text := "the last records of " + t.name
	for _, r := range all[max(0, len(all)-60):] {
		c := s.decode(r)
		text += fmt.Sprintf("\n%d@%d %s key %q tombstone=%t %s %q", r.Partition, r.Offset, r.Timestamp.Format("15:04:05.000"),
			r.Key[max(0, len(r.Key)-24):], r.Value == nil, c.operation, c.row(s.differing))
	}
	return shorten(text)
}

// topicDifference describes how a topic that should hold every row differs from its table, or returns "".
func (s *site) topicDifference() string {
	if !s.keepsRows() {
		return ""
	}
	for _, t := range s.tables {
		topic := s.topicOf(t)
		if topic.name != "" && !topic.compacted {
			s.t.Fatalf("topic %s is not compacted, so it will lose rows", topic.name)
		}
		s.checkRepeats(t, topic)
		var rows []row
		for _, r := range topic.lastRecords() {
			if c := s.decode(r); c.fields != nil {
				rows = append(rows, c.row(t))
			}
		}
		if difference := s.differenceOf(t, "topic", rows); difference != "" {
			return difference
		}
	}
	return ""
}

// awaitTopics is [site.awaitEqual] for the topics alone.
func (s *site) awaitTopics() {
	s.await(func() string {
		s.followRemedies()
		return s.topicDifference()
	})
}

// checkRepeats fails the test if a repair has sent a row that the topic already had. There are three reasons for that: the user has asked
// for a new snapshot; keys of an older form were deleted, which a sink may take for the same rows; or the table has had another schema
// in between, for which a sink may have emptied a column.
func (s *site) checkRepeats(of *table, t topic) {
	keySchemas := map[string]bool{}
	for _, r := range t.records() {
		keySchemas[s.keyForm(r.Key)] = true
	}
	if s.snapshotAgain || len(keySchemas) > 1 {
		return
	}
	last, sent := map[string]string{}, map[string]time.Time{}
	for _, r := range t.records() {
		c := s.decode(r)
		delete(c.fields, operationField)
		content := fmt.Sprint(c.schema, c.row(&table{}))
		for _, name := range slices.Sorted(maps.Keys(c.fields)) { // without a schema, 7 may have become "7"
			content += fmt.Sprintf(" %s:%T", name, c.fields[name].value)
		}
		if c.operation == "r" && last[string(r.Key)] == content && !slices.ContainsFunc(t.records(), func(between *kgo.Record) bool {
			other := s.decode(between)
			return other.fields != nil && other.schema != c.schema && !between.Timestamp.Before(sent[string(r.Key)]) && !between.Timestamp.After(r.Timestamp)
		}) {
			s.differing = of
			s.t.Fatalf("a false alarm has sent a row again, at offset %d of partition %d\n%s", r.Offset, r.Partition, s.latestRecords())
		}
		last[string(r.Key)], sent[string(r.Key)] = content, r.Timestamp
	}
}

// keyForm returns the schema of a key, or without schemas the names of its fields.
func (s *site) keyForm(key []byte) string {
	if s.schemaless {
		return fmt.Sprint(slices.Sorted(maps.Keys(s.parseJSON(key))))
	}
	return s.schemaOf(key)
}

// outboxDifference fails the test if the outbox's topic has anything but each event once.
func (s *site) outboxDifference() string {
	if !s.outbox {
		return ""
	}
	t, seen := s.readTopic("outbox.event.order"), map[string]bool{}
	for _, r := range t.records() {
		i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "id" })
		if t.compacted || i < 0 || r.Value == nil || seen[string(r.Headers[i].Value)] {
			s.t.Fatalf("the outbox's topic is compacted (%t), or offset %d is not a new event: %q %q", t.compacted, r.Offset, r.Headers, r.Value)
		}
		seen[string(r.Headers[i].Value)] = true
	}
	if len(seen) != s.events {
		return fmt.Sprintf("the outbox's topic has %d of %d events", len(seen), s.events)
	}
	return ""
}

// configureTopic sets configs, given as pairs of a name and a value.
func (b *bench) configureTopic(name string, pairs ...string) {
	var configs []kadm.AlterConfig
	for pair := range slices.Chunk(pairs, 2) {
		configs = append(configs, kadm.AlterConfig{Name: pair[0], Value: &pair[1]})
	}
	altered, err := b.admin.AlterTopicConfigs(b.test.Context(), configs, name)
	b.check(err)
	b.check(altered[0].Err)
}

// age does to the tables' topics what a week would do, with more topic configs. Records expire, or older ones of a key are removed.
// A broker compacts only segments that it has closed, and removes a tombstone in a later pass, so each table gets new rows.
func (s *site) age(configs ...string) {
	before := map[*table]topic{}
	for _, t := range s.tables {
		if before[t] = s.topicOf(t); before[t].name != "" {
			s.configureTopic(before[t].name, append([]string{
				"retention.ms", "1", "segment.ms", "1", "min.compaction.lag.ms", "0", "min.cleanable.dirty.ratio", "0",
			}, configs...)...)
		}
	}
	for _, t := range s.freeTables() {
		s.insert(t)
		s.awaitTopics()
		s.differing = t
		s.await(func() string {
			problem := notAged(before[t], s.topicOf(t), len(configs) > 0)
			if problem != "" {
				s.insert(t)
			}
			return problem
		})
	}
	s.awaitTopics()
}

// notAged names a partition that still has records which should be gone.
func notAged(before, now topic, tombstonesToo bool) string {
	for n, old := range before.partitions {
		keys := map[string]bool{}
		for _, r := range now.partitions[n].Records {
			if r.Offset >= old.End || now.partitions[n].End <= old.End+1 {
				break
			}
			if keys[string(r.Key)] || tombstonesToo && r.Value == nil {
				return fmt.Sprintf("the broker has not removed offset %d of %s-%d", r.Offset, now.name, n)
			}
			keys[string(r.Key)] = true
		}
	}
	return ""
}
