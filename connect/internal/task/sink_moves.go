package task

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/connect/internal/sinkorder"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
)

// A row moves to another partition, which another task may read, in three ways. Each has task 0 read alone (sink_alone.go), before any
// task writes a record from the new place: partitions are added (checkMoves), a target has several topics, or a key changes its type.

const (
	// mergesKey is "true" while task 0 reads alone for good.
	mergesKey = "merges topics"
	// keyTypeKey is followed by a topic. The value is the [sinkorder.KeyType] of its latest records.
	keyTypeKey = "key type of "
)

// checkMergedTopics goes by the subscription, since the task may have only one topic of a target.
func (s *Sink) checkMergedTopics(ctx context.Context) error {
	if !s.sharesTopics() {
		return nil
	}
	topics, _, err := s.Subscription.Check(ctx, s.cl, nil)
	if err != nil {
		return err
	}
	targets := map[string]string{}
	for _, topic := range topics {
		routed, _ := s.tryDeletion(topic)
		if target, ordered := s.overwriter.TargetOf(routed); ordered && !s.isRetryTopic(topic) && topic != appreport.Topic {
			targets[topic] = target
		}
	}
	merged := sinkorder.MergedTopics(targets)
	for _, topic := range merged {
		s.order.Expect(topic, targets[topic])
	}
	if s.order.mergesTopics = len(merged) > 0; s.order.mergesTopics || s.Number == 0 {
		err = s.storeChanged(ctx, mergesKey, fmt.Sprint(s.order.mergesTopics))
	}
	if err != nil || !s.order.mergesTopics {
		return err
	}
	return s.goAlone(ctx, 0)
}

func (s *Sink) storeChanged(ctx context.Context, key, value string) error {
	if stored, err := s.State.Get(ctx, key); stored == value || err != nil {
		return err
	}
	return s.State.Set(ctx, key, value)
}

// checkKeyTypes is called before a batch is written. Only task 0, while it reads alone, writes a key of another type than the stored one,
// and then stores that. The others stay away until no type has changed for [moveTime], so a topic with mixed keys has one reader.
func (s *Sink) checkKeyTypes(ctx context.Context, items []item) error {
	if !s.sharesTopics() {
		return nil
	}
	changed := map[string]bool{}
	var last *item
	for i := range items {
		it := &items[i]
		if it.record == nil || it.record.Key.IsNull() || s.order.partitions[it.from.Topic] == 1 || hasSameKeySchema(it, last) {
			continue
		}
		last = it
		isNew, err := s.meetKeyType(ctx, it.from.Topic, sinkorder.KeyType(it.record.Key))
		if err != nil {
			return err
		} else if isNew {
			changed[it.from.Topic] = true
		}
	}
	for topic := range changed {
		if err := s.storeKeyType(ctx, topic); err != nil {
			return err
		}
	}
	return nil
}

// storeKeyType returns errRejoin unless the batch was merged from all partitions of the topic.
func (s *Sink) storeKeyType(ctx context.Context, topic string) error {
	if err := s.requestAlone(ctx, moveTime); err != nil {
		return err
	}
	if !s.order.Alone || len(s.ownedOf(topic)) < s.order.partitions[topic] {
		return errRejoin
	}
	return s.storeChanged(ctx, keyTypeKey+topic, s.order.keyTypes[topic])
}

func hasSameKeySchema(a, b *item) bool {
	return b != nil && a.record.Key.Schema != nil && a.record.Key.Schema == b.record.Key.Schema && a.from.Topic == b.from.Topic
}

// meetKeyType reports whether a type differs from the one before. If none is stored, it is compared with the oldest key of each partition.
func (s *Sink) meetKeyType(ctx context.Context, topic, current string) (changed bool, err error) {
	before, known := s.order.keyTypes[topic]
	if !known {
		before, err = s.State.Get(ctx, keyTypeKey+topic)
	}
	if s.order.keyTypes[topic] = current; before != "" || err != nil {
		return before != current, err
	}
	r, err := s.rereader(topic, nil)
	if err == nil {
		err = r.Oldest(ctx, func(old *plugin.Record) { changed = changed || sinkorder.KeyType(old.Key) != current })
	}
	if err != nil || changed {
		return changed, err
	}
	return false, s.State.Set(ctx, keyTypeKey+topic, current)
}
