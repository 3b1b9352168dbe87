package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
)

const createInternalTopics = "internal.topics.automatic.creation.enable"

// prepareTopics creates the config, offset and status topics. It returns an error if an existing one is configured in a
// way that would lose or reorder records.
func (w *Worker) prepareTopics(ctx context.Context) error {
	for _, kind := range []string{"config", "offset", "status"} {
		t := w.settings.storageTopic(kind)
		if err := w.ensureStorageTopic(ctx, t); err != nil {
			return err
		}
		if err := kafka.CheckPromoted(ctx, w.cl, t.Name); err != nil {
			return err
		}
		configs, err := w.adm.DescribeTopicConfigs(ctx, t.Name)
		if denied := (*kadm.AuthError)(nil); errors.As(err, &denied) {
			w.log.Warn("the worker is not authorized to verify that its internal topic has cleanup.policy=compact", slog.String("topic", t.Name))
		} else if err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
		for _, c := range configs {
			for _, entry := range c.Configs {
				if entry.Key == "cleanup.policy" && entry.Value != nil && *entry.Value != "compact" {
					return fmt.Errorf("topic %s has cleanup.policy=%s, which would delete the workers' state; set it to compact: "+
						"weir topic alter %[1]s --config cleanup.policy=compact", t.Name, *entry.Value)
				}
			}
		}
	}
	name := w.settings.Get("config.storage.topic")
	topics, err := kafka.DescribeTopics(ctx, w.cl, []string{name})
	if err != nil {
		return fmt.Errorf("topic %s: %w", name, err)
	}
	for _, t := range topics {
		if n := len(t.Partitions); n > 1 {
			return fmt.Errorf("topic %s has %d partitions, which would reorder configuration changes; it must have exactly one", name, n)
		}
	}
	return nil
}

// ensureStorageTopic creates an internal topic or, if the worker must not, checks that it exists. A mistyped name then stops
// the worker, which would otherwise start without its connectors or offsets.
func (w *Worker) ensureStorageTopic(ctx context.Context, t kafka.Topic) error {
	if w.settings.flag(createInternalTopics) {
		_, err := w.create(ctx, w.cl, t)
		return err
	}
	found, err := kafka.DescribeTopics(ctx, w.cl, []string{t.Name})
	if err != nil {
		return fmt.Errorf("topic %s: %w", t.Name, err)
	}
	if len(found) == 1 && !kafka.Exists(&found[0]) {
		return fmt.Errorf("topic %s: %w; %s is false, so create the topic with cleanup.policy=compact, or correct its name",
			t.Name, kerr.ErrorForCode(found[0].ErrorCode), createInternalTopics)
	}
	return nil
}

// storageTopic describes an internal topic. Properties such as offset.storage.min.insync.replicas become its topic configs.
func (s *Settings) storageTopic(kind string) kafka.Topic {
	prefix := kind + ".storage."
	t := kafka.Topic{
		Name: s.Get(prefix + "topic"), Partitions: 1, Replicas: int16(s.number(prefix + "replication.factor")), Configs: map[string]*string{},
	}
	if kind != "config" {
		t.Partitions = int32(s.number(prefix + "partitions"))
	}
	for name, value := range s.values {
		_, own := s.keys.Key(name)
		if key, ok := strings.CutPrefix(name, prefix); ok && !own && key != "partitions" {
			t.Configs[key] = &value
		}
	}
	t.Configs["cleanup.policy"] = new("compact")
	return t
}

var errTooFewBrokers = errors.New("start the missing brokers, or lower the replication factor in the configuration")

// create creates a topic unless it exists, and reports whether it did. It caps the replication factor at the broker count.
func (w *Worker) create(ctx context.Context, cl *kgo.Client, t kafka.Topic) (created bool, err error) {
	wanted := t.Replicas
	if t.Replicas, err = kafka.MaxReplicas(ctx, cl, wanted); err != nil {
		return false, err
	}
	created, err = kafka.EnsureTopic(ctx, cl, t)
	if errors.Is(err, kerr.InvalidReplicationFactor) && t.Replicas > 1 {
		return false, fmt.Errorf("%w; %w", err, errTooFewBrokers)
	}
	if created && t.Replicas < wanted {
		w.log.Info("created topic with a lower replication factor than configured: too few brokers",
			slog.String("topic", t.Name), slog.Int("replicas", int(t.Replicas)))
	}
	return created, err
}

// createsTopics reports whether the worker creates the topics of a source.
func (w *Worker) createsTopics(values map[string]string) bool {
	return values["topic.creation.default.partitions"] != "" && w.settings.flag("topic.creation.enable")
}

// createSourceTopic creates a topic according to a source's topic.creation keys. Without those keys it does nothing, and
// the broker may auto-create the topic.
func (w *Worker) createSourceTopic(ctx context.Context, values map[string]string, topic string) error {
	if !w.createsTopics(values) {
		return nil
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return err
	}
	defer done()
	_, err = w.create(ctx, cl, sourceTopic(values, topic))
	return err
}

// sourceTopic describes a topic according to a source's topic.creation keys. The brokers decide the rest.
func sourceTopic(values map[string]string, topic string) kafka.Topic {
	const prefix = "topic.creation."
	from := prefix + "default."
	for _, group := range config.SplitList(values[prefix+"groups"]) {
		if groupPrefix := prefix + group + "."; matches(values[groupPrefix+"include"], topic) && !matches(values[groupPrefix+"exclude"], topic) {
			from = groupPrefix
			break
		}
	}
	pick := func(name string) int64 {
		return parseNumber(cmp.Or(values[from+name], values[prefix+"default."+name], "-1"))
	}
	configs := map[string]*string{}
	for name, value := range values {
		if len(name) <= len(from) || name[:len(from)] != from {
			continue
		}
		switch key := name[len(from):]; key {
		case "partitions", "replication.factor", "include", "exclude":
		default:
			configs[key] = &value
		}
	}
	return kafka.Topic{Name: topic, Partitions: int32(pick("partitions")), Replicas: int16(pick("replication.factor")), Configs: configs}
}

func matches(expressions, topic string) bool {
	for _, e := range config.SplitList(expressions) {
		if ok, err := regexp.MatchString("^(?:"+e+")$", topic); ok && err == nil {
			return true
		}
	}
	return false
}
