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

// Brokers delete a group's offsets with their topic, but most commits name the topic without its id. A worker that
// still has records of a deleted topic would commit their offsets to a new topic of that name, and the next start would
// skip as many of the new records. So the ids are compared before a commit.
const (
	idInterval = 100 * time.Millisecond // for which an answer counts
	idWait     = 250 * time.Millisecond // after which a commit goes on without one: the broker that was asked may be away
)

// topicIDs follows which topics the positions of a worker belong to.
type topicIDs struct {
	read    map[runtime.TP][16]byte // of the records that were fetched since the last seek
	checked time.Time
	answer  chan []kmsg.MetadataResponseTopic // nil unless a request is on its way
}

// fetched notes the ids of what a poll brought.
func (t *topicIDs) fetched(fetches kgo.Fetches) {
	for _, f := range fetches {
		for _, topic := range f.Topics {
			for i := range topic.Partitions {
				if p := &topic.Partitions[i]; len(p.Records) > 0 && topic.TopicID != [16]byte{} {
					t.read[runtime.TP{Topic: topic.Topic, Partition: p.Partition}] = topic.TopicID
				}
			}
		}
	}
}

// check returns an error if offsets belong to a topic that is gone or was created again. The error is retriable, as the
// broker may be behind; [runtime.Setup.Renew] finds out. The request runs until ctx ends.
func (t *topicIDs) check(ctx context.Context, cl *kgo.Client, offsets []runtime.Offset) error {
	if time.Since(t.checked) < idInterval {
		return nil
	}
	var names []string
	for _, o := range offsets {
		if _, ok := t.read[o.TP]; ok && !slices.Contains(names, o.Topic) {
			names = append(names, o.Topic)
		}
	}
	for _, now := range t.describe(ctx, cl, names) {
		for _, o := range offsets {
			was, ok := t.read[o.TP]
			switch {
			case !ok || now.Topic == nil || *now.Topic != o.Topic:
			case now.ErrorCode == kerr.UnknownTopicOrPartition.Code: // it may be a new one when the commit arrives
				return fmt.Errorf("topic %s: %w", o.Topic, kerr.UnknownTopicOrPartition)
			case now.TopicID != [16]byte{} && now.TopicID != was:
				return fmt.Errorf("topic %s was deleted and created again since its records were read: %w", o.Topic, kerr.UnknownTopicID)
			}
		}
	}
	t.checked = time.Now()
	return nil
}

// describe returns nothing if the answer is late, or an earlier one still is. The request is not canceled then, since
// that would close a connection that the group uses too.
func (t *topicIDs) describe(ctx context.Context, cl *kgo.Client, names []string) []kmsg.MetadataResponseTopic {
	if len(names) == 0 || t.answer != nil && len(t.answer) == 0 {
		return nil
	}
	answer := make(chan []kmsg.MetadataResponseTopic, 1)
	t.answer = answer
	go func() {
		topics, _ := kafka.DescribeTopics(ctx, cl, names) // the commit reports what is wrong with the brokers
		answer <- topics
	}()
	select {
	case topics := <-answer:
		t.answer = nil
		return topics
	case <-time.After(idWait):
		return nil
	}
}
