package telemetry

import (
	"math/bits"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rcrowley/go-metrics"

	"github.com/weirstream/weir/internal/telemetry/metric"
)

// deltaCounter counts events since its last reset.
type deltaCounter struct{ n atomic.Int64 }

func (c *deltaCounter) add(n int64)  { c.n.Add(n) }
func (c *deltaCounter) reset() int64 { return c.n.Swap(0) }

// The reservoir matches Kafka's: 1028 values, with an exponential decay that favors the last five minutes.
const (
	reservoirSize  = 1028
	reservoirAlpha = 0.015
)

// There are eight buckets per doubling, from one microsecond to over an hour.
const (
	bucketsPerDoubling = 8
	bucketCount        = 33 * bucketsPerDoubling
)

// Histogram reports duration percentiles in milliseconds, as Kafka's
// request metrics do. Observe is wait-free and costs one atomic addition.
type Histogram struct {
	buckets [bucketCount]deltaCounter
	count   atomic.Int64
	sample  func() metrics.Sample // allocated on first use: it takes 16 KiB, and most APIs are never called
}

// Histogram registers a summary with Kafka's percentiles, in milliseconds.
func (r *Registry) Histogram(name, help string, labels Labels) *Histogram {
	labels = validLabels(labels)
	r.describe(metric.Description{Name: name, Kind: "summary", Help: help}, labels)
	h := &Histogram{sample: sync.OnceValue(func() metrics.Sample { return metrics.NewExpDecaySample(reservoirSize, reservoirAlpha) })}
	r.register(name, labels, func() []prometheus.Metric {
		series := []prometheus.Metric{prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: name + "_count", Help: help, ConstLabels: labels},
			func() float64 { return float64(h.count.Load()) })}
		for _, q := range []float64{0.5, 0.75, 0.95, 0.98, 0.99, 0.999} {
			quantile := withLabel(labels, "quantile", strconv.FormatFloat(q, 'g', -1, 64))
			series = append(series, newGauge(name, help, quantile, func() float64 { return h.sample().Percentile(q) / 1000 }))
		}
		return series
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.histograms = append(r.histograms, h)
	return h
}

// Observe records one duration.
func (h *Histogram) Observe(d time.Duration) {
	h.count.Add(1)
	h.buckets[bucketOf(d.Microseconds())].add(1)
}

// tick moves the new observations into the reservoir, at most reservoirSize from each bucket.
func (h *Histogram) tick() {
	for i := range h.buckets {
		for range min(h.buckets[i].reset(), reservoirSize) {
			h.sample().Update(lowerBound(i))
		}
	}
}

// bucketOf returns the bucket for a value, determined by its highest set bit and the three bits below it.
func bucketOf(us int64) int {
	if us < bucketsPerDoubling {
		return int(max(us, 0))
	}
	exponent := bits.Len64(uint64(us)) - 4
	return min(bucketCount-1, (exponent+1)*bucketsPerDoubling+int(us>>exponent)-bucketsPerDoubling)
}

// lowerBound returns the smallest value of a bucket.
func lowerBound(bucket int) int64 {
	if bucket < bucketsPerDoubling {
		return int64(bucket)
	}
	exponent := bucket/bucketsPerDoubling - 1
	return int64(bucketsPerDoubling+bucket%bucketsPerDoubling) << exponent
}
