package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// Brokers delete a group's offsets together with their topic, but most commits identify the topic by name only. A worker
// that still holds records of a deleted topic would commit their offsets to a new topic with the same name, and the next
// start would skip that many new records. So topic IDs are compared before a commit.
const (
	idInterval = 100 * time.Millisecond // how long a check stays valid
	idWait     = 250 * time.Millisecond // after this, a commit proceeds unchecked, since the queried broker may be down
)

// topicIDs tracks the topic IDs that a worker's positions belong to.
type topicIDs struct {
	read    map[runtime.TopicPartition][16]byte // of the records that were fetched since the last seek
	checked time.Time
	resp    chan []kmsg.MetadataResponseTopic // nil unless a request is in flight
}

// fetched records the topic IDs of a poll's records.
func (t *topicIDs) fetched(fetches kgo.Fetches) {
	for _, f := range fetches {
		for _, topic := range f.Topics {
			for i := range topic.Partitions {
				if p := &topic.Partitions[i]; len(p.Records) > 0 && topic.TopicID != [16]byte{} {
					t.read[runtime.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = topic.TopicID
				}
			}
		}
	}
}

// check returns an error if offsets belong to a topic that was deleted or recreated. The error is retriable, since the
// broker's metadata may be stale; [runtime.Setup.Renew] decides. The request runs until ctx is done.
func (t *topicIDs) check(ctx context.Context, cl *kgo.Client, offsets []runtime.Offset) error {
	if time.Since(t.checked) < idInterval {
		return nil
	}
	var names []string
	for _, o := range offsets {
		if _, ok := t.read[o.TopicPartition]; ok && !slices.Contains(names, o.Topic) {
			names = append(names, o.Topic)
		}
	}
	for _, now := range t.describe(ctx, cl, names) {
		for _, o := range offsets {
			was, ok := t.read[o.TopicPartition]
			switch {
			case !ok || now.Topic == nil || *now.Topic != o.Topic:
			case now.ErrorCode == kerr.UnknownTopicOrPartition.Code: // it may have been recreated by the time the commit arrives
				return fmt.Errorf("topic %s: %w", o.Topic, kerr.UnknownTopicOrPartition)
			case now.TopicID != [16]byte{} && now.TopicID != was:
				return fmt.Errorf("topic %s was deleted and recreated since its records were read: %w", o.Topic, kerr.UnknownTopicID)
			}
		}
	}
	t.checked = time.Now()
	return nil
}

// describe returns nil if the response is late or an earlier request is still pending. It does not cancel a late request,
// since that would close a connection that the group also uses.
func (t *topicIDs) describe(ctx context.Context, cl *kgo.Client, names []string) []kmsg.MetadataResponseTopic {
	if len(names) == 0 || t.resp != nil && len(t.resp) == 0 {
		return nil
	}
	resp := make(chan []kmsg.MetadataResponseTopic, 1)
	t.resp = resp
	go func() {
		topics, _ := kafka.DescribeTopics(ctx, cl, names) // the commit reports any broker error
		resp <- topics
	}()
	select {
	case topics := <-resp:
		t.resp = nil
		return topics
	case <-time.After(idWait):
		return nil
	}
}
