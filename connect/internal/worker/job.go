package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
)

// job is a piece of work that runs.
type job struct {
	wanted
	stop context.CancelFunc
	done chan struct{}
}

// start runs a piece. The one that ran before has a while to stop: after that its
// transactions are fenced, so it does no harm any more.
func (w *Worker) start(ctx context.Context, want wanted, before *job) *job {
	ctx, stop := context.WithCancel(ctx)
	j := &job{wanted: want, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(j.done)
		if before != nil {
			patience := time.NewTimer(w.settings.duration("task.shutdown.graceful.timeout.ms"))
			defer patience.Stop()
			select {
			case <-before.done:
			case <-patience.C:
				w.log.Warn("a task does not stop; the next one fences it", slog.String("piece", j.String()))
			}
		}
		if ctx.Err() != nil {
			return
		}
		w.supervise(ctx, want)
	}()
	return j
}

// supervise runs a piece until ctx ends, and keeps its status up to date.
func (w *Worker) supervise(ctx context.Context, want wanted) {
	run, tally := w.runTask, w.tallies.of(want.piece)
	tally.failure.Store(nil)
	idle := map[state.Target]state.Phase{state.Paused: state.Pausing, state.Stopped: state.Halted}[want.target]
	if idle != "" {
		w.report(want.piece, state.Status{State: idle})
	}
	switch {
	case want.task < 0:
		run = w.runConnector
		w.logWarnings(want)
	case idle != "":
		return
	}
	once := func(ctx context.Context, started func()) error {
		c, _ := w.known.connector(want.connector)
		redactor := w.redactor(c.Config) // before the run: a secret may be rotated during it
		return redactor.Error(run(ctx, want, started))
	}
	task.Supervise(ctx, &tally.Counts, once, func(s task.State) {
		switch {
		case ctx.Err() != nil, errors.Is(s.Err, errReplaced): // no failure
			return
		case s.Err == nil && idle != "":
			w.report(want.piece, state.Status{State: idle})
			return
		case s.Err == nil:
			tally.failure.Store(nil)
		case s.Next.IsZero():
			tally.failure.Store(new(fmt.Sprintf("%v\n\nIt is being tried again.", s.Err)))
		default:
			tally.Retries.Add(1)
			tally.progress.Store(nil)
			w.log.Error("failed", slog.String("piece", want.String()), slog.Any("error", s.Err), slog.Time("next_try", s.Next))
			tally.failure.Store(new(fmt.Sprintf("%v\n\nNext try at %s.", s.Err, s.Next.UTC().Format(time.RFC3339))))
		}
		w.reportActive(want.piece)
	})
}

// logWarnings logs what a connector that starts has in its configuration without effect.
func (w *Worker) logWarnings(want wanted) {
	if want.target != state.Started {
		return
	}
	c, _ := w.known.connector(want.connector)
	report, redactor := w.inspect(c.Config), w.redactor(c.Config)
	for _, item := range report.Items {
		if !item.Refused { // a newer worker may check more than the one that stored the connector
			report.Warnings = append(report.Warnings, item.Errors...)
		}
	}
	for _, text := range report.Warnings {
		w.log.Warn("connector configuration", slog.String("connector", want.connector), slog.String("warning", redactor.Text(text)))
	}
}

// reportActive writes the status of a piece that is meant to run: RUNNING, or FAILED until it is past its last failure.
func (w *Worker) reportActive(p piece) {
	tally := w.tallies.of(p)
	tally.reporting.Lock()
	defer tally.reporting.Unlock()
	s := state.Status{State: state.Running, Progress: tally.progress.Load(), Backlog: tally.backlog.Load()}
	if trace := tally.failure.Load(); trace != nil {
		s.State, s.Trace = state.Failed, *trace
	} else if note := tally.note.Load(); note != nil {
		s.Trace = *note
	}
	w.report(p, s)
}

// report writes the status of a piece. The topic tells it to all workers.
func (w *Worker) report(p piece, s state.Status) {
	s.Worker, s.Generation = w.Name, int(w.crew.Load().Generation)
	c, _ := w.known.connector(p.connector)
	if connector := w.Catalog.Connector(c.Config["connector.class"]); connector != nil {
		s.Version = connector.Version
	}
	r := state.SetConnectorStatus(p.connector, s)
	if p.task >= 0 {
		r = state.SetTaskStatus(p.connector, p.task, s)
	}
	w.tell([]state.Record{r})
}

// tell sends statuses. They are retried by the client; one that is lost is followed by the
// next change.
func (w *Worker) tell(records []state.Record) {
	for _, r := range toKafka(w.settings.Get("status.storage.topic"), records) {
		w.send(r)
	}
}

