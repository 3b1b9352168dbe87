package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/metadata"
)

// DescribeTopicPartitions handles key 75, version 0 (KIP-966). It returns topics sorted by name, a limited number of
// partitions per response, and a cursor for the next page. An empty topic list means all topics.
func DescribeTopicPartitions(d Deps) route.Route {
	return route.New(0, 0, func(
		_ context.Context, s *route.Session, req *kmsg.DescribeTopicPartitionsRequest, resp *kmsg.DescribeTopicPartitionsResponse,
	) *route.Pending {
		img := d.Image()
		a := partitionsPage{d: &d, s: s, img: img, resp: resp}
		a.remaining = int(min(max(req.ResponsePartitionLimit, 1), d.brokerInt(img, "max.request.partition.size.limit")))
		a.fill(req)
		return nil
	})
}

type partitionsPage struct {
	d         *Deps
	s         *route.Session
	img       *metadata.Image
	resp      *kmsg.DescribeTopicPartitionsResponse
	remaining int
}

func (a *partitionsPage) fill(req *kmsg.DescribeTopicPartitionsRequest) {
	names := make([]string, 0, len(req.Topics))
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	from := kmsg.DescribeTopicPartitionsRequestCursor{}
	if req.Cursor != nil {
		from = *req.Cursor
		if from.Partition < 0 || len(names) > 0 && !slices.Contains(names, from.Topic) {
			for _, name := range names {
				a.addError(name, kerr.InvalidRequest)
			}
			return
		}
	}
	if len(names) == 0 {
		a.addAll(from)
		return
	}
	for _, name := range names {
		if name >= from.Topic && !a.addNamed(name, firstPartition(from, name)) {
			return
		}
	}
}

// firstPartition returns the partition at which a topic starts, given the cursor.
func firstPartition(from kmsg.DescribeTopicPartitionsRequestCursor, topic string) int {
	if from.Topic == topic {
		return int(from.Partition)
	}
	return 0
}

// addAll adds every topic from the cursor on that the client is authorized to describe.
func (a *partitionsPage) addAll(from kmsg.DescribeTopicPartitionsRequestCursor) {
	for t := range a.img.TopicsFrom(from.Topic) {
		if a.d.Authorizer.Authorize(a.s, route.Describe, route.Topic, t.Name) && !a.addTopic(t, firstPartition(from, t.Name)) {
			return
		}
	}
}

// addNamed adds a requested topic and reports whether the page can be continued.
func (a *partitionsPage) addNamed(name string, first int) bool {
	if err := route.AuthorizeTopic(a.d.Authorizer, a.s, route.Describe, name); err != nil {
		a.addError(name, err)
		return true
	}
	if t, ok := a.img.Topic(name); ok {
		return a.addTopic(t, first)
	}
	err := metadata.CheckName(name)
	if err == nil {
		err = kerr.UnknownTopicOrPartition
	}
	a.addError(name, err)
	return true
}

func (a *partitionsPage) addError(name string, err error) {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.ErrorCode, out.Topic, out.AuthorizedOperations = route.Code(err), &name, operationsOmitted
	out.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	a.resp.Topics = append(a.resp.Topics, out)
}

// addTopic adds a topic's partitions, starting at first. If they do not all fit, it sets the cursor and returns false.
func (a *partitionsPage) addTopic(t *metadata.Topic, first int) bool {
	if a.remaining == 0 {
		a.resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: t.Name}
		return false
	}
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, t.Internal
	out.AuthorizedOperations = a.d.topicOperations(a.s, t.Name)
	first = min(first, len(t.Partitions))
	end := min(first+a.remaining, len(t.Partitions))
	out.Partitions = make([]kmsg.DescribeTopicPartitionsResponseTopicPartition, 0, end-first)
	for n := first; n < end; n++ {
		out.Partitions = append(out.Partitions, a.partition(t, n))
	}
	a.resp.Topics = append(a.resp.Topics, out)
	a.remaining -= end - first
	if end < len(t.Partitions) {
		a.resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: t.Name, Partition: int32(end)}
		return false
	}
	return true
}

func (a *partitionsPage) partition(t *metadata.Topic, n int) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	p := &t.Partitions[n]
	out := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	err := leaderError(a.img, p, a.s.Listener)
	out.ErrorCode, out.Partition, out.LeaderID, out.LeaderEpoch = route.Code(err), int32(n), p.Leader, p.LeaderEpoch
	if err != nil {
		out.LeaderID = -1
	}
	out.Replicas, out.ISR, out.OfflineReplicas = cloneIDs(p.Replicas), cloneIDs(p.ISR), offlineReplicas(a.img, p)
	out.EligibleLeaderReplicas, out.LastKnownELR = []int32{}, []int32{}
	return out
}
