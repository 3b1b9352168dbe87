package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
)

// startOffsets implements auto.offset.reset. The client's own option would look up the end offset again on every task
// start, so a task that fails on its first record would skip that record when it is retried. Instead, the offsets are
// listed when the task starts, and committed when it is assigned a partition without a committed offset. Only then does it
// report RUNNING, since a restart would list them again.
type startOffsets struct {
	group  string
	fail   bool                // auto.offset.reset=none
	listed kadm.ListedOffsets  // a partition missing here is newer than the task, and is read from the beginning
	ids    map[string][16]byte // ids of the listed topics, to detect re-creation
}

// setStart applies a sink's auto.offset.reset.
func (w *Worker) setStart(ctx context.Context, s *task.Sink, values map[string]string) error {
	properties := w.settings.client(client.Consumer, values)
	strategy, back, err := properties.OffsetReset()
	if err != nil || strategy == client.Earliest {
		return err
	}
	cl, err := s.Cluster.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	start := &startOffsets{group: s.Group, fail: strategy == client.None}
	start.ids, err = existingTopics(ctx, cl, values)
	adm, topics := kadm.NewClient(cl), slices.Collect(maps.Keys(start.ids))
	switch {
	case err != nil || len(topics) == 0:
	case strategy == client.ByDuration:
		start.listed, err = adm.ListOffsetsAfterMilli(ctx, max(time.Now().Add(-back).UnixMilli(), 0), topics...)
	case properties.ReadsUncommitted():
		start.listed, err = adm.ListEndOffsets(ctx, topics...)
	default:
		start.listed, err = adm.ListCommittedOffsets(ctx, topics...)
	}
	if err = errors.Join(err, start.listed.Error()); err != nil {
		return fmt.Errorf("list offsets for auto.offset.reset=%s: %w", strategy, err)
	}
	s.Start, s.AwaitStart = start.choose, len(topics) > 0
	if start.fail {
		s.Options = append(s.Options, kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	}
	return nil
}

// existingTopics returns the ids of the topics that a sink reads and that exist now.
func existingTopics(ctx context.Context, cl *kgo.Client, values map[string]string) (map[string][16]byte, error) {
	wanted, pattern := config.SplitList(values["topics"]), values["topics.regex"]
	re, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return nil, fmt.Errorf("topics.regex: %w", err)
	}
	if pattern != "" {
		wanted = nil
	}
	ids, err := topicIDs(ctx, cl, wanted)
	maps.DeleteFunc(ids, func(name string, _ [16]byte) bool { return pattern != "" && !re.MatchString(name) })
	return ids, err
}

// topicIDs returns the ids of the named topics that exist, or if names is nil, of all that topics.regex can match.
func topicIDs(ctx context.Context, cl *kgo.Client, names []string) (map[string][16]byte, error) {
	topics, err := kafka.DescribeTopics(ctx, cl, names)
	if err != nil {
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	ids := map[string][16]byte{}
	for _, t := range topics {
		if t.Topic != nil && kafka.Exists(&t) && (names != nil || !t.IsInternal && *t.Topic != appreport.Topic) {
			ids[*t.Topic] = t.TopicID
		}
	}
	return ids, nil
}

// choose returns the starting offsets of partitions, and commits them.
func (s *startOffsets) choose(ctx context.Context, cl *kgo.Client, assigned []plugin.Place) (map[plugin.Place]int64, error) {
	byTopic := map[string][]int32{}
	for _, tp := range assigned {
		if tp.Topic != dlqheaders.RetryTopic(s.group) {
			byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
		}
	}
	chosen := map[plugin.Place]int64{}
	if len(byTopic) == 0 {
		return chosen, nil
	}
	ids, err := topicIDs(ctx, cl, slices.Collect(maps.Keys(byTopic)))
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = s.group
	for name, partitions := range byTopic {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic, topic.TopicID = name, ids[name]
		for _, n := range partitions {
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Partition = n
			if at, _ := s.listed.Lookup(name, n); at.Offset > 0 && ids[name] == s.ids[name] {
				partition.Offset, chosen[plugin.Place{Topic: name, Partition: n}] = at.Offset, at.Offset
			}
			if s.fail && partition.Offset > 0 {
				return nil, fmt.Errorf("%s-%d has no offset and auto.offset.reset is none; set it to earliest or latest, "+
					"or stop the connector and set its offsets", name, n)
			}
			topic.Partitions = append(topic.Partitions, partition)
		}
		req.Topics = append(req.Topics, topic)
	}
	return chosen, kafka.RetryStaleEpoch(ctx, cl, func() error { return commitStart(ctx, cl, req) })
}

// commitStart sends a raw request, because the client's commit methods block until the calling assignment callback returns.
func commitStart(ctx context.Context, cl *kgo.Client, req *kmsg.OffsetCommitRequest) error {
	req.MemberID, req.Generation = cl.GroupMetadata()
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("commit start offsets: %w", err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("commit start offsets: %w", err)
			}
		}
	}
	return nil
}
