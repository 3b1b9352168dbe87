package client

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// offsets implements runtime.Offsets.
type offsets struct {
	adm   *kadm.Client
	group string
}

// Committed implements runtime.Offsets. It returns an ErrRetry if an offset is part of an open transaction, since that
// may still commit or abort.
func (r *offsets) Committed(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]runtime.Offset, error) {
	return r.LastCommits(kadm.RequireStable(ctx), tps)
}

// LastCommits implements runtime.Observer.
func (r *offsets) LastCommits(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]runtime.Offset, error) {
	all, err := r.adm.FetchOffsets(ctx, r.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, classifyLookup(fmt.Errorf("offsets of group %s: %w", r.group, err))
	}
	committed := map[runtime.TopicPartition]runtime.Offset{}
	for _, tp := range tps {
		o, ok := all.Lookup(tp.Topic, tp.Partition)
		if !ok {
			committed[tp] = runtime.Offset{TopicPartition: tp, Offset: -1}
			continue
		}
		if o.Err != nil {
			return nil, classifyLookup(fmt.Errorf("offset of %s-%d: %w", tp.Topic, tp.Partition, o.Err))
		}
		committed[tp] = runtime.Offset{TopicPartition: tp, Offset: o.At, Metadata: o.Metadata}
	}
	return committed, nil
}

// Starts implements runtime.Offsets.
func (r *offsets) Starts(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]int64, error) {
	return listOffsets(ctx, tps, r.adm.ListStartOffsets)
}

// Ends implements runtime.Offsets.
func (r *offsets) Ends(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]int64, error) {
	return listOffsets(ctx, tps, r.adm.ListEndOffsets)
}

// Readable implements runtime.Offsets.
func (r *offsets) Readable(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]int64, error) {
	return listOffsets(ctx, tps, r.adm.ListCommittedOffsets)
}

func listOffsets(
	ctx context.Context, tps []runtime.TopicPartition, list func(context.Context, ...string) (kadm.ListedOffsets, error),
) (map[runtime.TopicPartition]int64, error) {
	offsets := map[runtime.TopicPartition]int64{}
	if len(tps) == 0 {
		return offsets, nil
	}
	var topics []string
	for topic := range byTopic(tps) {
		topics = append(topics, topic)
	}
	all, err := list(ctx, topics...)
	if err != nil {
		return nil, classifyLookup(err)
	}
	for _, tp := range tps {
		o, ok := all.Lookup(tp.Topic, tp.Partition)
		if !ok { // the topic may be too new for this broker's metadata
			unknown, _ := all.Lookup(tp.Topic, -1)
			o.Err = cmp.Or(unknown.Err, error(kerr.UnknownTopicOrPartition))
		}
		if o.Err != nil {
			return nil, classifyLookup(fmt.Errorf("offset of %s-%d: %w", tp.Topic, tp.Partition, o.Err))
		}
		offsets[tp] = o.Offset
	}
	return offsets, nil
}

// classifyLookup is like classify, for offset requests. An unknown topic is retriable, since the broker's metadata may be
// stale; [runtime.Setup.Renew] determines whether the topic was deleted.
func classifyLookup(err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID) {
		return fmt.Errorf("%w: %w", runtime.ErrRetry, err)
	}
	return classify(err)
}

// Admin is a [runtime.Admin].
type Admin struct {
	*offsets
	cl      *kgo.Client
	cluster kafka.Cluster
}

// NewAdmin creates a client for an application's topics and group. It connects on the first request.
func NewAdmin(ctx context.Context, c kafka.Cluster, group string) (*Admin, error) {
	cl, err := c.Client(context.WithoutCancel(ctx))
	if err != nil {
		return nil, err
	}
	return &Admin{offsets: &offsets{adm: kadm.NewClient(cl), group: group}, cl: cl, cluster: c}, nil
}

// Brokers returns the number of brokers in the last metadata response.
func (a *Admin) Brokers() int { return len(a.cl.DiscoveredBrokers()) }

// Topics implements runtime.Admin.
func (a *Admin) Topics(ctx context.Context, names []string) (map[string]runtime.Topic, error) {
	topics := map[string]runtime.Topic{}
	if len(names) == 0 {
		return topics, nil
	}
	return topics, a.describe(ctx, names, topics)
}

// AllTopics implements runtime.Admin.
func (a *Admin) AllTopics(ctx context.Context) (map[string]runtime.Topic, error) {
	topics := map[string]runtime.Topic{}
	return topics, a.describe(ctx, nil, topics)
}

