// Package metric is the dependency-free core of telemetry. It declares the metrics of every component except the broker,
// and docs/reference/metrics.md is rendered from these declarations. It also serves them for streams and consumer, which users
// link into their own programs: the Prometheus client would add megabytes to each.
package metric

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// The Prometheus metric types.
const (
	Counter   = "counter"
	Gauge     = "gauge"
	Histogram = "histogram"
	Untyped   = "untyped"
)

// Description declares a metric. Kind is its Prometheus type.
type Description struct {
	Name, Kind, Help string
	Labels           []string
}

// Sample is the value of one series.
type Sample struct {
	Name    string
	Labels  []string           // values, in declaration order
	Value   float64            // for a histogram, the sum of the observations
	Count   uint64             // histograms only: the number of observations
	Buckets map[float64]uint64 // histograms only: cumulative counts by upper bound
}

// Samples is the result of one scrape.
type Samples []Sample

// Add appends a sample. The label values are in declaration order.
func (s *Samples) Add(name string, value float64, labels ...string) {
	*s = append(*s, Sample{Name: name, Labels: labels, Value: value})
}

// Handler serves the counters and gauges that collect returns in the Prometheus text format, at any path. Samples of
// undeclared metrics are omitted.
func Handler(metrics []Description, collect func(ctx context.Context) Samples) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "use GET to read metrics", http.StatusMethodNotAllowed)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(render(metrics, collect(r.Context()))) // fails only if the client has disconnected
	})
}

func render(metrics []Description, samples Samples) (text []byte) {
	slices.SortFunc(samples, func(a, b Sample) int { return slices.Compare(a.Labels, b.Labels) })
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	for _, m := range metrics {
		text = fmt.Appendf(text, "# HELP %s %s\n# TYPE %s %s\n", m.Name, m.Help, m.Name, m.Kind)
		for _, s := range samples {
			if s.Name != m.Name {
				continue
			}
			pairs := make([]string, len(m.Labels))
			for i, label := range m.Labels {
				pairs[i] = label + `="` + escape.Replace(strings.ToValidUTF8(s.Labels[i], "?")) + `"`
			}
			text = append(text, m.Name+"{"+strings.Join(pairs, ",")+"} "+strconv.FormatFloat(s.Value, 'f', -1, 64)+"\n"...)
		}
	}
	return text
}
