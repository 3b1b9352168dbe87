package worker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

func (w *Worker) runSource(ctx context.Context, connector *plugin.Connector, values, own map[string]string, pipeline task.Pipeline, info plugin.Task, started func()) error {
	cluster, err := w.settings.cluster("producer", values, w.Host.ReadFile)
	if err != nil {
		return err
	}
	policy, err := w.errorPolicy(ctx, values, info)
	if err != nil {
		return err
	}
	cluster.Logger = info.Log
	opts, err := w.producerOptions(values, &policy)
	if err != nil {
		return err
	}
	c, _ := w.state.connector(info.Connector)
	stores, err := w.openOffsets(ctx, c.Config)
	if err != nil {
		return err
	}
	defer stores.close()
	found := conditions.Set{Conditions: info.Conditions}
	found.Update(stores.warning != "", plugin.TaskCondition{Code: conditions.OffsetsUnreadable, Text: stores.warning})
	compaction, stop := w.watchCompaction(ctx, values, found)
	defer stop()
	info.Position = func(partition map[string]any) map[string]any { return stores.offset(info.Connector, partition) }
	interval := w.interval(values)
	timeout := interval + sourceTimeout
	if ms := parseNumber(w.settings.client("producer", values)["transaction.timeout.ms"]); ms > 0 {
		timeout = time.Duration(ms) * time.Millisecond
	}
	topics, release := w.newTableTopics(ctx, cluster, values, info)
	defer release()
	s := &task.Source{
		Pipeline: pipeline, Policy: policy, Cluster: cluster, Timeout: timeout, Interval: interval, JoinFor: joinFor(values),
		ID:      w.transactionalID(info.Connector, info.Number),
		Options: opts,
		Open: func(ctx context.Context) (plugin.Source, error) {
			if err := w.checkCurrent(ctx, info, own); err != nil {
				return nil, err
			}
			if err := w.checkAddress(info.Connector, c.Config); err != nil { // two may have been created at once
				return nil, err
			}
			positions, err := stores.positions(ctx, info.Connector) // this reads the offsets that the previous task committed
			if err != nil {
				return nil, err
			}
			topics.isNew.Store(len(positions) == 0)
			source, err := topics.openSource(ctx, connector, info)
			if err != nil {
				return nil, err
			}
			return journalLog{tableTopics: topics, cluster: cluster, warning: stores.warning}.start(ctx, source, info)
		},
		CheckTime: (&timeCheck{topics: topics}).check,
		Offset:    func(p plugin.Position) (*kgo.Record, error) { return stores.all[0].record(info.Connector, p) },
		Topic: func(ctx context.Context, topic string) error {
			if topics.isNew.Load() && topic != policy.DLQTopic && w.isInherited(ctx, connector, values, topic) {
				found.Raise(plugin.TaskCondition{
					Code: conditions.TopicInherited, Table: topic, Text: "The topic " + topic + " had records before this connector first wrote to it.",
				})
			}
			w.trackTopic(topic, info)
			return w.createSourceTopic(ctx, values, topic)
		},
		DeltaTopic: compaction.add, TableTopic: topics.prepare, Repairs: w.repairConfig(values, info, topics),
	}
	return s.Run(ctx, started)
}

// repairMemory makes an index sort about 15 MB at a time.
const repairMemory = 1 << 20

func (w *Worker) repairConfig(values map[string]string, info plugin.Task, cluster repair.Cluster) repair.Config {
	return repair.Config{
		Task: info, Values: values, Rate: catalog.RepairRate(values), Cluster: cluster,
		Space: keyindex.Space{FS: env.RealFS(), Memory: repairMemory},
		NewPipeline: func() (repair.Pipeline, error) {
			p, err := w.pipeline(values, info.Log)
			return &p, err
		},
	}
}

// isInherited reports whether a topic for the changes of a table has records that no existing connector has written. A connector keeps its
// active topics when its offsets are reset, which is how users rebuild a copy.
func (w *Worker) isInherited(ctx context.Context, connector *plugin.Connector, values map[string]string, topic string) bool {
	if len(w.sourcesOf(topic)) > 0 || !w.settings.flag("topic.tracking.enable") || !slices.Contains(connector.Conditions, conditions.TopicInheritedType()) {
		return false
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil { // the task itself reports a cluster that it cannot use
		return false
	}
	defer done()
	if described, err := kafka.DescribeTopics(ctx, cl, []string{topic}); err != nil || len(described) == 0 || !kafka.Exists(&described[0]) {
		return false
	}
	ends, _ := kadm.NewClient(cl).ListEndOffsets(ctx, topic) // a partition that fails has its own error
	for _, end := range ends[topic] {
		if end.Err == nil && end.Offset > 0 {
			return true
		}
	}
	return false
}

// errReplaced stops a task whose configuration changed while it was starting. The worker is about to start its
// replacement.
var errReplaced = errors.New("the task configuration has changed")

// checkCurrent returns errReplaced if a task's configuration is outdated. It is called after the task has fenced its
// predecessors, so any later replacement fences this task in turn.
func (w *Worker) checkCurrent(ctx context.Context, info plugin.Task, config map[string]string) error {
	if err := w.state.configTable.Refresh(ctx); err != nil {
		return err
	}
	now, _ := w.state.connector(info.Connector)
	if !now.ZombiesFenced || info.Number >= len(now.Tasks) || configString(now.Tasks[info.Number]) != configString(config) {
		return errReplaced
	}
	return nil
}

// joinFor returns how long a transaction collects the batches of a backlog. A connector that sets transaction.boundary
// gets exactly that boundary.
func joinFor(values map[string]string) time.Duration {
	if values["transaction.boundary"] != "" {
		return 0
	}
	return 100 * time.Millisecond
}

// interval returns the transaction interval, or 0 for one transaction per batch.
func (w *Worker) interval(values map[string]string) time.Duration {
	if !strings.EqualFold(values["transaction.boundary"], "interval") {
		return 0
	}
	if v := values["transaction.boundary.interval.ms"]; v != "" {
		return time.Duration(parseNumber(v)) * time.Millisecond
	}
	return w.settings.duration("offset.flush.interval.ms")
}
