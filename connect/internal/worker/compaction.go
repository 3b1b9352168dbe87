package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// keepChanges is the least time for which the topic of a table keeps every change, and every tombstone.
const keepChanges = 7 * 24 * time.Hour

// createTableTopic creates a topic for a source of tables, and reports whether it has, and has chosen to compact it. Without
// topic.creation keys, a topic that it may not create is left to the broker.
func (w *Worker) createTableTopic(ctx context.Context, values map[string]string, topic repair.Topic, log *slog.Logger) (created, compacted bool, _ error) {
	if !w.settings.flag("topic.creation.enable") {
		return false, false, nil
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return false, false, err
	}
	defer done()
	t := sourceTopic(values, topic.Name)
	compacted = topic.KeepsRows && !isEventTopic(values, topic) && addCompaction(ctx, cl, &t)
	created, err = w.create(ctx, cl, t)
	if refusal, ok := errors.AsType[*kerr.Error](err); ok && !refusal.Retriable && !w.createsTopics(values) {
		log.Warn("the worker cannot create the topic of a table, so that may not keep every row", slog.Any("error", err))
		return false, false, nil
	}
	return created, compacted && created, err
}

// isEventTopic reports whether a transform may have sent a table's records to a topic that is no copy of the table.
func isEventTopic(values map[string]string, topic repair.Topic) bool {
	return topic.Name != topic.From && slices.ContainsFunc(config.SplitList(values["transforms"]), func(name string) bool {
		class := values["transforms."+name+".type"]
		return strings.HasSuffix(class, "EventRouter") || strings.HasSuffix(class, "TimestampRouter")
	})
}

// addCompaction makes a topic keep every row, and every change for as long as it would have without. It leaves a topic alone for which
// the user has said when records go, and one that cannot be compacted.
func addCompaction(ctx context.Context, cl *kgo.Client, t *kafka.Topic) bool {
	for _, key := range []string{"cleanup.policy", "retention.ms", "retention.bytes"} {
		if t.Configs[key] != nil {
			return false
		}
	}
	planned, _ := kadm.NewClient(cl).ValidateCreateTopics(ctx, t.Partitions, -1, t.Configs, t.Name) // the creation reports an error
	setting := func(key string) string {
		if value := cmp.Or(t.Configs[key], planned[t.Name].Configs[key].Value); value != nil {
			return strings.TrimSpace(*value)
		}
		return ""
	}
	if strings.EqualFold(setting("remote.storage.enable"), "true") || setting("retention.ms") == "-1" {
		return false
	}
	keep := max(keepChanges.Milliseconds(), parseNumber(setting("retention.ms")))
	lag := min(keep, cmp.Or(parseNumber(setting("max.compaction.lag.ms")), keep))
	t.Configs["cleanup.policy"] = new("compact")
	for key, ms := range map[string]int64{"min.compaction.lag.ms": lag, "delete.retention.ms": keep} {
		t.Configs[key] = cmp.Or(t.Configs[key], new(strconv.FormatInt(ms, 10)))
	}
	return true
}

// stopCompacting lets a topic take records without a key. Its retention would at once delete the rows that have not changed for a week,
// so it gets none.
func (w *Worker) stopCompacting(ctx context.Context, values map[string]string, topic string) error {
	return w.alterTopic(ctx, values, topic, "is compacted, and its table now sends records without a key", "cleanup.policy=delete", "retention.ms=-1")
}

// holdTombstones makes a topic keep its tombstones.
func (w *Worker) holdTombstones(ctx context.Context, values map[string]string, topic string) error {
	return w.alterTopic(ctx, values, topic, "has got more partitions, and must now keep its tombstones",
		"delete.retention.ms="+strconv.FormatInt(keepTombstones.Milliseconds(), 10))
}

// alterTopic gives a topic some settings, each KEY=VALUE, unless it has the first: the user may have followed the advice of an error.
func (w *Worker) alterTopic(ctx context.Context, values map[string]string, topic, why string, settings ...string) error {
	var changes []kadm.AlterConfig
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	if now, err := w.topicSettings(ctx, values, changes[0].Name, []string{topic}); err != nil || now[topic] == *changes[0].Value {
		return err
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return err
	}
	defer done()
	altered, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, changes, topic)
	if err == nil {
		_, err = altered.On(topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
	}
	if err != nil {
		return fmt.Errorf("topic %s %s: %w; grant the connector's user AlterConfigs on it, or run: weir topic alter %[1]s --config %[4]s",
			topic, why, err, strings.Join(settings, " --config "))
	}
	return nil
}

// compactionInterval is how often the topics are checked again. A user may alter one, and the broker may create one only after the
// first check.
const compactionInterval = time.Minute

// compactionWatch warns of compacted topics that a source task writes deltas to. Compaction removes the records that a delta relies
// on, and a consumer that lags cannot tell, since transactions also leave gaps in the offsets.
//
// It does not fail the task, because the topic is of use to a consumer that only wants to know which keys have changed.
type compactionWatch struct {
	worker     *Worker
	values     map[string]string // the connector's configuration
	conditions conditions.Set

	added  chan struct{}
	mu     sync.Mutex
	advice map[string]string // by topic
}

// watchCompaction starts a watch for a task with this configuration. stop waits for its end.
func (w *Worker) watchCompaction(ctx context.Context, values map[string]string, found conditions.Set) (c *compactionWatch, stop func()) {
	c = &compactionWatch{worker: w, values: values, conditions: found, added: make(chan struct{}, 1), advice: map[string]string{}}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx) })
	return c, func() { cancel(); running.Wait() }
}

// add notes that a topic gets deltas. advice says how to make the source send whole values.
func (c *compactionWatch) add(topic, advice string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advice[topic] = advice
	env.Notify(c.added)
}

func (c *compactionWatch) run(ctx context.Context) {
	for again := (<-chan time.Time)(nil); ; again = time.After(compactionInterval) {
		select {
		case <-ctx.Done():
			return
		case <-c.added:
		case <-again:
		}
		c.check(ctx)
	}
}

func (c *compactionWatch) check(ctx context.Context) {
	c.mu.Lock()
	advice := maps.Clone(c.advice)
	c.mu.Unlock()
	policies, err := c.worker.cleanupPolicies(ctx, c.values, slices.Collect(maps.Keys(advice)))
	if err != nil { // the task itself reports a cluster that does not answer
		return
	}
	for topic, whole := range advice {
		c.conditions.Update(strings.Contains(policies[topic], "compact"), plugin.TaskCondition{
			Code: conditions.CompactedDeltas, Table: topic,
			Text:   "Copies may differ from their source: the topic " + topic + " has cleanup.policy=compact, which removes values that later records do not repeat.",
			Remedy: "Set cleanup.policy=delete, or " + whole + ". Then take a new snapshot.",
		})
	}
}

// cleanupPolicies returns the cleanup.policy of a connector's topics.
func (w *Worker) cleanupPolicies(ctx context.Context, values map[string]string, topics []string) (map[string]string, error) {
	return w.topicSettings(ctx, values, "cleanup.policy", topics)
}

// topicSettings returns the value of a key in a connector's topics. It omits one that does not exist, or whose configs the
// connector may not read; package kadm would drop the results of the other topics too.
func (w *Worker) topicSettings(ctx context.Context, values map[string]string, key string, topics []string) (map[string]string, error) {
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return nil, err
	}
	defer done()
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key},
		})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Name == key && c.Value != nil {
				found[r.ResourceName] = *c.Value
			}
		}
	}
	return found, nil
}
