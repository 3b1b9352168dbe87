package worker

import (
	"cmp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// tally is what this worker knows of a task that it runs, or has run.
type tally struct {
	task.Counts
	reporting sync.Mutex                     // keeps the statuses of the task in order
	progress  atomic.Pointer[state.Progress] // nil unless a long piece of work is under way
	backlog   atomic.Pointer[state.Backlog]  // nil for none
	failure   atomic.Pointer[string]         // the trace, from a failure until the task is past it
	note      atomic.Pointer[string]         // why a connector has no tasks
}

// tallies has those of all tasks.
type tallies struct {
	mu   sync.Mutex
	each map[piece]*tally
}

func (t *tallies) of(p piece) *tally {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.each == nil {
		t.each = map[piece]*tally{}
	}
	if t.each[p] == nil {
		t.each[p] = &tally{}
	}
	return t.each[p]
}

// addSamples appends the metrics of one source or sink task.
func (t *tally) addSamples(out *metric.Samples, kind string, labels ...string) {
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
	add("kafka_connect_task_error_deadletterqueue_produce_requests", t.Letters.Load())
	add("kafka_connect_task_error_total_retries", t.Retries.Load())
	add("kafka_connect_task_error_last_error_timestamp", t.Error.Load())
	progress := cmp.Or(t.progress.Load(), &state.Progress{})
	add("kafka_connect_task_progress_done", progress.Done)
	add("kafka_connect_task_progress_expected", progress.Total)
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
		}
		for n, s := range status.Tasks {
			if s.Worker != w.Name {
				continue
			}
			tasks++
			out.Add("kafka_connect_connector_task_status", 1, name, strconv.Itoa(n), string(s.State))
			w.tallies.of(piece{name, n}).addSamples(&out, status.Kind, name, strconv.Itoa(n))
		}
	}
	out.Add("kafka_connect_worker_connector_count", float64(connectors))
	out.Add("kafka_connect_worker_task_count", float64(tasks))
	return out
}
