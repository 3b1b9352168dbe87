package service

import (
	"time"

	"github.com/weirstream/weir/internal/telemetry"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// collector is embedded in Service, whose Describe and Collect methods are public API. As an interface it exposes nothing else.
type collector = telemetry.PrometheusCollector

// samples returns the current values of the metrics that metric.Delay declares.
func (s *Service) samples() (out metric.Samples) {
	waiting, bytes, held := map[string]int64{}, map[string]int64{}, map[string]int64{}
	now, overdue, paused := s.env.Clock.Now().UnixMilli(), 0.0, 0.0
	for _, st := range s.health.statuses() {
		for _, t := range st.Tiers {
			waiting[t.Topic] += t.Waiting
			bytes[t.Topic] += t.Bytes
			held[t.Topic] += t.Held
		}
		if st.Next > 0 {
			overdue = max(overdue, float64(now-st.Next)/1000)
		}
		if st.Paused {
			paused = 1
		}
	}
	for topic, n := range waiting {
		out.Add("delay_pending", float64(n), topic)
		out.Add("delay_pending_bytes", float64(bytes[topic]), topic)
		out.Add("delay_space_amplification", float64(held[topic])/float64(max(n, 1)), topic)
	}
	c := &s.counts
	out.Add("delay_overdue_seconds", overdue)
	out.Add("delay_paused", paused)
	out.Add("delay_received_total", float64(c.Ingested.Load()))
	out.Add("delay_sent_total", float64(c.Sent.Load()))
	out.Add("delay_dead_letters_total", float64(c.DeadLetters.Load()))
	out.Add("delay_forward_tx_aborts_total", float64(c.Aborts.Load()))
	out.Add("delay_clock_steps_total", float64(c.Jumps.Load()))
	out.Add("delay_cancel_total", float64(c.Cancelled.Load()), "cancelled")
	out.Add("delay_cancel_total", float64(c.TooLate.Load()), "sent")
	out.Add("delay_cancel_total", float64(c.Unknown.Load()), "unknown")
	out.Add("delay_index_rebuild_seconds", time.Duration(c.Rebuild.Load()).Seconds())
	buckets, n, sum := c.Late.Buckets()
	return append(out, metric.Sample{Name: "delay_lateness_seconds", Value: sum, Count: n, Buckets: buckets})
}
