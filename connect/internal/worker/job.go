package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/supervise"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// job is a running work item.
type job struct {
	workSpec
	stop context.CancelFunc
	done chan struct{}
}

// start runs a work item. It first waits for the previous job to stop, up to the graceful shutdown timeout. After that it
// is safe to start anyway, because the new job fences the transactions of the old one.
func (w *Worker) start(ctx context.Context, spec workSpec, before *job) *job {
	ctx, stop := context.WithCancel(ctx)
	j := &job{workSpec: spec, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(j.done)
		if before != nil {
			timeout := time.NewTimer(w.settings.duration("task.shutdown.graceful.timeout.ms"))
			defer timeout.Stop()
			select {
			case <-before.done:
			case <-timeout.C:
				w.log.Warn("task did not stop within the graceful shutdown timeout; its replacement will fence it",
					slog.String("work_item", j.String()))
			}
		}
		if ctx.Err() != nil {
			return
		}
		w.supervise(ctx, spec)
	}()
	return j
}

// supervise runs a work item until ctx is canceled, and keeps its status up to date.
func (w *Worker) supervise(ctx context.Context, spec workSpec) {
	run, stats := w.runTask, w.stats.get(spec.workItem)
	stats.failure.Store(nil)
	idle := map[state.Target]state.RunState{state.Paused: state.StatePaused, state.Stopped: state.StateStopped}[spec.target]
	if idle != "" {
		w.report(spec.workItem, state.Status{State: idle})
	}
	switch {
	case spec.task < 0:
		run = w.runConnector
		w.logWarnings(spec)
	case idle != "":
		return
	}
	var typed atomic.Pointer[condition.Failure] // of the last run
	once := func(ctx context.Context, started func()) error {
		c, _ := w.state.connector(spec.connector)
		redactor := w.redactor(c.Config) // before the run: a secret may be rotated during it
		var err error
		defer func() { typed.Store(describeFailure(err, redactor.Text)) }() // also after a panic
		err = redactor.Error(run(ctx, spec, started))
		return err
	}
	supervise.Run(ctx, &stats.Counts, once, func(s supervise.State) {
		switch {
		case ctx.Err() != nil, errors.Is(s.Err, errReplaced): // not a failure
			return
		case s.Err == nil && idle != "":
			w.report(spec.workItem, state.Status{State: idle})
			return
		case s.Err == nil:
			stats.failure.Store(nil)
		case s.Next.IsZero():
			stats.failure.Store(&failure{fmt.Sprintf("%v\n\nRetrying now.", s.Err), typed.Load()})
		default:
			stats.Retries.Add(1)
			stats.progress.Store(nil)
			w.log.Error("connector or task failed", slog.String("work_item", spec.String()), slog.Any("error", s.Err), slog.Time("next_attempt", s.Next))
			stats.failure.Store(&failure{fmt.Sprintf("%v\n\nNext retry at %s.", s.Err, s.Next.UTC().Format(time.RFC3339)), typed.Load()})
		}
		w.reportActive(spec.workItem)
	})
}

// logWarnings logs the configuration warnings of a starting connector, such as keys that have no effect.
func (w *Worker) logWarnings(spec workSpec) {
	if spec.target != state.Started {
		w.log.Warn("the connector moves no records until it is resumed",
			slog.String("connector", spec.connector), slog.String("state", string(spec.target)))
		return
	}
	c, _ := w.state.connector(spec.connector)
	report, redactor := w.inspect(c.Config), w.redactor(c.Config)
	for _, item := range report.Items {
		if !item.Rejected { // a newer worker may validate more strictly than the one that stored the connector
			report.Warnings = append(report.Warnings, item.Errors...)
		}
	}
	for _, text := range report.Warnings {
		w.log.Warn("connector configuration", slog.String("connector", spec.connector), slog.String("warning", redactor.Text(text)))
	}
}

// reportActive publishes the status of a started work item: RUNNING, or FAILED until it has recovered.
func (w *Worker) reportActive(p workItem) {
	stats := w.stats.get(p)
	stats.reporting.Lock()
	defer stats.reporting.Unlock()
	s := state.Status{State: state.StateRunning, Progress: stats.progress.Load(), Backlog: stats.backlog.Load(), Swept: stats.swept.Load()}
	if f := stats.failure.Load(); f != nil {
		s.State, s.Trace, s.Failure = state.StateFailed, f.trace, f.typed
	} else if stalls := stats.stalls.Load(); stalls != nil && len(*stalls) > 0 {
		s.Trace, s.Stalls = stallTrace(*stalls), *stalls
	} else if note := stats.note.Load(); note != nil {
		s.Trace = *note
	}
	w.report(p, s)
}

// report publishes the status of a work item to the status topic, which all workers read.
func (w *Worker) report(p workItem, s state.Status) {
	s.Worker, s.Generation = w.Name, int(w.membership.Load().Generation)
	c, _ := w.state.connector(p.connector)
	if connector := w.Catalog.Connector(c.Config["connector.class"]); connector != nil {
		s.Version = connector.Version
	}
	if p.task >= 0 {
		s.Delivered = w.deliveredBy(p)
		w.publishStatus([]state.Record{state.SetTaskStatus(p.connector, p.task, s)})
		return
	}
	if s.Tasks = new(len(c.Tasks)); w.kindOf(c.Config) == "sink" {
		s.Group = sinkGroup(p.connector, c.Config)
	}
	w.publishStatus([]state.Record{state.SetConnectorStatus(p.connector, s)})
}

// publishStatus produces records to the status topic asynchronously. The client retries them; if one is lost anyway, the
// next status change replaces it.
func (w *Worker) publishStatus(records []state.Record) {
	for _, r := range toKafka(w.settings.Get("status.storage.topic"), records) {
		w.send(r)
	}
}

