package logcopy

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TieredKey turns on tiered storage for a topic.
const TieredKey = "remote.storage.enable"

// likeRetention is the value of a local retention that equals the topic's whole retention.
const likeRetention = "-2"

// retentionKeys returns the keys that have a local counterpart, which is named with the prefix "local.".
func retentionKeys() []string { return []string{"retention.ms", "retention.bytes"} }

// CopyConfigs gives a topic, which has the configs in target, those of the source. It returns the overrides that the topic does not get.
//
// Where a topic keeps its records is up to its cluster, so tiered storage does not follow like the other configs. It is turned on once,
// if tier is set, because a history that the source keeps in a bucket may not fit on disks. A cluster without a store refuses that, which
// is not an error. It is never turned off, because that deletes the history.
func CopyConfigs(ctx context.Context, cl *kgo.Client, topic string, source, target []kadm.Config, tier bool) (skipped []string, _ error) {
	changes, skipped := planConfigs(source, target)
	from, to := ValuesOf(source), ValuesOf(target)
	if to[TieredKey] == "true" {
		changes = append(changes, limitLocalRetention(from, to)...)
	}
	if err := AlterConfigs(ctx, cl, topic, changes); err != nil {
		return nil, err
	}
	if tier && from[TieredKey] == "true" && to[TieredKey] == "false" && !isOverridden(target, TieredKey) {
		changes = planTiering(from, target)
		if err := AlterConfigs(ctx, cl, topic, changes); errors.Is(err, kerr.InvalidConfig) {
			return skipped, nil
		} else if err != nil {
			return nil, err
		}
		for _, c := range changes {
			to[c.Name] = *c.Value
		}
	}
	return slices.DeleteFunc(skipped, func(key string) bool {
		return isAboutTiering(key) && from[key] == to[key] || key == TieredKey && from[key] != "true"
	}), nil
}

// SkippedText lists the result of [CopyConfigs] for a user.
func SkippedText(keys []string) string {
	text := strings.Join(keys, ", ")
	if slices.Contains(keys, TieredKey) {
		text += "; without tiered storage, all its records are on the brokers' disks"
	}
	return text
}

func isOverridden(configs []kadm.Config, key string) bool {
	return slices.ContainsFunc(configs, func(c kadm.Config) bool { return c.Key == key && c.Source == kmsg.ConfigSourceDynamicTopicConfig })
}

// planTiering turns on tiered storage. The local retention is the source's, even if that has it from its brokers, unless the target
// or its brokers have one. Without any, all records would stay on disk.
func planTiering(from map[string]string, target []kadm.Config) []kadm.AlterConfig {
	changes, to := []kadm.AlterConfig{{Name: TieredKey, Value: new("true")}}, ValuesOf(target)
	for _, key := range retentionKeys() {
		local := "local." + key
		if value, ok := from[local]; ok && to[local] == likeRetention && value != likeRetention && !isOverridden(target, local) {
			changes, to[local] = append(changes, kadm.AlterConfig{Name: local, Value: &value}), value
		}
	}
	for _, lower := range limitLocalRetention(from, to) {
		changes = append(slices.DeleteFunc(changes, func(c kadm.AlterConfig) bool { return c.Name == lower.Name }), lower)
	}
	return changes
}

// limitLocalRetention lowers the target's local retention to the source's whole retention, which a broker would otherwise refuse.
func limitLocalRetention(from, to map[string]string) (changes []kadm.AlterConfig) {
	for _, key := range retentionKeys() {
		whole, err := strconv.ParseInt(from[key], 10, 64)
		local, _ := strconv.ParseInt(to["local."+key], 10, 64)
		if err == nil && whole >= 0 && (local > whole || local == -1) {
			changes = append(changes, kadm.AlterConfig{Name: "local." + key, Value: new(from[key])})
		}
	}
	return changes
}