// runConnector divides the work of a connector into tasks, and does it anew when the
// connector sees a reason.
func (w *Worker) runConnector(ctx context.Context, want wanted, started func()) error {
	c, ok := w.known.connector(want.connector)
	if !ok {
		<-ctx.Done()
		return nil
	}
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil {
		return fmt.Errorf("this worker has no connector %s", c.Config["connector.class"])
	}
	for again := false; ; again = true {
		values, filled, err := w.providers.Lookup(c.Config)
		if err != nil {
			return err
		}
		var tasks []map[string]string
		if want.target != state.Stopped {
			if tasks, err = w.divide(ctx, connector, c.Config, values, filled); err != nil {
				return err
			}
		}
		if err := w.setTasks(ctx, want.connector, c.Config, tasks); err != nil {
			return err
		}
		read, note := plugin.NewConfig(connector.Keys, values), ""
		if len(tasks) == 0 && want.target == state.Started {
			note = w.redactor(c.Config).Text(whyNoTasks(ctx, connector, read))
			w.log.Warn("the connector has no tasks", slog.String("connector", want.connector), slog.String("reason", note))
		}
		w.tallies.of(want.piece).note.Store(&note)
		if started(); again {
			w.reportActive(want.piece)
		}
		if connector.Watch == nil || want.target != state.Started {
			<-ctx.Done()
			return nil
		}
		if err := connector.Watch(ctx, read); err != nil {
			return err
		}
	}
}

// whyNoTasks returns what the status of a connector without tasks says: the problems that its own check finds.
func whyNoTasks(ctx context.Context, connector *plugin.Connector, read plugin.Config) string {
	var reasons []string
	if connector.Check != nil {
		ctx, cancel := context.WithTimeout(ctx, checkTime)
		defer cancel()
		for _, p := range connector.Check(ctx, read) {
			reasons = append(reasons, strings.TrimPrefix(p.Key+": "+p.Text, ": "))
		}
	}
	if len(reasons) == 0 {
		return "No tasks: the connector has found nothing to work on."
	}
	return "No tasks: " + strings.Join(reasons, "; ")
}

// divide asks a connector for the configurations of its tasks. They are stored and shown, so references to config providers stay
// references. values and filled are what the providers made of written.
func (w *Worker) divide(
	ctx context.Context, connector *plugin.Connector, written, values, filled map[string]string,
) ([]map[string]string, error) {
	if err := w.inspect(values).Refusal(); err != nil {
		return nil, err
	}
	if connector.Tasks == nil {
		return []map[string]string{written}, nil
	}
	most := max(int(parseNumber(values["tasks.max"])), 1)
	tasks, err := connector.Tasks(ctx, plugin.NewConfig(connector.Keys, values), most)
	if err != nil {
		return nil, fmt.Errorf("divide the work: %w", err)
	}
	if len(tasks) > most {
		return nil, fmt.Errorf("the connector made %d tasks where tasks.max is %d", len(tasks), most)
	}
	stored := make([]map[string]string, len(tasks))
	for i := range tasks {
		stored[i] = w.Catalog.Unresolve(tasks[i], written, values, filled)
	}
	return stored, nil
}

// setTasks writes the tasks of a connector if they are not what is written already. Before
// those of a source run, it fences the producers of all that ran before.
func (w *Worker) setTasks(ctx context.Context, name string, of map[string]string, tasks []map[string]string) error {
	before, _ := w.known.connector(name)
	if err := w.writeTasks(ctx, name, of, tasks); err != nil || w.kindOf(of) != "source" {
		return err
	}
	if now, _ := w.known.connector(name); now.Clear {
		return nil
	}
	if err := w.fence(ctx, name, of, max(before.Fenced, len(before.Tasks))); err != nil {
		return err
	}
	return w.write(ctx, func(*state.Configs) ([]state.Record, error) {
		return []state.Record{state.SetFencing(name, len(tasks))}, nil
	})
}

// producer is the transactional id of a source's task.
func (w *Worker) producer(name string, n int) string {
	return fmt.Sprintf("%s-%s-%d", w.settings.Get("group.id"), name, n)
}

func (w *Worker) writeTasks(ctx context.Context, name string, of map[string]string, tasks []map[string]string) error {
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		now, ok := c.Connector(name)
		if !ok || text(now.Config) != text(of) { // somebody has changed it: its next run divides anew
			return nil, nil
		}
		same := now.Whole && len(now.Tasks) == len(tasks)
		for i := 0; same && i < len(tasks); i++ {
			same = text(now.Tasks[i]) == text(tasks[i])
		}
		if same {
			return nil, nil
		}
		return state.SetTasks(name, tasks), nil
	})
}

// kindOf returns whether a connector is a source or a sink.
func (w *Worker) kindOf(config map[string]string) string {
	return catalog.Kind(w.Catalog.Connector(config["connector.class"]))
}
