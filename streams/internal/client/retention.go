package client

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Configs returns the configuration of a topic.
func (a *Admin) Configs(ctx context.Context, topic string) (map[string]string, error) {
	all, err := a.adm.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, classify(fmt.Errorf("configuration of topic %s: %w", topic, err))
	}
	configs := map[string]string{}
	for _, resource := range all {
		if resource.Err != nil {
			return nil, classify(fmt.Errorf("configuration of topic %s: %w", topic, resource.Err))
		}
		for _, c := range resource.Configs {
			configs[c.Key] = c.MaybeValue()
		}
	}
	return configs, nil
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
