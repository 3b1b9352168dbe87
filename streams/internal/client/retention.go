package client

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/staleness"
)

// Configs returns the configuration of a topic.
func (a *Admin) Configs(ctx context.Context, topic string) (map[string]string, error) {
	configs, _, err := a.ConfigsAndOverrides(ctx, topic)
	return configs, err
}

// ConfigsAndOverrides is like [Admin.Configs], and also returns the keys that are set on the topic itself.
func (a *Admin) ConfigsAndOverrides(ctx context.Context, topic string) (configs map[string]string, overrides []string, _ error) {
	all, err := a.adm.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, nil, classify(fmt.Errorf("configuration of topic %s: %w", topic, err))
	}
	configs = map[string]string{}
	for _, resource := range all {
		if resource.Err != nil {
			return nil, nil, classify(fmt.Errorf("configuration of topic %s: %w", topic, resource.Err))
		}
		for _, c := range resource.Configs {
			if configs[c.Key] = c.MaybeValue(); c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				overrides = append(overrides, c.Key)
			}
		}
	}
	return configs, overrides, nil
}

// SetConfig changes one key of the configuration of a topic.
func (a *Admin) SetConfig(ctx context.Context, topic, key, value string) error {
	all, err := a.adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &value}}, topic)
	if err == nil && len(all) > 0 {
		err = all[0].Err
	}
	if err != nil {
		return classify(fmt.Errorf("set %s of topic %s: %w", key, topic, err))
	}
	return nil
}

// TombstoneRetentions implements runtime.LogAdmin.
func (a *Admin) TombstoneRetentions(ctx context.Context, topics []string) (retentions map[string]int64, denied []string) {
	if len(topics) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest() // kadm fails for all topics if one is denied
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"cleanup.policy", "delete.retention.ms"},
		})
	}
	resp, err := req.RequestWith(ctx, a.cl)
	if err != nil {
		return nil, nil // the next sample asks again
	}
	retentions = map[string]int64{}
	for _, r := range resp.Resources {
		if r.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, r.ResourceName)
		} else if ms, ok := tombstoneRetention(r.Configs); ok {
			retentions[r.ResourceName] = ms
		}
	}
	return retentions, denied
}

func tombstoneRetention(configs []kmsg.DescribeConfigsResponseResourceConfig) (ms int64, known bool) {
	for _, c := range configs {
		switch {
		case c.Value == nil:
		case c.Name == "cleanup.policy" && *c.Value == "delete":
			return staleness.Forever, true
		case c.Name == "delete.retention.ms":
			n, err := strconv.ParseInt(*c.Value, 10, 64)
			ms, known = max(n, 1), err == nil
		}
	}
	return ms, known
}

// TopicEnds implements runtime.LogAdmin.
func (a *Admin) TopicEnds(ctx context.Context, topics []string) map[runtime.TopicPartition]int64 {
	ends := map[runtime.TopicPartition]int64{}
	all, _ := a.adm.ListEndOffsets(ctx, topics...) // it has the partitions of the brokers that have responded
	all.Each(func(o kadm.ListedOffset) {
		if o.Err == nil && o.Offset >= 0 {
			ends[runtime.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Offset
		}
	})
	return ends
}
