// Package telemetry serves metrics through the Prometheus client, and is the only package that imports it. Events on
// the hot path only increment counters; a background goroutine derives the moving rates and percentiles that Kafka's
// meters provide. Components other than the broker declare their metrics in package metric and use a [Collector].
package telemetry

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/rcrowley/go-metrics"

	"github.com/weirstream/weir/internal/telemetry/metric"
)

// tickInterval is the tick interval that go-metrics' moving averages assume.
const tickInterval = 5 * time.Second

// Registry holds the metrics of one node. It is safe for concurrent use; Run
// must be running for rates and percentiles to be updated.
//
// A broker has over a thousand series. Registering each with the Prometheus client starts a goroutine and builds a
// descriptor, which took a large part of a broker's start. So one collector serves them all, and the first scrape builds them.
type Registry struct {
	prom            *prometheus.Registry
	registerRuntime sync.Once

	mu         sync.Mutex                            // guards the fields below
	series     map[string]func() []prometheus.Metric // by name and labels
	described  []metric.Description
	meters     []*Meter
	histograms []*Histogram
}

// New returns a registry that holds only the Go runtime and process metrics.
func New() *Registry {
	r := &Registry{prom: prometheus.NewRegistry(), series: map[string]func() []prometheus.Metric{}}
	r.prom.MustRegister(seriesCollector{r})
	return r
}

// Handler serves the metrics in the Prometheus text format.
func (r *Registry) Handler() http.Handler {
	handler := promhttp.HandlerFor(r.prom, promhttp.HandlerOpts{})
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.registerRuntime.Do(func() {
			r.prom.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		})
		handler.ServeHTTP(w, req)
	})
}

// register adds the series of one gauge, meter or histogram, and returns their key. The next scrape calls build.
func (r *Registry) register(name string, labels Labels, build func() []prometheus.Metric) (key string) {
	key = fmt.Sprintf("%s %q", name, labels) // fmt sorts the labels
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.series[key] != nil {
		panic("telemetry: the metric " + key + " is registered twice")
	}
	r.series[key] = sync.OnceValue(build)
	return key
}

// seriesCollector serves the gauges, meters and histograms of a registry.
type seriesCollector struct{ r *Registry }

// Describe implements prometheus.Collector. It sends nothing, which makes the collector unchecked.
func (seriesCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It sends without the lock, because a gauge's function may wait for a goroutine
// that is registering a meter.
func (c seriesCollector) Collect(out chan<- prometheus.Metric) {
	c.r.mu.Lock()
	all := slices.Collect(maps.Values(c.r.series))
	c.r.mu.Unlock()
	for _, series := range all {
		for _, m := range series() {
			out <- m
		}
	}
}

func newGauge(name, help string, labels Labels, f func() float64) prometheus.Metric {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, f)
}

// Described lists every metric registered so far, in registration order.
func (r *Registry) Described() []metric.Description {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]metric.Description(nil), r.described...)
}

// Run updates rates and percentiles until ctx is done.
func (r *Registry) Run(ctx context.Context) error {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			r.tick()
		}
	}
}

// tick adds the counts since the last tick to the moving rates and percentiles.
func (r *Registry) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.meters {
		m.tick()
	}
	for _, h := range r.histograms {
		h.tick()
	}
}

// Labels are the constant labels of one series. Their values must have low cardinality.
type Labels = prometheus.Labels

func (r *Registry) describe(d metric.Description, labels Labels) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, known := range r.described {
		if known.Name == d.Name {
			return
		}
	}
	d.Labels = slices.Collect(maps.Keys(labels))
	r.described = append(r.described, d)
}

// Gauge registers a gauge whose value f returns on each scrape; f must not block.
// Registering the same name and labels twice is a bug and panics.
func (r *Registry) Gauge(name, help string, labels Labels, f func() float64) {
	labels = validLabels(labels)
	r.describe(metric.Description{Name: name, Kind: metric.Gauge, Help: help}, labels)
	r.register(name, labels, func() []prometheus.Metric { return []prometheus.Metric{newGauge(name, help, labels, f)} })
}

// Collect registers a collector, whose series may change between scrapes.
func (r *Registry) Collect(c Collector) { r.prom.MustRegister(c) }

// Meter counts events, and also reports their moving rates over 1, 5 and 15 minutes.
type Meter struct {
	counter prometheus.Counter
	count   *deltaCounter
	rates   [3]metrics.EWMA
	key     string // in Registry.series
}

// Meter registers the counter name_total and the moving rates name_rate{window}. Mark is
// wait-free and costs one atomic addition.
func (r *Registry) Meter(name, help string, labels Labels) *Meter {
	labels = validLabels(labels)
	r.describe(metric.Description{Name: name + "_total", Kind: metric.Counter, Help: help}, labels)
	m := &Meter{count: &deltaCounter{}, rates: [3]metrics.EWMA{metrics.NewEWMA1(), metrics.NewEWMA5(), metrics.NewEWMA15()}}
	m.counter = prometheus.NewCounter(prometheus.CounterOpts{Name: name + "_total", Help: help, ConstLabels: labels})
	rate := metric.Description{Name: name + "_rate", Kind: metric.Gauge, Help: help + " Moving rate per second."}
	r.describe(rate, withLabel(labels, "window", ""))
	m.key = r.register(name+"_total", labels, func() []prometheus.Metric {
		series := []prometheus.Metric{m.counter}
		for i, window := range []string{"1m", "5m", "15m"} {
			series = append(series, newGauge(rate.Name, rate.Help, withLabel(labels, "window", window), m.rates[i].Rate))
		}
		return series
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.meters = append(r.meters, m)
	return m
}

// Drop unregisters a meter, for example when its topic is deleted.
func (r *Registry) Drop(m *Meter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.series, m.key)
	r.meters = slices.DeleteFunc(r.meters, func(other *Meter) bool { return other == m })
}

// Mark counts n events.
func (m *Meter) Mark(n int64) {
	if n > 0 {
		m.counter.Add(float64(n))
		m.count.add(n)
	}
}

func (m *Meter) tick() {
	n := m.count.reset()
	for _, rate := range m.rates {
		rate.Update(n)
		rate.Tick()
	}
}

func withLabel(labels Labels, name, value string) Labels {
	out := Labels{name: value}
	maps.Copy(out, labels)
	return out
}
