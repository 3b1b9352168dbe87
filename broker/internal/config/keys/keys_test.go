package keys

import (
	"testing"

	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/internal/config"
)

func TestTheIgnoredTableIsChecked(t *testing.T) {
	for _, table := range []string{"a\tint\t1\tdynamic\n", "a\tnumber\t1\tdynamic\twhy\n", "a\tint\t1\tnow\twhy\n"} {
		if _, err := parseIgnored(table); err == nil {
			t.Errorf("%q was accepted", table)
		}
	}
}

// Tools that copy configs from Kafka 4.4 send these keys, and an unknown key would fail the whole request.
func TestKeysOfKafka44AreAccepted(t *testing.T) {
	for _, c := range []struct {
		keys   func() (*config.Set, error)
		values map[string]string
	}{
		{Topic, map[string]string{"max.decompressed.message.bytes": "2147483639"}},
		{Broker, map[string]string{
			"max.decompressed.message.bytes": "1000000", "group.streams.assignors": "sticky",
			"listener.name.client.sasl.oauthbearer.allow.unverified.issuer": "true", "group.consumer.assignor.offload.enable": "false",
		}},
		{groupconfig.Keys, map[string]string{
			"streams.assignor.name": "sticky", "streams.rack.aware.assignment.tags": "zone", "share.assignor.offload.enable": "false",
		}},
	} {
		set, err := c.keys()
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range c.values {
			if k, ok := set.Key(name); !ok || k.Ignored == "" || k.Check(value) != nil {
				t.Errorf("%s=%s is not accepted and ignored", name, value)
			}
		}
	}
}
