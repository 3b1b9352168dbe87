package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Replicate gives topics as many replicas: 0 is three, or as many as there are brokers, and takes none away. Without topics
// it changes all, and the default for new ones. It says how many partitions are on their way, and returns when none is.
func Replicate(ctx context.Context, client *kgo.Client, topics kadm.TopicDetails, replicas int, say func(string, ...any)) error {
	adm := kadm.NewClient(client)
	all, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	everything := len(topics) == 0
	if everything {
		topics = all
	}
	var s Status
	if err := s.brokers(ctx, client); err != nil {
		return err
	}
	plan, stuck, err := Plan(topics, all, s.Brokers, replicas)
	if err != nil {
		return err
	}
	var errDefault error
	if everything { // before the move, which may take hours, so that topics created meanwhile get it
		if message, err := setDefault(ctx, client, s.Brokers, replicas); err != nil {
			errDefault = fmt.Errorf("set the default for new topics: %w", err)
		} else {
			say("%s\n", message)
		}
	}
	last := -1
	if len(plan) > 0 {
		err = Move(ctx, client, plan, func(left int) {
			if left != last {
				say("partitions on their way: %d\n", left)
			}
			last = left
		})
	} else if len(stuck) == 0 {
		say("nothing to move\n")
	}
	if err == nil && len(stuck) > 0 {
		err = fmt.Errorf("%s no leader to copy from: %s; start the brokers that hold them, or go on without the records that only "+
			"those have: weir cluster elect --unclean", count(stuck, "partition has", "partitions have"), few(stuck))
	}
	return errors.Join(err, errDefault)
}

// Plan gives every partition of the topics as many replicas, on brokers in service; 0 as in Replicate. Replicas stay where they are
// as far as that goes, and new ones come to the brokers that have the fewest. Partitions that need no change are left out. Those
// that do and have no leader are stuck.
func Plan(topics, all kadm.TopicDetails, members []Broker, replicas int) (plan kadm.AlterPartitionAssignmentsReq, stuck []string, err error) {
	var brokers, away []int32
	for _, b := range members {
		if b.Serves {
			brokers = append(brokers, b.Node)
		} else {
			away = append(away, b.Node)
		}
	}
	switch {
	case replicas < 0:
		return nil, nil, fmt.Errorf("%d replicas are too few", replicas)
	case replicas > len(brokers):
		return nil, nil, fmt.Errorf("%d replicas need as many brokers, and %d are in service", replicas, len(brokers))
	}
	held := map[int32]int{}
	for _, t := range all {
		for _, p := range t.Partitions {
			for _, b := range p.Replicas {
				held[b]++
			}
		}
	}
	plan = kadm.AlterPartitionAssignmentsReq{}
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if at := slices.IndexFunc(p.Replicas, func(b int32) bool { return slices.Contains(away, b) }); at >= 0 {
				gone := p.Replicas[at]
				return nil, nil, fmt.Errorf("broker %d is out of service and holds replicas of %s: start it, or, if it is gone for good, weir cluster remove %d", gone, t.Topic, gone)
			}
			next := slices.DeleteFunc(slices.Clone(p.Replicas), func(b int32) bool { return !slices.Contains(brokers, b) })
			want := cmp.Or(replicas, min(max(3, len(p.Replicas)), len(brokers)))
			next = next[:min(len(next), want)]
			for len(next) < want {
				free := slices.DeleteFunc(slices.Clone(brokers), func(b int32) bool { return slices.Contains(next, b) })
				least := slices.MinFunc(free, func(a, b int32) int { return held[a] - held[b] })
				held[least]++
				next = append(next, least)
			}
			switch {
			case slices.Equal(next, p.Replicas):
			case p.Leader < 0:
				stuck = append(stuck, fmt.Sprintf("%s-%d", t.Topic, p.Partition))
			default:
				plan.Assign(t.Topic, p.Partition, next)
			}
		}
	}
	return plan, stuck, nil
}

// Move begins what was planned and returns when all new replicas are in sync. told hears how many partitions are left.
func Move(ctx context.Context, client *kgo.Client, plan kadm.AlterPartitionAssignmentsReq, told func(left int)) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 30_000
	asked := kadm.TopicsSet{}
	for topic, partitions := range plan {
		t := kmsg.NewAlterPartitionAssignmentsRequestTopic()
		t.Topic = topic
		for partition, replicas := range partitions {
			p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
			p.Partition, p.Replicas = partition, replicas
			t.Partitions = append(t.Partitions, p)
			asked.Add(topic, partition)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if err := refusal(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := refusal(p.ErrorCode, p.ErrorMessage); err != nil {
				return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, err)
			}
		}
	}
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for {
		moving, err := kadm.NewClient(client).ListPartitionReassignments(ctx, asked)
		if err != nil {
			return err
		}
		left := len(moving.Sorted())
		if told(left); left == 0 {
			return nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("%d partitions are still on their way, and go on without this command: %w", left, ctx.Err())
		}
	}
}
