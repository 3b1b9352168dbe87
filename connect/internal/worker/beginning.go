package worker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
)

// An empty topic is no proof that its table has sent nothing: the rows may have gone elsewhere, before the offsets were imported or the
// topics renamed. So the worker records that a source has begun without offsets, and forgets that for good when either happens.

// openSource opens the source of a task, and follows its beginning if it captures tables.
func (t *tableTopics) openSource(ctx context.Context, connector *plugin.Connector, info plugin.Task) (plugin.Source, error) {
	source, err := connector.Source(ctx, info)
	if _, captures := source.(sourcestate.TableSource); err != nil || !captures {
		return source, err
	}
	began, err := t.worker.followBeginning(ctx, t.connector, t.values, t.isNew.Load())
	if err != nil {
		return nil, errors.Join(err, source.Close())
	}
	t.began.Store(began)
	return source, nil
}

// followBeginning reports whether all that the source has read went to today's topics.
func (w *Worker) followBeginning(ctx context.Context, name string, values map[string]string, isNew bool) (bool, error) {
	if err := w.refreshConfigs(ctx); err != nil {
		return false, err
	}
	now := topicsDigest(values)
	if !isNew && w.began(name) != now {
		return false, w.setBegan(ctx, name, "")
	}
	return true, w.setBegan(ctx, name, now)
}

func (w *Worker) began(name string) (digest string) {
	w.state.withLock(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { digest = c.Defaults(name).Began })
	return digest
}

func (w *Worker) setBegan(ctx context.Context, name, digest string) error {
	if err := w.refreshConfigs(ctx); err != nil || w.began(name) == digest {
		return err
	}
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		d := c.Defaults(name)
		d.Began = digest
		return []state.Record{state.SetDefaults(name, d)}, nil
	})
}

// topicsDigest covers the keys that decide which topic gets which rows.
func topicsDigest(values map[string]string) string {
	prefixes := []string{"topic.", "transforms", "predicates", "skipped.operations", "snapshot.include.", "snapshot.select."}
	text := fmt.Append(nil, omitsSnapshot(values))
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !strings.HasPrefix(key, "topic.creation.") && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) }) {
			text = fmt.Appendf(text, "%q%q", key, values[key])
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

func omitsSnapshot(values map[string]string) bool {
	return !slices.Contains([]string{"", "initial", "initial_only", "always", "when_needed"}, strings.ToLower(strings.TrimSpace(values["snapshot.mode"])))
}

// omitsRows reports whether Debezium's keys keep rows of a table out of its topic. Its copies may then have been filled from a dump.
func omitsRows(values map[string]string, topic string) bool {
	table := strings.TrimPrefix(topic, values["topic.prefix"]+cmp.Or(values["topic.delimiter"], "."))
	included := values["snapshot.include.collection.list"]
	return omitsSnapshot(values) || included != "" && !matches(included, table) || matches(values["snapshot.select.statement.overrides"], table) ||
		slices.Contains(config.SplitList(values["skipped.operations"]), "c")
}
