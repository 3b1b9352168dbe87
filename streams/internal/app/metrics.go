package app

import (
	"context"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/telemetry/metric"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/report"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Handler implements streams.App.Handler.
func (a *App) Handler() http.Handler { return metric.Handler(metric.Streams(), a.samples) }

const (
	scrapeWait = 250 * time.Millisecond
	lagTimeout = 10 * time.Second
)

// metrics holds an app's counters and its last known task status and lag.
type metrics struct {
	mu       sync.Mutex
	counters map[task.Series]*counter

	tasks latest[[]runtime.TaskStatus]
	lag   latest[map[TopicPartition]int64]
}

// counter is padded to a cache line to avoid false sharing between workers.
type counter struct {
	atomic.Int64
	_ [56]byte
}

// counter implements task.Counters.
func (m *metrics) counter(s task.Series) task.Counter {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counters == nil {
		m.counters = map[task.Series]*counter{}
	}
	if m.counters[s] == nil && s.Measure == task.Drops && len(m.counters) >= task.MaxSeries {
		s.Reason = "other"
	}
	if m.counters[s] == nil {
		m.counters[s] = new(counter)
	}
	return m.counters[s]
}

// dropGlobal counts a record that a global table dropped. The metric is labeled with the table's store name.
func (a *App) dropGlobal(m *runtime.Message, reason, advice string) {
	subs := a.topology.Graph().Subtopologies
	for i := range subs {
		table := subs[i].Global
		if table != nil && table.Topic == m.Topic &&
			a.metrics.counter(task.Series{Measure: task.Drops, Owner: table.Store, Reason: reason}).Add(1) == 1 {
			task.WarnOfDrop(a.log, task.Example(&subs[i], table.Store, reason, advice, m))
		}
	}
}

// latest caches a value that may be slow to read.
type latest[T any] struct {
	mu      sync.Mutex
	value   T
	reading chan struct{} // closed when the read ends; nil if none is under way
}

func (l *latest[T]) set(v T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.value = v
}

func (l *latest[T]) get() T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.value
}

// refresh starts read, which sets the value, unless an earlier one is still under way. The channel is closed when it ends.
func (l *latest[T]) refresh(read func()) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reading == nil {
		l.reading = make(chan struct{})
		go func() {
			read()
			l.mu.Lock()
			defer l.mu.Unlock()
			close(l.reading)
			l.reading = nil
		}()
	}
	return l.reading
}

// refreshMetrics reads task status and lag, waiting up to scrapeWait. A later result is kept for the next scrape.
func (a *App) refreshMetrics(ctx context.Context) {
	tasks := a.metrics.tasks.refresh(func() { a.status() })
	lag := a.metrics.lag.refresh(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lagTimeout)
		defer cancel()
		if lag, err := a.Lag(ctx); err == nil { // an error means that the brokers are unreachable, which the workers report
			a.metrics.lag.set(lag)
		}
	})
	wait, cancel := context.WithTimeout(ctx, scrapeWait)
	defer cancel()
	for _, done := range []<-chan struct{}{tasks, lag} {
		select {
		case <-done:
		case <-wait.Done():
		}
	}
}

// scrape collects the samples of an app.
type scrape struct {
	application string
	samples     metric.Samples
}

func (s *scrape) add(name string, value int64, labels ...string) {
	s.samples.Add(name, float64(value), append([]string{s.application}, labels...)...)
}

func (a *App) samples(ctx context.Context) metric.Samples {
	a.refreshMetrics(ctx)
	s := &scrape{application: a.config.ApplicationID}
	now := a.State()
	for state := Waiting; state <= Failed; state++ {
		value := int64(0)
		if state == now {
			value = 1
		}
		s.add("streams_state", value, state.String())
	}
	s.addTasks(a.metrics.tasks.get(), a.metrics.lag.get())
	for id, age := range a.ages() {
		s.samples.Add("streams_record_age_seconds", age.Seconds(), s.application, id.String())
	}
	s.addCounters(&a.metrics)
	s.addOperators(a.topology.Graph())
	for _, topic := range a.missingSources.get() {
		s.add("streams_missing_source", 1, topic)
	}
	for _, w := range a.Warnings() {
		s.add("streams_warning", 1, w.Code, w.Topic)
	}
	return s.samples
}

// ages returns how far each active task is behind in time.
func (a *App) ages() map[runtime.TaskID]time.Duration {
	a.mu.Lock()
	workers := a.workers
	a.mu.Unlock()
	all, now := map[runtime.TaskID]time.Duration{}, time.Now()
	for _, w := range workers {
		maps.Copy(all, w.RecordAges(now))
	}
	return all
}

// addOperators adds one sample for each value that the label operator can have, so that a join with it loses no series.
func (s *scrape) addOperators(g *graph.Topology) {
	seen := map[string]bool{}
	add := func(operator, call, pos string) {
		if !seen[operator] {
			seen[operator] = true
			s.add("streams_operator_info", 1, operator, call, pos)
		}
	}
	for i := range g.Subtopologies {
		sub := &g.Subtopologies[i]
		if sub.Global != nil {
			call, pos := sub.Call(sub.Global.Store)
			add(sub.Global.Store, call, pos)
			continue
		}
		for j := range sub.Nodes {
			add(sub.Nodes[j].Name, sub.Nodes[j].Call, sub.Nodes[j].Pos)
		}
	}
}

func (s *scrape) addTasks(tasks []runtime.TaskStatus, lag map[TopicPartition]int64) {
	counts := map[[2]string]int64{{"active", "running"}: 0}
	seen := map[runtime.TaskID]bool{} // workers are queried one by one, so a migrating task may appear twice
	for i := range tasks {
		t := &tasks[i]
		if seen[t.ID] {
			continue
		}
		seen[t.ID] = true
		s.add("streams_restored_records_total", t.Restored, t.ID.String())
		s.add("streams_restore_remaining", t.Unrestored, t.ID.String())
		if t.Standby {
			counts[[2]string{"standby", t.State}]++
			continue
		}
		counts[[2]string{"active", t.State}]++
		s.addWatermark(t.ID, t.Watermark)
		for _, tp := range t.Partitions {
			if n, ok := lag[tp]; ok {
				s.add("streams_lag", n, tp.Topic, strconv.Itoa(int(tp.Partition)))
			}
		}
	}
	for labels, n := range counts {
		s.add("streams_tasks", n, labels[0], labels[1])
	}
}

func (s *scrape) addWatermark(id runtime.TaskID, w *task.Watermark) {
	if w == nil {
		return
	}
	if w.Time >= 0 {
		s.samples.Add("streams_watermark_timestamp_seconds", float64(w.Time)/1000, s.application, id.String())
	}
	if h := report.Holder(id, w.Holder); h != nil {
		s.add("streams_watermark_holder", 1, id.String(), h.Task, h.Topic, h.Reason)
	}
}

func (s *scrape) addCounters(m *metrics) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for series, c := range m.counters {
		switch series.Measure {
		case task.Processed:
			s.add("streams_processed_records_total", c.Load(), series.Owner)
		case task.Commits:
			s.add("streams_commits_total", c.Load(), series.Owner)
		case task.Errors:
			s.add("streams_errors_total", c.Load(), series.Owner, series.Reason)
		case task.Drops:
			s.add("streams_dropped_records_total", c.Load(), series.Owner, series.Reason)
		case task.Misses:
			s.add("streams_join_misses_total", c.Load(), series.Owner, series.Reason)
		}
	}
}