// logDeniedStatus reports a status that cannot be written for lack of an ACL. The API would otherwise show no task, without a reason.
func (w *Worker) logDeniedStatus(r *kgo.Record, err error) {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		w.log.Error("cannot publish a status; the worker needs the ACL Write on the topic", slog.String("topic", r.Topic), slog.Any("error", err))
	}
}

// runConnector generates the task configurations of a connector, and regenerates them whenever its Watch function
// returns.
func (w *Worker) runConnector(ctx context.Context, spec workSpec, started func()) error {
	c, ok := w.state.connector(spec.connector)
	if !ok {
		<-ctx.Done()
		return nil
	}
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil {
		return fmt.Errorf("connector class %s is not available on this worker", c.Config["connector.class"])
	}
	if err := w.recordDefaults(ctx, spec.connector); err != nil {
		return err
	}
	written := w.withFormer(w.defaultsOf(spec.connector, c.Config), c.Config)
	for regenerated := false; ; regenerated = true {
		values, filled, err := w.providers.Lookup(written)
		if err != nil {
			return err
		}
		var tasks []map[string]string
		if spec.target != state.Stopped {
			if tasks, err = w.taskConfigs(ctx, connector, written, values, filled); err != nil {
				return err
			}
		}
		if err := w.setTasks(ctx, spec.connector, c.Config, tasks); err != nil {
			return err
		}
		config, note := plugin.NewConfig(connector.Keys, values), ""
		if len(tasks) == 0 && spec.target == state.Started {
			note = w.redactor(c.Config).Text(whyNoTasks(ctx, connector, config))
			w.log.Warn("the connector has no tasks", slog.String("connector", spec.connector), slog.String("reason", note))
		}
		w.stats.get(spec.workItem).note.Store(&note)
		if started(); regenerated {
			w.reportActive(spec.workItem)
		}
		if connector.Watch == nil || spec.target != state.Started {
			<-ctx.Done()
			return nil
		}
		if err := connector.Watch(ctx, config); err != nil {
			return err
		}
	}
}

// whyNoTasks returns the status trace of a connector without tasks: the problems that its Check function finds.
func whyNoTasks(ctx context.Context, connector *plugin.Connector, config plugin.Config) string {
	var reasons []string
	if connector.Check != nil {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		for _, p := range connector.Check(ctx, config) {
			reasons = append(reasons, strings.TrimPrefix(p.Key+": "+p.Text, ": "))
		}
	}
	if len(reasons) == 0 {
		return "No tasks: the connector found no work to do."
	}
	return "No tasks: " + strings.Join(reasons, "; ")
}

// taskConfigs returns the task configurations that a connector generates. They are stored and displayed, so config
// provider references are put back. values and filled are the results of looking up written in the providers.
func (w *Worker) taskConfigs(
	ctx context.Context, connector *plugin.Connector, written, values, filled map[string]string,
) ([]map[string]string, error) {
	if err := w.inspect(values).RejectedErr(); err != nil {
		return nil, err
	}
	if connector.Tasks == nil {
		return []map[string]string{written}, nil
	}
	maxTasks := max(int(parseNumber(values["tasks.max"])), 1)
	tasks, err := connector.Tasks(ctx, plugin.NewConfig(connector.Keys, values), maxTasks)
	if err != nil {
		return nil, fmt.Errorf("generate task configurations: %w", err)
	}
	if len(tasks) > maxTasks {
		return nil, fmt.Errorf("the connector generated %d tasks, but tasks.max is %d", len(tasks), maxTasks)
	}
	stored := make([]map[string]string, len(tasks))
	for i := range tasks {
		stored[i] = w.Catalog.Unresolve(tasks[i], written, values, filled)
	}
	return stored, nil
}

// setTasks stores the task configurations of a connector if they have changed. For a source it then fences the producers
// of all previous tasks, which allows the new tasks to start.
func (w *Worker) setTasks(ctx context.Context, name string, config map[string]string, tasks []map[string]string) error {
	before, _ := w.state.connector(name)
	if err := w.writeTasks(ctx, name, config, tasks); err != nil || w.kindOf(config) != "source" {
		return err
	}
	if now, _ := w.state.connector(name); now.ZombiesFenced {
		return nil
	}
	if err := w.fence(ctx, name, config, max(before.FencingTaskCount, len(before.Tasks))); err != nil {
		return err
	}
	return w.write(ctx, func(*state.Configs) ([]state.Record, error) {
		return []state.Record{state.SetFencing(name, len(tasks))}, nil
	})
}

// transactionalID returns the transactional id of a task.
func (w *Worker) transactionalID(name string, n int) string {
	return fmt.Sprintf("%s-%s-%d", w.settings.Get("group.id"), name, n)
}

func (w *Worker) writeTasks(ctx context.Context, name string, config map[string]string, tasks []map[string]string) error {
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		now, ok := c.Connector(name)
		if !ok || configString(now.Config) != configString(config) { // it has changed; the connector's next run regenerates the tasks
			return nil, nil
		}
		same := now.TasksComplete && len(now.Tasks) == len(tasks)
		for i := 0; same && i < len(tasks); i++ {
			same = configString(now.Tasks[i]) == configString(tasks[i])
		}
		if same {
			return nil, nil
		}
		return state.SetTasks(name, tasks), nil
	})
}

// kindOf returns the connector type: "source", "sink" or "unknown".
func (w *Worker) kindOf(config map[string]string) string {
	return catalog.Kind(w.Catalog.Connector(config["connector.class"]))
}
