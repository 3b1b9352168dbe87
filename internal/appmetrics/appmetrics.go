// Package appmetrics declares the metrics of the libraries that users link into their programs, and serves them in the
// text format of Prometheus. It does without the Prometheus client, which would add megabytes to every such program.
package appmetrics

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// The kinds of metric.
const (
	Counter = "counter"
	Gauge   = "gauge"
)

// Metric declares a metric.
type Metric struct {
	Name, Kind, Help string
	Labels           []string
}

// Sample is the value of one series.
type Sample struct {
	Name   string
	Labels []string // values, in the order of the declaration
	Value  int64
}

// Handler serves the samples that collect returns, at any path, so that it can be a server's only handler or be mounted anywhere.
func Handler(metrics []Metric, collect func(ctx context.Context) []Sample) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "use GET to read metrics", http.StatusMethodNotAllowed)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(render(metrics, collect(r.Context()))) // fails only if the client has gone
	})
}

func render(metrics []Metric, samples []Sample) (text []byte) {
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
			text = append(text, m.Name+"{"+strings.Join(pairs, ",")+"} "+strconv.FormatInt(s.Value, 10)+"\n"...)
		}
	}
	return text
}
