package logcopy

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/kafka"
)

// Topic is the metadata of a topic.
type Topic struct {
	kafka.Lineage
	Name     string
	TopicID  [16]byte
	Leaders  []Leader // by partition
	Replicas int16    // of its first partition
}

// Leader is the leader of a partition. Broker is -1 if there is none.
type Leader struct{ Broker, Epoch int32 }

// Partition names one partition of the topic.
func (t *Topic) Partition(index int) Partition { return Partition{t.Name, t.TopicID, int32(index)} }

// Metadata is the metadata of a cluster.
type Metadata struct {
	Cluster string
	Brokers []int32           // those that are running
	Topics  map[string]*Topic // those that the client may describe, without the brokers' own
}

// ReadMetadata reads the metadata of all topics. Unlike the other functions in this file, it works on any Kafka cluster.
func ReadMetadata(ctx context.Context, cl *kgo.Client) (Metadata, error) {
	resp, err := kafka.MetadataWithOrigins(ctx, cl, nil)
	if err != nil {
		return Metadata{}, err
	}
	m := Metadata{Topics: map[string]*Topic{}}
	for _, b := range resp.Brokers {
		m.Brokers = append(m.Brokers, b.NodeID)
	}
	if resp.ClusterID != nil {
		m.Cluster = *resp.ClusterID
	}
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		if rt.Topic == nil || rt.IsInternal || !kafka.Exists(rt) || len(rt.Partitions) == 0 {
			continue
		}
		t := &Topic{Name: *rt.Topic, TopicID: rt.TopicID, Leaders: slices.Repeat([]Leader{{-1, -1}}, len(rt.Partitions))}
		if t.Lineage, err = kafka.LineageOf(resp, rt); err != nil {
			return Metadata{}, err
		}
		for _, p := range rt.Partitions {
			if p.Partition >= 0 && int(p.Partition) < len(t.Leaders) {
				t.Leaders[p.Partition] = Leader{p.Leader, p.LeaderEpoch}
			}
		}
		t.Replicas, m.Topics[t.Name] = int16(len(rt.Partitions[0].Replicas)), t
	}
	return m, nil
}

// NewTopic is a mirrored topic to create.
type NewTopic struct {
	Name       string
	Partitions int
	Replicas   int16 // 0 for the cluster's default
	Origin     extension.Origin
	Configs    map[string]string
}

// maxCreated is the number of partitions after which a request takes no further topic. Brokers accept 10,000.
const maxCreated = 2000

// CreateTopics creates mirrored topics, and returns the errors by name.
func CreateTopics(ctx context.Context, cl *kgo.Client, topics []NewTopic) map[string]error {
	failed := map[string]error{}
	for len(topics) > 0 {
		req, partitions := kmsg.NewPtrCreateTopicsRequest(), 0
		for ; len(topics) > 0 && (partitions == 0 || partitions+topics[0].Partitions <= maxCreated); topics = topics[1:] {
			n, t := topics[0], kmsg.NewCreateTopicsRequestTopic()
			t.Topic, t.NumPartitions, t.ReplicationFactor = n.Name, int32(n.Partitions), cmp.Or(n.Replicas, -1)
			for key, value := range n.Configs {
				t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
			}
			extension.Attach(&t.UnknownTags, n.Origin)
			req.Topics, partitions = append(req.Topics, t), partitions+n.Partitions
		}
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			for _, t := range req.Topics {
				failed[t.Topic] = err
			}
			continue
		}
		for _, t := range resp.Topics {
			if err := kafka.ErrorOf(t.ErrorCode, t.ErrorMessage); err != nil {
				failed[t.Topic] = err
			}
		}
	}
	return failed
}

// AddPartitions raises the number of partitions of a topic of the named mirror.
func AddPartitions(ctx context.Context, cl *kgo.Client, mirror, topic string, count int) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: int32(count)}}
	extension.Attach(&req.UnknownTags, extension.Writer{Mirror: mirror})
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return kerr.UnknownTopicOrPartition
	}
	return kafka.ErrorOf(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// SetOrigins gives topics new origins, unless their states have changed since they were read. It updates the topics for which it
// succeeds, and returns the errors of the others by name.
func SetOrigins(ctx context.Context, cl *kgo.Client, origins map[*Topic]extension.Origin) map[string]error {
	const perRequest = 500
	failed := map[string]error{}
	for topics := range slices.Chunk(slices.Collect(maps.Keys(origins)), perRequest) {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		for _, t := range topics {
			r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}
			extension.Attach(&r.UnknownTags, extension.OriginChange{Topic: t.TopicID, From: t.Origin.State, Origin: origins[t]})
			req.Resources = append(req.Resources, r)
		}
		results := map[string]error{}
		resp, err := req.RequestWith(ctx, cl)
		for i := 0; err == nil && i < len(resp.Resources); i++ {
			results[resp.Resources[i].ResourceName] = kafka.ErrorOf(resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage)
		}
		for _, t := range topics {
			if result, ok := results[t.Name]; !ok || result != nil {
				failed[t.Name] = cmp.Or(err, result, errMissing)
			} else {
				t.Origin = origins[t]
			}
		}
	}
	return failed
}

// Released returns the origin that a claimed topic had before.
func (t *Topic) Released() extension.Origin {
	if len(t.Origin.Sources) == 0 {
		return extension.Origin{}
	}
	return extension.Origin{State: extension.Promoted, Sources: t.Origin.Sources}
}
