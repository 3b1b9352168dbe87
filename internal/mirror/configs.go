package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/mirror/cursor"
)

// configInterval is how often the configs of a topic are compared.
const configInterval = 3 * time.Second

// configState is what a job knows about the configs of a topic.
type configState struct {
	applied bool // they have been copied at least once. Until then, the target might compact a topic that the source does not.
	checked time.Time
	rules   cursor.Rules
	skipped []string
	err     error
}

// syncConfigs copies the configs of the topics that were last checked more than maxAge ago.
func (j *job) syncConfigs(ctx context.Context, maxAge time.Duration) error {
	const perRequest = 500
	var due []*topic
	j.mu.Lock()
	maxAge *= time.Duration(1 + len(j.topics)/perRequest)
	for _, t := range j.topics {
		if t.following && (!t.configs.applied || j.clock.Now().Sub(t.configs.checked) >= maxAge) {
			due = append(due, t)
		}
	}
	j.mu.Unlock()
	for topics := range slices.Chunk(due, perRequest) {
		if err := j.copyConfigs(ctx, topics); err != nil {
			return fmt.Errorf("copy configs: %w", err)
		}
	}
	return nil
}

func (j *job) copyConfigs(ctx context.Context, topics []*topic) error {
	source, err := describeConfigs(ctx, j.source, topics)
	if err != nil {
		return inSource(err)
	}
	target, err := describeConfigs(ctx, j.target, topics)
	if err != nil {
		return inTarget(err)
	}
	for _, t := range topics {
		from, to := source[t.name], target[t.name]
		changes, skipped := planConfigs(from.Configs, to.Configs)
		if err = cmp.Or(inSource(from.Err), inTarget(to.Err)); err == nil && len(changes) > 0 {
			err = inTarget(j.alterConfigs(ctx, t.name, changes))
		}
		j.setConfigs(t, configState{applied: true, checked: j.clock.Now(), rules: j.rulesOf(t.name, from.Configs), skipped: skipped}, err)
	}
	return nil
}

func describeConfigs(ctx context.Context, e endpoint, topics []*topic) (map[string]kadm.ResourceConfig, error) {
	names, byName := make([]string, len(topics)), map[string]kadm.ResourceConfig{}
	for i, t := range topics {
		names[i], byName[t.name] = t.name, kadm.ResourceConfig{Err: kerr.UnknownTopicOrPartition}
	}
	described, err := kadm.NewClient(e.cl).DescribeTopicConfigs(ctx, names...)
	if _, denied := errors.AsType[*kadm.AuthError](err); denied && len(topics) > 1 { // kadm fails all topics for one of them
		for _, t := range topics {
			one, err := describeConfigs(ctx, e, []*topic{t})
			if err != nil {
				return nil, err
			}
			byName[t.name] = one[t.name]
		}
		return byName, nil
	} else if denied {
		return map[string]kadm.ResourceConfig{names[0]: {Err: kerr.TopicAuthorizationFailed}}, nil
	}
	for _, c := range described {
		byName[c.Name] = c
	}
	return byName, err
}

func (j *job) alterConfigs(ctx context.Context, topic string, changes []kadm.AlterConfig) error {
	altered, err := kadm.NewClient(j.target.cl).AlterTopicConfigs(ctx, changes, topic)
	if err != nil {
		return err
	}
	r, err := altered.On(topic, nil)
	return kafka.WithMessage(cmp.Or(err, r.Err), r.ErrMessage)
}

func (j *job) setConfigs(t *topic, c configState, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition): // it is new or was just deleted, which the next round shows
	case err != nil:
		t.configs.err = err
	default:
		t.configs = c
		for _, p := range t.partitions {
			p.Rules = c.rules
		}
		env.Notify(j.reopen)
	}
}

func (j *job) rulesOf(topic string, configs []kadm.Config) cursor.Rules {
	r := cursor.Rules{SkipDeleted: j.selection.SkipsDeleted(topic), EmptyTails: true}
	for _, c := range configs {
		switch c.Key {
		case "weir.durability": // the source is Weir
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
		switch wanted := override || decidesContent(from.Key) && *from.Value != defaultValue(to); {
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
	return strings.HasSuffix(key, ".throttled.replicas") || strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// decidesContent reports whether a config decides which records a topic keeps or accepts. These follow even if the source has them
// from its brokers: a topic that is kept forever there must not lose records to the target's default when it is promoted.
func decidesContent(key string) bool {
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
