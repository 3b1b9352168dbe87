package telemetry

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/weirstream/weir/internal/telemetry/metric"
)

// Collector adapts declared metrics, whose series change between scrapes, to the Prometheus client. Samples of
// undeclared metrics are omitted, so a service cannot serve a metric that the reference page lacks.
type Collector struct {
	Metrics []metric.Description
	Samples func() metric.Samples // called on each scrape
}

// PrometheusCollector is the interface that a [Collector] implements.
type PrometheusCollector = prometheus.Collector

// Handler serves the collector's metrics, without those of the Go runtime and the process.
func (c Collector) Handler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// Describe implements prometheus.Collector. It sends nothing, which makes the collector unchecked.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	types := map[string]prometheus.ValueType{
		metric.Counter: prometheus.CounterValue, metric.Gauge: prometheus.GaugeValue, metric.Untyped: prometheus.UntypedValue,
	}
	samples := validSamples(c.Samples())
	for _, m := range c.Metrics {
		desc := prometheus.NewDesc(m.Name, m.Help, m.Labels, nil)
		for _, s := range samples {
			if s.Name == m.Name && m.Kind == metric.Histogram {
				out <- prometheus.MustNewConstHistogram(desc, s.Count, s.Value, s.Buckets, s.Labels...)
			} else if s.Name == m.Name {
				out <- prometheus.MustNewConstMetric(desc, types[m.Kind], s.Value, s.Labels...)
			}
		}
	}
}
