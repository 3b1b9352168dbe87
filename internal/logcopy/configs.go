package logcopy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
)

// DescribeConfigs returns the configs or the error of each topic.
func DescribeConfigs(ctx context.Context, cl *kgo.Client, topics []string) (map[string]kadm.ResourceConfig, error) {
	const perRequest = 500
	byName := map[string]kadm.ResourceConfig{}
	for _, name := range topics {
		byName[name] = kadm.ResourceConfig{Err: kerr.UnknownTopicOrPartition}
	}
	for pending := slices.Collect(slices.Chunk(topics, perRequest)); len(pending) > 0; pending = pending[1:] {
		names := pending[0]
		described, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, names...)
		switch _, denied := errors.AsType[*kadm.AuthError](err); {
		case denied && len(names) > 1: // kadm fails all topics for one of them
			pending = append(pending, names[:len(names)/2], names[len(names)/2:])
		case denied:
			byName[names[0]] = kadm.ResourceConfig{Err: kerr.TopicAuthorizationFailed}
		case err != nil:
			return nil, err
		}
		for _, c := range described {
			byName[c.Name] = c
		}
	}
	return byName, nil
}

// AlterConfigs changes the configs of a topic.
func AlterConfigs(ctx context.Context, cl *kgo.Client, topic string, changes []kadm.AlterConfig) error {
	if len(changes) == 0 {
		return nil
	}
	altered, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, changes, topic)
	if err != nil {
		return err
	}
	r, err := altered.On(topic, nil)
	return kafka.WithMessage(cmp.Or(err, r.Err), r.ErrMessage)
}

// Compaction is what the configs of a topic say about the gaps that its log can get.
type Compaction struct {
	Compacted          bool
	TombstoneRetention time.Duration // delete.retention.ms
	EmptyTails         bool          // it may remove the last batches of a log, as older versions of Kafka do
}

// CompactionOf reads the configs of a topic.
func CompactionOf(configs []kadm.Config) Compaction {
	r := Compaction{EmptyTails: true}
	for _, c := range configs {
		switch c.Key {
		case "weir.durability": // the cluster is Weir
			r.EmptyTails = false
		case "cleanup.policy":
			r.Compacted = strings.Contains(c.MaybeValue(), "compact")
		case "delete.retention.ms":
			const century = 100 * 365 * 24 * time.Hour
			ms, _ := strconv.ParseInt(c.MaybeValue(), 10, 64) // 0 is the safe side
			r.TombstoneRetention = time.Duration(min(ms, century.Milliseconds())) * time.Millisecond
		}
	}
	return r
}

// planConfigs returns the changes that give the target's topic the configs of the source's, and the overrides that it cannot have.
func planConfigs(source, target []kadm.Config) (changes []kadm.AlterConfig, skipped []string) {
	for _, from := range source {
		override := from.Source == kmsg.ConfigSourceDynamicTopicConfig
		at := slices.IndexFunc(target, func(c kadm.Config) bool { return c.Key == from.Key })
		if at < 0 || from.Value == nil || belongsToCluster(from.Key) {
			if override {
				skipped = append(skipped, from.Key)
			}
			continue
		}
		to := target[at]
		overridden := to.Source == kmsg.ConfigSourceDynamicTopicConfig
		switch wanted := override || DecidesContent(from.Key) && *from.Value != defaultValue(to); {
		case wanted && (!overridden || to.MaybeValue() != *from.Value):
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: from.Key, Value: from.Value})
		case !wanted && overridden:
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: from.Key})
		}
	}
	slices.Sort(skipped)
	return changes, skipped
}

// belongsToCluster reports whether a config names brokers or storage of the source.
func belongsToCluster(key string) bool {
	return strings.HasSuffix(key, ".throttled.replicas") || isAboutTiering(key)
}

func isAboutTiering(key string) bool {
	return strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// DecidesContent reports whether a config decides which records a topic keeps or accepts. These follow even if the source has them
// from its brokers: a topic that is kept forever there must not lose records to the target's default when it is promoted.
func DecidesContent(key string) bool {
	switch key {
	case "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
		"max.message.bytes", "message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms":
		return true
	}
	return false
}

// defaultValue returns the value that a config has without the topic's override. It is "" if that is unknown.
func defaultValue(c kadm.Config) string {
	if c.Source != kmsg.ConfigSourceDynamicTopicConfig {
		return c.MaybeValue()
	}
	for _, s := range c.Synonyms {
		if s.Source == kmsg.ConfigSourceDynamicTopicConfig || s.Value == nil {
			continue
		}
		n, err := strconv.ParseInt(*s.Value, 10, 64)
		switch {
		case err == nil && n >= 0 && strings.HasSuffix(s.Key, ".hours"):
			return strconv.FormatInt(n*time.Hour.Milliseconds(), 10)
		case err == nil && n >= 0 && strings.HasSuffix(s.Key, ".minutes"):
			return strconv.FormatInt(n*time.Minute.Milliseconds(), 10)
		}
		return *s.Value
	}
	return ""
}
