package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// A connector keeps the defaults with which it began (ADR 61). The invariant: before a connector without a past is stored or gets
// offsets, its [state.Defaults] name each key that has a [plugin.Key.Former]. So a key that they do not name has changed since the
// connector began, and all workers agree on that without waiting for each other.

// changedKeys returns the keys of a configuration's connector that have a former value.
func (w *Worker) changedKeys(config map[string]string) (class string, keys []plugin.Key) {
	connector := w.Catalog.Connector(config["connector.class"])
	if connector == nil {
		return "", nil
	}
	return connector.Class, slices.DeleteFunc(slices.Clone(connector.Keys), func(k plugin.Key) bool { return k.Former == "" })
}

// completeDefaults returns the defaults of a connector, given those that are stored under its name.
func (w *Worker) completeDefaults(stored state.Defaults, config map[string]string, hasPast bool) state.Defaults {
	class, keys := w.changedKeys(config)
	hasPast = hasPast && (stored.Class == "" || stored.Class == class)
	d := state.Defaults{Class: class, Former: map[string]string{}}
	if hasPast {
		maps.Copy(d.Former, stored.Former)
	}
	for _, k := range keys {
		if _, decided := d.Former[k.Name]; !hasPast {
			d.Former[k.Name] = ""
		} else if !decided {
			d.Former[k.Name] = k.Former
		}
	}
	return d
}

// defaultsOf returns the defaults of a connector that is stored or has offsets.
func (w *Worker) defaultsOf(name string, config map[string]string) state.Defaults {
	var stored state.Defaults
	w.state.withLock(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { stored = c.Defaults(name) })
	return w.completeDefaults(stored, config, true)
}

// formerValues returns the former values of the keys that a configuration does not set.
func (w *Worker) formerValues(d state.Defaults, config map[string]string) map[string]string {
	_, keys := w.changedKeys(config)
	set, former := plugin.NewConfig(keys, config).All(), map[string]string{}
	for _, k := range keys {
		if _, isSet := set[k.Name]; !isSet && d.Former[k.Name] != "" {
			former[k.Name] = d.Former[k.Name]
		}
	}
	return former
}

// withFormer returns a copy of a configuration in which its former values are set.
func (w *Worker) withFormer(d state.Defaults, config map[string]string) map[string]string {
	all := w.formerValues(d, config)
	maps.Copy(all, config)
	return all
}

// resolve returns the values that a stored connector runs with.
func (w *Worker) resolve(name string, config map[string]string) (map[string]string, error) {
	return w.providers.Resolve(w.withFormer(w.defaultsOf(name, config), config))
}

// chooseDefaults returns the defaults for a configuration that is about to be stored.
func (w *Worker) chooseDefaults(ctx context.Context, name string, config map[string]string) (state.Defaults, error) {
	class, keys := w.changedKeys(config)
	if len(keys) == 0 {
		return state.Defaults{Class: class}, nil
	}
	if err := w.refreshConfigs(ctx); err != nil {
		return state.Defaults{}, err
	}
	_, hasPast := w.state.connector(name)
	if !hasPast {
		var err error
		if hasPast, err = w.hasOffsets(ctx, name, config); err != nil {
			return state.Defaults{}, fmt.Errorf("look for the offsets of an earlier connector %s, whose defaults this one would keep: %w", name, err)
		}
	}
	if hasPast {
		return w.defaultsOf(name, config), nil
	}
	return w.completeDefaults(state.Defaults{}, config, false), nil
}

// hasOffsets reports whether a connector would continue where an earlier one has stopped. A sink with offsets in its target has
// the ids of their logs in the offsets topic, so the target need not be asked.
func (w *Worker) hasOffsets(ctx context.Context, name string, config map[string]string) (found bool, err error) {
	stores := &sourceOffsets{all: []offsetStore{w.ownOffsets()}}
	if w.kindOf(config) != "sink" {
		if stores, err = w.openOffsets(ctx, config); err != nil {
			return false, err
		}
		defer stores.close()
	}
	positions, err := stores.positions(ctx, name)
	if err != nil || len(positions) > 0 || w.kindOf(config) != "sink" {
		return len(positions) > 0, err
	}
	err = w.withGroup(ctx, name, config, func(cl *kgo.Client, group string) error {
		committed, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
		delete(committed, dlqheaders.RetryTopic(group)) // its offset outlives a reset
		if found = len(committed) > 0; errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	})
	return found, err
}

// changeDefaults returns the record that stores d, unless it is stored already.
func changeDefaults(c *state.Configs, name string, d state.Defaults) []state.Record {
	stored := c.Defaults(name)
	if stored.Class == d.Class && maps.Equal(stored.Former, d.Former) {
		return nil
	}
	d.Began = stored.Began
	return []state.Record{state.SetDefaults(name, d)}
}

// recordDefaults stores the former values of a connector of an earlier release, so that they stay if a default changes once more.
func (w *Worker) recordDefaults(ctx context.Context, name string) error {
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		now, exists := c.Connector(name)
		if !exists {
			return nil, nil
		}
		return changeDefaults(c, name, w.completeDefaults(c.Defaults(name), now.Config, true)), nil
	})
}
