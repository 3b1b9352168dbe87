package worker

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
)

func (w *Worker) runSource(ctx context.Context, connector *plugin.Connector, values, own map[string]string, path task.Path, about plugin.Task, started func()) error {
	cluster, err := w.settings.cluster("producer", values, w.Machine.ReadFile)
	if err != nil {
		return err
	}
	policy, err := w.errorPolicy(ctx, values, about)
	if err != nil {
		return err
	}
	cluster.Logger = about.Log
	opts, err := w.producerOptions(values, &policy)
	if err != nil {
		return err
	}
	c, _ := w.known.connector(about.Connector)
	stores, err := w.openOffsets(ctx, c.Config)
	if err != nil {
		return err
	}
	defer stores.close()
	if w.tallies.of(piece{about.Connector, about.Number}).note.Store(&stores.lapse); stores.lapse != "" {
		about.Log.Warn("the source cannot read its offsets", slog.String("reason", stores.lapse))
	}
	about.Position = func(partition map[string]any) map[string]any { return stores.at(about.Connector, partition) }
	interval := w.interval(values)
	timeout := interval + sourceTimeout
	if ms := parseNumber(w.settings.client("producer", values)["transaction.timeout.ms"]); ms > 0 {
		timeout = time.Duration(ms) * time.Millisecond
	}
	s := &task.Source{
		Path: path, Policy: policy, Cluster: cluster, Timeout: timeout, Interval: interval,
		ID:      w.producer(about.Connector, about.Number),
		Options: opts,
		Open: func(ctx context.Context) (plugin.Source, error) {
			if err := w.still(ctx, about, own); err != nil {
				return nil, err
			}
			if err := stores.refresh(ctx); err != nil { // what an earlier task committed
				return nil, err
			}
			return connector.Source(ctx, about)
		},
		Offset: func(p plugin.Position) (*kgo.Record, error) { return stores.all[0].record(about.Connector, p) },
		Topic: func(ctx context.Context, topic string) error {
			w.use(topic, about)
			return w.newTopic(ctx, values, topic)
		},
	}
	return s.Run(ctx, started)
}

// errReplaced ends a task that was about to begin when its configuration changed. The worker
// is on its way to start the new one.
var errReplaced = errors.New("the task has another configuration by now")

// still refuses a task whose configuration was replaced. It is asked when the task has
// fenced the others: from then on, a newer one fences it.
func (w *Worker) still(ctx context.Context, about plugin.Task, config map[string]string) error {
	if err := w.known.configTable.Refresh(ctx); err != nil {
		return err
	}
	now, _ := w.known.connector(about.Connector)
	if !now.Clear || about.Number >= len(now.Tasks) || text(now.Tasks[about.Number]) != text(config) {
		return errReplaced
	}
	return nil
}

// interval is 0 for a transaction a batch.
func (w *Worker) interval(values map[string]string) time.Duration {
	if !strings.EqualFold(values["transaction.boundary"], "interval") {
		return 0
	}
	if v := values["transaction.boundary.interval.ms"]; v != "" {
		return time.Duration(parseNumber(v)) * time.Millisecond
	}
	return w.settings.duration("offset.flush.interval.ms")
}
