package worker

import (
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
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

// metric is one metric under Kafka Connect's name, as its JMX beans are exported.
type metric struct {
	name, help string
	kind       string // of the task that has it, "" for all
	read       func(*tally) int64
}

func metrics() []metric {
	return []metric{
		{"source_task_source_record_poll_total", "Records that a source task has read.", "source", func(t *tally) int64 { return t.Read.Load() }},
		{"source_task_source_record_write_total", "Records that a source task has committed to Kafka.", "source", func(t *tally) int64 { return t.Written.Load() }},
		{"sink_task_sink_record_read_total", "Records that a sink task has read from Kafka.", "sink", func(t *tally) int64 { return t.Read.Load() }},
		{"sink_task_sink_record_send_total", "Records that a sink task has written.", "sink", func(t *tally) int64 { return t.Written.Load() }},
		{"task_error_total_record_failures", "Records that failed.", "", func(t *tally) int64 { return t.Failed.Load() }},
		{"task_error_total_records_skipped", "Failed records that the task went on without.", "", func(t *tally) int64 { return t.Skipped.Load() }},
		{"task_error_deadletterqueue_produce_requests", "Dead letters.", "", func(t *tally) int64 { return t.Letters.Load() }},
		{"task_error_total_retries", "Runs of a task that ended with an error.", "", func(t *tally) int64 { return t.Retries.Load() }},
		{"task_error_last_error_timestamp", "When a record failed last, in milliseconds since 1970.", "", func(t *tally) int64 { return t.Error.Load() }},
		{"task_progress_done", "How much of a long piece of work is done, such as rows of a first load; 0 if none is under way.", "", func(t *tally) int64 { return t.stands().Done }},
		{"task_progress_expected", "How much that work is, 0 if it is not known.", "", func(t *tally) int64 { return t.stands().Total }},
		{"task_backlog_bytes", "What the system keeps for a task, such as the log behind a replication slot.", "source", func(t *tally) int64 {
			if b := t.backlog.Load(); b != nil {
				return b.Bytes
			}
			return 0
		}},
	}
}

// stands returns how far the task is with a long piece of work, zero for none.
func (t *tally) stands() state.Progress {
	if p := t.progress.Load(); p != nil {
		return *p
	}
	return state.Progress{}
}

const metricPrefix = "kafka_connect_"

// Describe implements prometheus.Collector. Which metrics there are depends on the
// connectors.
func (w *Worker) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (w *Worker) Collect(out chan<- prometheus.Metric) {
	select {
	case <-w.ready:
	default:
		return
	}
	send := func(name, help string, value float64, labels, values []string) {
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc(metricPrefix+name, help, labels, nil), prometheus.UntypedValue, value, values...)
	}
	connectors, tasks := 0, 0
	for _, name := range w.Names() {
		status, err := w.Status(name)
		if err != nil {
			continue // deleted meanwhile
		}
		if status.Connector.Worker == w.Name {
			connectors++
			send("connector_status", "1 for the state that a connector is in.", 1, []string{"connector", "status"}, []string{name, string(status.Connector.State)})
		}
		for n, s := range status.Tasks {
			if s.Worker != w.Name {
				continue
			}
			tasks++
			labels, values := []string{"connector", "task"}, []string{name, strconv.Itoa(n)}
			send("connector_task_status", "1 for the state that a task is in.", 1, append(labels, "status"), append(values, string(s.State)))
			counts := w.tallies.of(piece{name, n})
			for _, m := range metrics() {
				if m.kind == "" || m.kind == status.Kind {
					send(m.name, m.help, float64(m.read(counts)), labels, values)
				}
			}
		}
	}
	send("worker_connector_count", "Connectors that run on this worker.", float64(connectors), nil, nil)
	send("worker_task_count", "Tasks that run on this worker.", float64(tasks), nil, nil)
}
