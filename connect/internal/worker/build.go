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

// runTask builds a task from its configuration and runs it.
func (w *Worker) runTask(ctx context.Context, spec workSpec, started func()) error {
	c, ok := w.state.connector(spec.connector)
	if !ok || spec.task >= len(c.Tasks) {
		<-ctx.Done()
		return nil
	}
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil {
		return fmt.Errorf("connector class %s is not available on this worker", c.Config["connector.class"])
	}
	values, err := w.resolve(spec.connector, c.Config)
	if err != nil {
		return err
	}
	if err := w.inspect(values).RejectedErr(); err != nil {
		return err
	}
	own, err := w.providers.ResolveDerived(c.Tasks[spec.task], c.Config)
	if err != nil {
		return err
	}
	for key, value := range w.formerValues(w.defaultsOf(spec.connector, c.Config), c.Config) { // an earlier release may have generated the task
		if _, isSet := own[key]; !isSet {
			own[key] = value
		}
	}
	log := w.log.With(slog.String("connector", spec.connector), slog.Int("task", spec.task))
	redactor := w.redactor(c.Config)
	log = slog.New(redactingHandler{log.Handler(), redactor})
	ctx = w.watchStalls(ctx, spec.workItem, log, redactor.Text)
	pipeline, err := w.pipeline(values, log)
	if err != nil {
		return err
	}
	pipeline.History = w.history(ctx, spec.workItem, c.Config, len(pipeline.Stages) > 0)
	if err := w.clearRetired(ctx, spec.workItem, connector.Conditions); err != nil {
		return err
	}
	var done func()
	pipeline.Conditions, done = w.conditions(ctx, spec.workItem, connector.Conditions, log, redactor.Text)
	defer done()
	info := plugin.Task{
		Connector: spec.connector, Number: spec.task, Version: connector.Version, Config: plugin.NewConfig(connector.Keys, own), Log: log,
		Position: func(partition map[string]any) map[string]any { return w.ownOffsets().offset(spec.connector, partition) },
		Progress: w.progress(ctx, spec.workItem, log), Backlog: w.backlog(ctx, spec.workItem), Conditions: pipeline.Conditions,
	}
	if connector.Source != nil {
		return w.runSource(ctx, connector, values, c.Tasks[spec.task], pipeline, info, started)
	}
	return w.runSink(ctx, connector, values, pipeline, info, started)
}

// pipeline creates the converters and transforms of a configuration.
func (w *Worker) pipeline(values map[string]string, log *slog.Logger) (p task.Pipeline, err error) {
	p.TransformLog = log
	if p.Converters, err = w.Catalog.Converters(values, w.converters()); err == nil {
		p.Stages, err = w.Catalog.Stages(values)
	}
	return p, err
}

// converters returns the worker's converter properties, which are the defaults for its connectors.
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

// sourceTimeout is the default transaction timeout, on top of the transaction interval if there is one. It limits how
// long the open transaction of a crashed worker blocks consumers.
const sourceTimeout = time.Minute

// trackTopic records that a connector uses a topic.
func (w *Worker) trackTopic(topic string, info plugin.Task) {
	if !w.settings.flag("topic.tracking.enable") {
		return
	}
	w.publishStatus([]state.Record{state.UseTopic(topic, info.Connector, info.Number, time.Now().UnixMilli())})
}
