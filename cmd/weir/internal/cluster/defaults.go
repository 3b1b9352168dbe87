package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

const (
	factorKey = "default.replication.factor"
	// fallbackKey is where replicate stores its default. Brokers rank it below factorKey, so a setting of the user wins
	// whenever it is made, and a later replicate knows that the value is its own to change.
	fallbackKey = "weir.fallback.replication.factor"
)

// configs are the keys of a broker, by name.
type configs = map[string]kmsg.DescribeConfigsResponseResourceConfig

// brokerConfigs returns the keys that a broker knows among those named.
func brokerConfigs(ctx context.Context, client *kgo.Client, node int32, names ...string) (configs, error) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kmsg.ConfigResourceTypeBroker, fmt.Sprint(node), names
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources, req.IncludeSynonyms = append(req.Resources, resource), true
	resp, err := req.RequestWith(ctx, client.Broker(int(node)))
	if err != nil {
		return nil, fmt.Errorf("read the configuration of broker %d: %w", node, err)
	}
	known := configs{}
	for _, r := range resp.Resources {
		if err := refusal(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, fmt.Errorf("read the configuration of broker %d: %w", node, err)
		}
		for _, c := range r.Configs {
			known[c.Name] = c
		}
	}
	return known, nil
}

// defaults is what the brokers in service say about the replication factor of new topics.
type defaults struct {
	brokers     int
	current     int      // where the user has set none
	set         []string // the user's settings, for people
	unsupported []string // brokers that do not know fallbackKey
}

func (d *defaults) add(node int32, known configs) {
	d.brokers++
	if _, ok := known[fallbackKey]; !ok {
		d.unsupported = append(d.unsupported, fmt.Sprint(node))
	}
	for _, s := range known[factorKey].ConfigSynonyms { // the deciding one is first
		switch {
		case s.Value == nil:
			continue
		case s.Name == factorKey && s.Source != kmsg.ConfigSourceDefaultConfig:
			d.set = append(d.set, fmt.Sprintf("%s on broker %d", *s.Value, node))
		default:
			d.current, _ = strconv.Atoi(*s.Value) // the broker has checked it
		}
		return
	}
}

// decide returns the default to store, or 0 to leave it, and what to tell the user. replicas is as in Replicate.
func (d *defaults) decide(replicas int) (factor int, message string) {
	factor = cmp.Or(replicas, min(max(3, d.current), d.brokers))
	switch {
	case len(d.set) > 0:
		return 0, fmt.Sprintf("the default for new topics is unchanged: %s is set, to %s", factorKey, few(d.set))
	case factor == d.current:
		return 0, fmt.Sprintf("the default for new topics is already replication factor %d", factor)
	case len(d.unsupported) > 0:
		return 0, fmt.Sprintf("the default for new topics is unchanged: this command cannot set it on broker %s; set %s=%d on every broker",
			few(d.unsupported), factorKey, factor)
	}
	return factor, fmt.Sprintf("the default for new topics is now replication factor %d; setting %s overrides it", factor, factorKey)
}

// setDefault makes replicas the default for new topics, unless the user has set one. It returns what to tell the user.
func setDefault(ctx context.Context, client *kgo.Client, brokers []Broker, replicas int) (string, error) {
	var d defaults
	for _, b := range brokers {
		if !b.Serves {
			continue
		}
		known, err := brokerConfigs(ctx, client, b.Node, factorKey, fallbackKey)
		if err != nil {
			return "", err
		}
		d.add(b.Node, known)
	}
	factor, message := d.decide(replicas)
	if factor == 0 {
		return message, nil
	}
	change := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: fallbackKey, Value: new(strconv.Itoa(factor))}}
	results, err := kadm.NewClient(client).AlterBrokerConfigs(ctx, change)
	for _, r := range results {
		err = cmp.Or(err, cli.WithMessage(r.Err, r.ErrMessage))
	}
	return message, err
}
