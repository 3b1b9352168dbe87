package consumer

import (
	"context"
	"net/http"

	"github.com/weirstream/weir/internal/appmetrics"
)

// Handler serves the numbers of [Consumer.Stats] as Prometheus metrics, at whatever path it is mounted. It works before and
// after Run too, and never waits for a broker.
func (c *Consumer) Handler() http.Handler {
	return appmetrics.Handler(appmetrics.Consumer(), func(context.Context) []appmetrics.Sample {
		s, group := c.Stats(), []string{c.config.Group}
		return []appmetrics.Sample{
			{Name: appmetrics.ConsumerHandled, Labels: group, Value: s.Handled},
			{Name: appmetrics.ConsumerFailures, Labels: group, Value: s.Failures},
			{Name: appmetrics.ConsumerTimeouts, Labels: group, Value: s.Timeouts},
			{Name: appmetrics.ConsumerDelayed, Labels: group, Value: s.Retried},
			{Name: appmetrics.ConsumerDeadLetters, Labels: group, Value: s.Dead},
			{Name: appmetrics.ConsumerPartitions, Labels: group, Value: int64(s.Partitions)},
			{Name: appmetrics.ConsumerLag, Labels: group, Value: s.Lag},
			{Name: appmetrics.ConsumerBuffered, Labels: group, Value: int64(s.InMemory)},
			{Name: appmetrics.ConsumerRetrying, Labels: group, Value: int64(s.Retrying)},
			{Name: appmetrics.ConsumerSuspended, Labels: group, Value: int64(s.Suspended)},
			{Name: appmetrics.ConsumerLongest, Labels: group, Value: int64(s.Longest.Seconds())},
		}
	})
}
