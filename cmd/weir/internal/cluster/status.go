package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/dirstatus"
)

// Broker is one broker as the cluster sees it.
type Broker struct {
	Node     int32  `json:"node"`
	Address  string `json:"address"`
	Serves   bool   `json:"serves"`
	Silent   bool   `json:"silent,omitempty"` // the cluster counts on it, and it does not answer
	Vote     string `json:"vote"`             // leader, voter, observer, or - where that is not told
	Leads    int    `json:"leads"`
	Replicas int    `json:"replicas"`
	Behind   int    `json:"behind"` // replicas that are not in sync
	Free     int64  `json:"free_bytes"`
	Total    int64  `json:"total_bytes"`

	dirstatus.Report // what it has set aside, and why it refuses writes
}

// Finding is something that is not as it should be, and what to do about it.
type Finding struct {
	What  string `json:"what"`
	Do    string `json:"do"`
	Fails bool   `json:"fails_check,omitempty"`
}

// Status is a cluster at a moment.
type Status struct {
	Cluster  string    `json:"cluster"`
	Brokers  []Broker  `json:"brokers"`
	Findings []Finding `json:"findings"`
	Hints    []Finding `json:"hints"` // advice that a healthy cluster may have too; scripts wait for Findings to be empty
}

// fail adds a finding that fails the check.
func (s *Status) fail(what, do string) { s.Findings = append(s.Findings, Finding{what, do, true}) }

// warn adds a finding that does not.
func (s *Status) warn(what, do string) { s.Findings = append(s.Findings, Finding{What: what, Do: do}) }

func (s *Status) hint(what, do string) { s.Hints = append(s.Hints, Finding{What: what, Do: do}) }

// Check returns an error that names the findings which make the cluster unhealthy, or nil.
func (s *Status) Check() error {
	var failed []error
	for _, f := range s.Findings {
		if f.Fails {
			failed = append(failed, errors.New("check failed: "+cli.Visible(f.What)))
		}
	}
	return errors.Join(failed...)
}

// Look describes a cluster as one broker sees it. The client would ask any broker each time, also one that hangs.
func Look(ctx context.Context, client *kgo.Client) (Status, error) {
	s := Status{Brokers: []Broker{}, Findings: []Finding{}, Hints: []Finding{}}
	seeds := client.SeedBrokers()
	n, err := cli.Quickest(ctx, seeds)
	if err != nil {
		return s, err
	}
	if err := s.brokers(ctx, seeds[n]); err != nil {
		return s, err
	}
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seeds[n])
	if err != nil {
		return s, fmt.Errorf("list the topics: %w", err)
	}
	s.voters(ctx, seeds[n])
	s.partitions(all.Topics)
	s.singleReplicas(all.Topics)
	s.disks(ctx, client)
	s.upgradeHint(readFeatures(ctx, client, s.Brokers))
	return s, ctx.Err()
}

// brokers lists the brokers, those that are out of service too where the cluster tells of them.
func (s *Status) brokers(ctx context.Context, asked kmsg.Requestor) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, asked)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("describe the cluster: %w", err)
	}
	s.Cluster = resp.ClusterID
	for _, b := range resp.Brokers {
		s.Brokers = append(s.Brokers, Broker{Node: b.NodeID, Address: fmt.Sprintf("%s:%d", b.Host, b.Port), Serves: !b.IsFenced, Vote: "-", Free: -1, Total: -1})
		if b.IsFenced {
			s.fail(fmt.Sprintf("broker %d is out of service", b.NodeID),
				fmt.Sprintf("start it; if it is gone for good: weir cluster remove %d", b.NodeID))
		}
	}
	slices.SortFunc(s.Brokers, func(a, b Broker) int { return int(a.Node) - int(b.Node) })
	return nil
}

// broker returns one of the list, or nil.
func (s *Status) broker(node int32) *Broker {
	at := slices.IndexFunc(s.Brokers, func(b Broker) bool { return b.Node == node })
	if at < 0 {
		return nil
	}
	return &s.Brokers[at]
}

// voters tells who has a vote on the metadata. Kafka's brokers without a controller do not appear there.
func (s *Status) voters(ctx context.Context, asked kmsg.Requestor) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic, part := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic, topic.Partitions = "__cluster_metadata", append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, asked)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		do := "start as many voters as make a majority"
		if err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			if told := resp.Topics[0].Partitions[0].ErrorMessage; told != nil && strings.Contains(*told, "; ") { // what is wrong; what to do
				do = *told
			}
		}
		s.fail("no node leads the metadata: topics and leaders do not change", do)
		return
	}
	p := resp.Topics[0].Partitions[0]
	mark := func(of []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, as string) {
		for _, r := range of {
			if b := s.broker(r.ReplicaID); b != nil {
				b.Vote = as
			}
		}
	}
	mark(p.Observers, "observer")
	mark(p.CurrentVoters, "voter")
	if b := s.broker(p.LeaderID); b != nil {
		b.Vote = "leader"
	}
	if len(p.CurrentVoters) == 2 {
		s.warn("two nodes vote on the metadata: it stands still when one of them is away", "add a third node; it gets a vote by itself")
	}
}

// partitions counts who leads and who is behind.
func (s *Status) partitions(topics []kmsg.MetadataResponseTopic) {
	var offline, behind, gone []string
	slices.SortFunc(topics, func(a, b kmsg.MetadataResponseTopic) int { return cmp.Compare(*a.Topic, *b.Topic) })
	for _, t := range topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", *t.Topic, p.Partition)
			if b := s.broker(p.Leader); b != nil {
				b.Leads++
			} else {
				offline = append(offline, name)
			}
			switch {
			case slices.ContainsFunc(p.Replicas, func(r int32) bool { return s.broker(r) == nil }):
				gone = append(gone, name)
			case len(p.ISR) < len(p.Replicas) && p.Leader >= 0:
				behind = append(behind, name)
			}
			for _, r := range p.Replicas {
				if b := s.broker(r); b != nil {
					b.Replicas++
					if !slices.Contains(p.ISR, r) {
						b.Behind++
					}
				}
			}
		}
	}
	if len(offline) > 0 {
		s.fail(
			count(offline, "partition has", "partitions have")+" no leader: "+few(offline),
			"start the brokers that hold them, and keep their data directories, which may have the only copy; "+
				"to go on without the records that only those have: weir cluster elect --unclean",
		)
	}
	if len(gone) > 0 {
		s.fail(
			count(gone, "partition has a replica", "partitions have replicas")+" on a broker that is no part of the cluster: "+few(gone),
			"start the broker; if it is gone for good: weir cluster replicate",
		)
	}
	if len(behind) > 0 {
		s.fail(
			count(behind, "partition has", "partitions have")+" fewer replicas in sync than replicas: "+few(behind),
			"wait if the brokers are all in service: they catch up by themselves",
		)
	}
}

// singleReplicas hints at topics that do not survive the loss of a broker, where there are brokers for more replicas.
func (s *Status) singleReplicas(topics []kmsg.MetadataResponseTopic) {
	var single []string
	for _, t := range topics {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.Replicas) == 1 }) {
			single = append(single, *t.Topic)
		}
	}
	if len(single) > 0 && len(s.Brokers) > 1 {
		s.hint(count(single, "topic has", "topics have")+" only one replica: "+few(single),
			"to survive the loss of a broker: weir cluster replicate")
	}
}

func count(of []string, one, many string) string {
	if len(of) == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", len(of), many)
}

// few names the first of a list.
func few(names []string) string {
	const most = 5
	if len(names) > most {
		return strings.Join(names[:most], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
