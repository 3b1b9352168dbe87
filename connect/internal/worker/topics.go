package worker

import (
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

// prepareTopics creates the three topics of a cluster of workers, and refuses those whose
// form would lose records.
func (w *Worker) prepareTopics(ctx context.Context) error {
	for _, kind := range []string{"config", "offset", "status"} {
		t := w.settings.storageTopic(kind)
		if _, err := w.create(ctx, w.cl, t); err != nil {
			return err
		}
		configs, err := w.adm.DescribeTopicConfigs(ctx, t.Name)
		if denied := (*kadm.AuthError)(nil); errors.As(err, &denied) {
			w.log.Warn("the worker may not check that its topic has cleanup.policy=compact", slog.String("topic", t.Name))
		} else if err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
		for _, c := range configs {
			for _, entry := range c.Configs {
				if entry.Key == "cleanup.policy" && entry.Value != nil && *entry.Value != "compact" {
					return fmt.Errorf("topic %s has cleanup.policy=%s, which would delete what the workers know; set it to compact: "+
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
			return fmt.Errorf("topic %s has %d partitions, which mixes up the order of changes; it has to have one", name, n)
		}
	}
	return nil
}

// storageTopic returns one of the worker's topics. Properties such as offset.storage.min.insync.replicas are its configs.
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

// create creates a topic unless it exists, with at most one replica for each broker of the cluster, and reports whether it did.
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
		w.log.Info("fewer replicas than configured: there are not as many brokers",
			slog.String("topic", t.Name), slog.Int("replicas", int(t.Replicas)))
	}
	return created, err
}

// newTopic creates a topic for a source as its topic.creation keys say. Without them the
// broker may create it by itself.
func (w *Worker) newTopic(ctx context.Context, values map[string]string, topic string) error {
	const prefix = "topic.creation."
	if values[prefix+"default.partitions"] == "" || !w.settings.flag("topic.creation.enable") {
		return nil
	}
	from := prefix + "default."
	for _, group := range config.SplitList(values[prefix+"groups"]) {
		if below := prefix + group + "."; matches(values[below+"include"], topic) && !matches(values[below+"exclude"], topic) {
			from = below
			break
		}
	}
	pick := func(name string) int64 {
		if v := values[from+name]; v != "" {
			return parseNumber(v)
		}
		return parseNumber(values[prefix+"default."+name])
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
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return err
	}
	defer done()
	t := kafka.Topic{Name: topic, Partitions: int32(pick("partitions")), Replicas: int16(pick("replication.factor")), Configs: configs}
	_, err = w.create(ctx, cl, t)
	return err
}

func matches(expressions, topic string) bool {
	for _, e := range config.SplitList(expressions) {
		if ok, err := regexp.MatchString("^(?:"+e+")$", topic); ok && err == nil {
			return true
		}
	}
	return false
}
