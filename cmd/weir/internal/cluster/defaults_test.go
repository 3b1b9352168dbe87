package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDefaultReplicationFactor(t *testing.T) {
	t.Parallel()
	type synonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	of := func(name, value string, source kmsg.ConfigSource) configs {
		return configs{fallbackKey: {}, factorKey: {ConfigSynonyms: []synonym{{Name: name, Value: &value, Source: source}}}}
	}
	unset := of(factorKey, "1", kmsg.ConfigSourceDefaultConfig)
	five := of(fallbackKey, "5", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	for name, c := range map[string]struct {
		brokers        []configs
		replicas, want int
		message        string
	}{
		"two brokers":          {[]configs{unset, unset}, 0, 2, "now replication factor 2"},
		"one broker":           {[]configs{unset}, 0, 0, "already replication factor 1"},
		"no factor keeps it":   {[]configs{five, five, five, five, five}, 0, 0, "already replication factor 5"},
		"a factor lowers it":   {[]configs{five, five}, 1, 1, "now replication factor 1"},
		"set in one file":      {[]configs{unset, of(factorKey, "1", kmsg.ConfigSourceStaticBrokerConfig)}, 0, 0, "is set, to 1 on broker 2"},
		"set dynamically":      {[]configs{of(factorKey, "2", kmsg.ConfigSourceDynamicDefaultBrokerConfig)}, 1, 0, "is set, to 2"},
		"an old broker, Kafka": {[]configs{unset, {factorKey: unset[factorKey]}}, 0, 0, "on broker 2; set default.replication.factor=2"},
	} {
		var d defaults
		for i, b := range c.brokers {
			d.add(int32(i+1), b)
		}
		if got, message := d.decide(c.replicas); got != c.want || !strings.Contains(message, c.message) {
			t.Errorf("%s: %d, %s", name, got, message)
		}
	}
}
