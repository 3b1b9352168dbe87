package worker

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// Status is the status of a connector and its tasks.
type Status struct {
	Name      string
	Kind      string
	Connector state.Status
	Tasks     []state.Status // by task number

	Conditions []condition.Condition // sorted; also those of tasks that are stopped or gone
	Former     map[string]string     // the former values that it runs with; see plugin.Key
}

// Status returns the status of a connector. A connector or task that no worker has started is UNASSIGNED.
func (w *Worker) Status(name string) (Status, error) {
	c, exists := w.state.connector(name)
	if !exists {
		return Status{}, notFound(name)
	}
	s := Status{Name: name, Kind: w.kindOf(c.Config), Connector: state.Status{State: state.StateUnassigned}}
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, statuses *state.Statuses) {
		if own, ok := statuses.Connector(name); ok {
			s.Connector = own
		}
		if c.Target == state.Stopped {
			return
		}
		for n := range c.Tasks {
			task, ok := statuses.Task(name, n)
			if !ok {
				task = state.Status{State: state.StateUnassigned}
			}
			if task.Worker == w.Name && task.State == state.StateRunning { // the local values are newer than the published ones
				task.Progress, task.Backlog = w.stats.get(workItem{name, n}).progress.Load(), w.stats.get(workItem{name, n}).backlog.Load()
			}
			s.Tasks = append(s.Tasks, task)
		}
	})
	s.Conditions = w.withRepairs(w.storedConditions(name), c.Config)
	s.Former = w.formerValues(w.defaultsOf(name, c.Config), c.Config)
	return s, nil
}

// Topics returns the topics that a connector has used.
func (w *Worker) Topics(name string) (topics []string, err error) {
	if !w.settings.flag("topic.tracking.enable") {
		return nil, rest.Errorf(http.StatusForbidden, "Topic tracking is disabled.")
	}
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { topics = s.Topics(name) })
	return topics, nil
}

// ResetTopics clears the active topics of a connector. It returns once Topics reflects the reset.
func (w *Worker) ResetTopics(ctx context.Context, name string) error {
	switch {
	case !w.settings.flag("topic.tracking.enable"):
		return rest.Errorf(http.StatusForbidden, "Topic tracking is disabled.")
	case !w.settings.flag("topic.tracking.allow.reset"):
		return rest.Errorf(http.StatusForbidden, "Topic tracking reset is disabled.")
	}
	var records []state.Record
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { records = s.ResetTopics(name) })
	if err := w.writeStatus(ctx, records...); err != nil {
		return fmt.Errorf("reset the active topics of %s: %w", name, err)
	}
	return nil
}

// metadataTimeout limits the metadata request of ClusterID.
const metadataTimeout = 10 * time.Second

// Health returns "" if the worker is ready, and otherwise what it is waiting for. starting reports whether the worker is
// still starting up.
func (w *Worker) Health() (waitingFor string, starting bool) {
	select {
	case <-w.ready:
		return "", false
	default:
		return w.stage.get(), true
	}
}

// startupTimeout is how long a request waits for a starting worker. It matches Kafka Connect's request timeout.
const startupTimeout = 90 * time.Second

// Await waits until the worker is ready.
func (w *Worker) Await(ctx context.Context) error {
	timeout := time.NewTimer(startupTimeout)
	defer timeout.Stop()
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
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
	ctx, cancel := context.WithTimeout(w.cl.Context(), metadataTimeout)
	defer cancel()
	meta, err := w.adm.BrokerMetadata(ctx)
	if err != nil {
		return ""
	}
	return meta.Cluster
}

// Workers returns the names of all workers, sorted.
func (w *Worker) Workers() []string { return slices.Sorted(slices.Values(w.membership.Load().Workers)) }
