package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
)

// runTask makes a task of its configuration and runs it.
func (w *Worker) runTask(ctx context.Context, want wanted, started func()) error {
	c, ok := w.known.connector(want.connector)
	if !ok || want.task >= len(c.Tasks) {
		<-ctx.Done()
		return nil
	}
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil {
		return fmt.Errorf("this worker has no connector %s", c.Config["connector.class"])
	}
	values, err := w.providers.Resolve(c.Config)
	if err != nil {
		return err
	}
	if err := w.inspect(values).Refusal(); err != nil {
		return err
	}
	own, err := w.providers.Resolve(c.Tasks[want.task])
	if err != nil {
		return err
	}
	log := w.log.With(slog.String("connector", want.connector), slog.Int("task", want.task))
	log = slog.New(redactingHandler{log.Handler(), w.redactor(c.Config)})
	path := task.Path{Remarks: log}
	if path.Converters, err = w.Catalog.Converters(values, w.converters()); err != nil {
		return err
	}
	if path.Stages, err = w.Catalog.Stages(values); err != nil {
		return err
	}
	about := plugin.Task{
		Connector: want.connector, Number: want.task, Version: connector.Version, Config: plugin.NewConfig(connector.Keys, own), Log: log,
		Position: func(partition map[string]any) map[string]any { return w.ownOffsets().at(want.connector, partition) },
		Progress: w.progress(ctx, want.piece, log), Backlog: w.backlog(ctx, want.piece, log),
	}
	if connector.Source != nil {
		return w.runSource(ctx, connector, values, c.Tasks[want.task], path, about, started)
	}
	return w.runSink(ctx, connector, values, path, about, started)
}

// converters are the worker's own.
func (w *Worker) converters() map[string]string {
	values := map[string]string{}
	for name, value := range w.settings.values {
		if strings.Contains(name, ".converter.") {
			values[name] = value
		}
	}
	for _, name := range []string{"key.converter", "value.converter", "header.converter"} {
		values[name] = w.settings.Get(name)
	}
	return values
}

// sourceTimeout bounds a transaction of a task whose worker is lost, beside the interval that it is to last.
const sourceTimeout = time.Minute

// use remembers that a connector uses a topic.
func (w *Worker) use(topic string, about plugin.Task) {
	if !w.settings.flag("topic.tracking.enable") {
		return
	}
	w.tell([]state.Record{state.UseTopic(topic, about.Connector, about.Number, time.Now().UnixMilli())})
}
