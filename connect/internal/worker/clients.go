package worker

import (
	"context"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/internal/kafka"
)

// producerOptions returns the options of the client that sends a connector's records and dead letters. They are
// usable also with an error, which is about the compression.
func (w *Worker) producerOptions(values map[string]string, policy *task.Policy) ([]kgo.Opt, error) {
	properties := w.settings.client(client.Producer, values)
	opts, err := properties.ProducerOptions()
	maxRecord, _ := properties.MaxRecord()
	letters, maxLetter := policy.Letters, int32(policy.MaxLetter)
	opts = append(opts, kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
		if letters != "" && topic == letters {
			return maxLetter
		}
		return maxRecord
	}))
	if w.kindOf(values) == "source" {
		opts = append(opts, kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kafka.Partitioner()))
	}
	return opts, err
}

// consumerOptions returns the options of a sink's consumer. By default the partitions of a lost worker move as soon as its tasks.
func (w *Worker) consumerOptions(values map[string]string) []kgo.Opt {
	session, heartbeat := w.settings.duration("session.timeout.ms"), w.settings.duration("heartbeat.interval.ms")
	return w.settings.client(client.Consumer, values).ConsumerOptions(session, heartbeat)
}

// admin returns the client that manages a connector's topics and group, and the function that releases it. A connector that
// names brokers for its records but none for the admin client has its topics on those brokers.
func (w *Worker) admin(ctx context.Context, values map[string]string) (*kgo.Client, func(), error) {
	kind, own := client.Producer, false
	if w.kindOf(values) == "sink" {
		kind = client.Consumer
	}
	for name := range values {
		own = own || strings.HasPrefix(name, "admin.override.")
	}
	const brokers = "bootstrap.servers"
	sameBrokers := w.settings.client(kind, values)[brokers] == w.settings.client(client.Admin, nil)[brokers]
	if sameBrokers && !own {
		return w.cl, func() {}, nil
	}
	if sameBrokers || values["admin.override."+brokers] != "" {
		kind = client.Admin
	}
	cluster, err := w.settings.cluster(kind, values, w.Machine.ReadFile)
	if err != nil {
		return nil, nil, err
	}
	cluster.Logger = w.log
	cl, err := cluster.Client(ctx)
	if err != nil {
		return nil, nil, err
	}
	return cl, cl.Close, nil
}

// withGroup calls f with the consumer group of a sink, whose configuration is as it is stored, and with the client that manages it.
func (w *Worker) withGroup(ctx context.Context, name string, config map[string]string, f func(adm *kadm.Client, group string) error) error {
	values, err := w.overrides(config)
	if err != nil {
		return err
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return err
	}
	defer done()
	return f(kadm.NewClient(cl), sinkGroup(name, values))
}

// overrides resolves the client properties of a stored configuration. A secret of the connector's own that is gone must not hide
// its offsets.
func (w *Worker) overrides(config map[string]string) (map[string]string, error) {
	overrides := maps.Clone(config)
	maps.DeleteFunc(overrides, func(key, _ string) bool { return key != "connector.class" && !strings.Contains(key, ".override.") })
	return w.providers.Resolve(overrides)
}
