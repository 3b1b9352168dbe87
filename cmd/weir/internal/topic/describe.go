package topic

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Partition is one partition of a topic.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Epoch     int32   `json:"leader_epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     int64   `json:"start_offset"`
	End       int64   `json:"end_offset"`
}

// Topic is a topic with the configs that were set on it.
type Topic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Configs    map[string]string `json:"configs"`
	Partitions []Partition       `json:"partitions"`
}

// describe adds the offsets and configs of topics to their metadata.
func describe(ctx context.Context, adm *kadm.Client, found kadm.TopicDetails) ([]Topic, error) {
	names := found.Names()
	starts, err := adm.ListStartOffsets(ctx, names...)
	if err != nil {
		return nil, err
	}
	ends, err := adm.ListEndOffsets(ctx, names...)
	if err != nil {
		return nil, err
	}
	configs, err := adm.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, err
	}
	var out []Topic
	for _, t := range found.Sorted() {
		d := Topic{Name: t.Topic, ID: t.ID.String(), Configs: map[string]string{}}
		for _, p := range t.Partitions.Sorted() {
			start, _ := starts.Lookup(t.Topic, p.Partition)
			end, _ := ends.Lookup(t.Topic, p.Partition)
			d.Partitions = append(d.Partitions, Partition{t.Topic, p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, start.Offset, end.Offset})
		}
		resource, _ := configs.On(t.Topic, nil)
		for _, cfg := range resource.Configs {
			if cfg.Source.String() == "DYNAMIC_TOPIC_CONFIG" {
				d.Configs[cfg.Key] = cfg.MaybeValue()
			}
		}
		out = append(out, d)
	}
	return out, nil
}
