package worker

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/internal/rest"
)

// Status is what a connector and its tasks do.
type Status struct {
	Name      string
	Kind      string
	Connector state.Status
	Tasks     []state.Status // by number
}

// Status returns what a connector does. Pieces that nobody has begun with are unassigned.
func (w *Worker) Status(name string) (Status, error) {
	c, there := w.known.connector(name)
	if !there {
		return Status{}, missing(name)
	}
	s := Status{Name: name, Kind: w.kindOf(c.Config), Connector: state.Status{State: state.Unassigned}}
	w.known.with(func(_ *state.Configs, _ *state.Offsets, statuses *state.Statuses) {
		if own, ok := statuses.Connector(name); ok {
			s.Connector = own
		}
		if c.Target == state.Stopped {
			return
		}
		for n := range c.Tasks {
			task, ok := statuses.Task(name, n)
			if !ok {
				task = state.Status{State: state.Unassigned}
			}
			if task.Worker == w.Name && task.State == state.Running { // newer than what it told the others
				task.Progress, task.Backlog = w.tallies.of(piece{name, n}).progress.Load(), w.tallies.of(piece{name, n}).backlog.Load()
			}
			s.Tasks = append(s.Tasks, task)
		}
	})
	return s, nil
}

// Topics returns the topics that a connector has used.
func (w *Worker) Topics(name string) (topics []string, err error) {
	if !w.settings.flag("topic.tracking.enable") {
		return nil, rest.Errorf(http.StatusForbidden, "Topic tracking is disabled.")
	}
	w.known.with(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { topics = s.Topics(name) })
	return topics, nil
}

// ForgetTopics forgets them, and returns when Topics tells so.
func (w *Worker) ForgetTopics(ctx context.Context, name string) error {
	switch {
	case !w.settings.flag("topic.tracking.enable"):
		return rest.Errorf(http.StatusForbidden, "Topic tracking is disabled.")
	case !w.settings.flag("topic.tracking.allow.reset"):
		return rest.Errorf(http.StatusForbidden, "Topic tracking reset is disabled.")
	}
	var records []state.Record
	w.known.with(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { records = s.ForgetTopics(name) })
	if err := w.cl.ProduceSync(ctx, toKafka(w.settings.Get("status.storage.topic"), records)...).FirstErr(); err != nil {
		return fmt.Errorf("forget the topics of %s: %w", name, err)
	}
	return w.known.statusTable.Refresh(ctx)
}

// healthTime is how long the worker may take to show that it works.
const healthTime = 10 * time.Second

// Health returns "" for a worker that is ready, and else what it waits for; starting tells
// whether that is how it begins.
func (w *Worker) Health() (waits string, starting bool) {
	select {
	case <-w.ready:
		return "", false
	default:
		return w.stage.get(), true
	}
}

// startTime is how long a request waits for a worker that starts, as long as Kafka Connect's.
const startTime = 90 * time.Second

// Await waits until the worker is ready.
func (w *Worker) Await(ctx context.Context) error {
	late := time.NewTimer(startTime)
	defer late.Stop()
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-late.C:
		return rest.Errorf(http.StatusInternalServerError, "Request timed out. The worker is still starting up: %s", w.stage.get())
	}
}

// ClusterID returns the id of the Kafka cluster.
func (w *Worker) ClusterID() string {
	select {
	case <-w.ready:
	default:
		return ""
	}
	ctx, cancel := context.WithTimeout(w.cl.Context(), healthTime)
	defer cancel()
	meta, err := w.adm.BrokerMetadata(ctx)
	if err != nil {
		return ""
	}
	return meta.Cluster
}

// Workers returns the names of all workers, sorted.
func (w *Worker) Workers() []string { return slices.Sorted(slices.Values(w.crew.Load().Workers)) }
