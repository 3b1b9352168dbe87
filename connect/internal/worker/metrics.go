package worker

import (
	"cmp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// taskStats holds the counters and status details of a task that runs, or has run, on this worker.
type taskStats struct {
	task.Counts
	reporting sync.Mutex                     // serializes the task's status updates
	progress  atomic.Pointer[state.Progress] // nil unless a long-running operation is in progress
	backlog   atomic.Pointer[state.Backlog]  // nil for none
	swept     atomic.Pointer[int64]          // see state.Status
	failure   atomic.Pointer[failure]
	note      atomic.Pointer[string]        // the trace of a running connector: why it has no tasks
	stalls    atomic.Pointer[[]stall.Cause] // why a running task moves no records
	delivered atomic.Pointer[string]        // see state.Status.Delivered; nil keeps the stored mark
}

// statsRegistry holds the stats of all work items.
type statsRegistry struct {
	mu     sync.Mutex
	byItem map[workItem]*taskStats
}

func (t *statsRegistry) get(p workItem) *taskStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byItem == nil {
		t.byItem = map[workItem]*taskStats{}
	}
	if t.byItem[p] == nil {
		t.byItem[p] = &taskStats{}
	}
	return t.byItem[p]
}

// addSamples appends the metrics of one source or sink task.
func (t *taskStats) addSamples(out *metric.Samples, kind string, labels ...string) {
	add := func(name string, value int64) { out.Add(name, float64(value), labels...) }
	switch kind {
	case "source":
		add("kafka_connect_source_task_source_record_poll_total", t.Read.Load())
		add("kafka_connect_source_task_source_record_write_total", t.Written.Load())
		add("kafka_connect_task_backlog_bytes", cmp.Or(t.backlog.Load(), &state.Backlog{}).Bytes)
	case "sink":
		add("kafka_connect_sink_task_sink_record_read_total", t.Read.Load())
		add("kafka_connect_sink_task_sink_record_send_total", t.Written.Load())
	}
	add("kafka_connect_task_error_total_record_failures", t.Failed.Load())
	add("kafka_connect_task_error_total_records_skipped", t.Skipped.Load())
	add("kafka_connect_task_error_deadletterqueue_produce_requests", t.DeadLetters.Load())
	add("kafka_connect_task_error_total_retries", t.Retries.Load())
	add("kafka_connect_task_error_last_error_timestamp", t.LastErrorTime.Load())
	progress := cmp.Or(t.progress.Load(), &state.Progress{})
	add("kafka_connect_task_progress_done", progress.Done)
	add("kafka_connect_task_progress_expected", progress.Total)
}

// addConditions appends the number of a connector's conditions for each code.
func addConditions(out *metric.Samples, name string, all []condition.Condition) {
	counts := map[[2]string]int{}
	for _, c := range all {
		counts[[2]string{c.Code, c.Severity}]++
	}
	for labels, n := range counts {
		out.Add("kafka_connect_connector_conditions", float64(n), name, labels[0], labels[1])
	}
}

// countSlots returns 1 if a connector has a slot, and otherwise 0. It asks the configuration, because a paused or stopped
// connector has no task that could report it.
func (w *Worker) countSlots(name string) float64 {
	c, _ := w.state.connector(name)
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil || connector.HasSlot == nil || !connector.HasSlot(plugin.NewConfig(connector.Keys, c.Config)) {
		return 0
	}
	return 1
}

// Samples returns the current values of the metrics that metric.Connect declares, or none until the worker is ready.
func (w *Worker) Samples() (out metric.Samples) {
	select {
	case <-w.ready:
	default:
		return nil
	}
	connectors, tasks := 0, 0
	for _, name := range w.Names() {
		status, err := w.Status(name)
		if err != nil {
			continue // deleted meanwhile
		}
		if status.Connector.Worker == w.Name {
			connectors++
			out.Add("kafka_connect_connector_status", 1, name, string(status.Connector.State))
			out.Add("kafka_connect_connector_has_slot", w.countSlots(name), name)
			addConditions(&out, name, status.Conditions)
		}
		for n, s := range status.Tasks {
			if s.Worker != w.Name {
				continue
			}
			tasks++
			out.Add("kafka_connect_connector_task_status", 1, name, strconv.Itoa(n), string(s.State))
			w.stats.get(workItem{name, n}).addSamples(&out, status.Kind, name, strconv.Itoa(n))
		}
	}
	out.Add("kafka_connect_worker_connector_count", float64(connectors))
	out.Add("kafka_connect_worker_task_count", float64(tasks))
	return out
}