// describe adds the named topics that exist to topics. nil names means all topics.
func (a *Admin) describe(ctx context.Context, names []string, topics map[string]runtime.Topic) error {
	found, err := kafka.DescribeTopics(ctx, a.cl, names)
	if err != nil {
		return classify(err)
	}
	for _, d := range found {
		err := kerr.ErrorForCode(d.ErrorCode)
		switch {
		case d.Topic == nil, errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.LeaderNotAvailable):
			continue
		case err != nil:
			return classify(fmt.Errorf("topic %s: %w", *d.Topic, err))
		}
		t := runtime.Topic{Name: *d.Topic, Partitions: int32(len(d.Partitions)), Internal: d.IsInternal || *d.Topic == appreport.Topic}
		if d.TopicID != ([16]byte{}) {
			t.ID = hex.EncodeToString(d.TopicID[:])
		}
		topics[t.Name] = t
	}
	return nil
}

// Created implements runtime.Admin.
func (a *Admin) Created(ctx context.Context, names []string) map[string]bool {
	return kafka.ExistOnController(ctx, a.cl, names)
}

// Consumed implements runtime.Admin.
func (a *Admin) Consumed(ctx context.Context) (map[runtime.TopicPartition]bool, error) {
	all, err := a.adm.FetchOffsets(ctx, a.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, classifyLookup(fmt.Errorf("offsets of group %s: %w", a.group, err))
	}
	consumed := map[runtime.TopicPartition]bool{}
	all.Each(func(o kadm.OffsetResponse) {
		if o.Err == nil && o.At >= 0 {
			consumed[runtime.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = true
		}
	})
	return consumed, nil
}

// CreatesTopics reports whether the user's client options ask brokers to create the topics that are written to.
func (a *Admin) CreatesTopics() bool {
	creates, _ := a.cl.OptValue(kgo.AllowAutoTopicCreation).(bool)
	return creates
}

// Create implements runtime.Admin.
func (a *Admin) Create(ctx context.Context, topics []runtime.Topic, replication int16) error {
	for _, t := range topics {
		config := make(map[string]*string, len(t.Config))
		for k, v := range t.Config {
			config[k] = &v
		}
		topic := kafka.Topic{Name: t.Name, Partitions: t.Partitions, Replicas: replication, Configs: config}
		if _, err := kafka.CreateTopic(ctx, a.cl, topic); err != nil { // the caller waits for all topics together
			return classify(err)
		}
	}
	return nil
}

// InheritLimit implements runtime.Admin.
func (a *Admin) InheritLimit(ctx context.Context, inputs, topics []string, headroom, size int32) error {
	return kafka.RaiseLimits(ctx, a.cl, max(kafka.LargestLimit(ctx, a.cl, inputs...)+headroom, size), topics...)
}

// DeleteRecords implements runtime.Admin.
func (a *Admin) DeleteRecords(ctx context.Context, before map[runtime.TopicPartition]int64) error {
	offsets := kadm.Offsets{}
	for tp, at := range before {
		offsets.Add(kadm.Offset{Topic: tp.Topic, Partition: tp.Partition, At: at})
	}
	_, err := kafka.Check(a.adm.DeleteRecords(ctx, offsets))
	return classify(err)
}

// FirstAt returns the offset of each partition's first record at or after a timestamp. It omits partitions without such a record.
func (a *Admin) FirstAt(ctx context.Context, times map[runtime.TopicPartition]int64) (map[runtime.TopicPartition]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	for topic, partitions := range byTopic(slices.Collect(maps.Keys(times))) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, partition := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = partition, times[runtime.TopicPartition{Topic: topic, Partition: partition}]
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, a.cl)
	if err != nil {
		return nil, classifyLookup(err)
	}
	found := map[runtime.TopicPartition]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, classifyLookup(fmt.Errorf("offset of %s-%d: %w", t.Topic, p.Partition, err))
			}
			if p.Offset >= 0 {
				found[runtime.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return found, nil
}

// FirstGap is [runtime.WorkerOptions.FirstGap].
func (a *Admin) FirstGap(ctx context.Context, tp runtime.TopicPartition, from, to int64) (int64, error) {
	gap, err := kafka.FirstGap(ctx, a.cl, tp.Topic, tp.Partition, from, to)
	return gap, classifyLookup(err)
}

// Close implements runtime.Admin.
func (a *Admin) Close() { a.cl.Close() }

var _ runtime.Admin = (*Admin)(nil)
