package telemetry

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/telemetry/metric"
)

func TestInvalidUTF8InLabelsIsEscaped(t *testing.T) {
	r := New()
	r.Collect(Collector{
		Metrics: []metric.Description{{Name: "test_lag", Kind: metric.Gauge, Help: "Lag.", Labels: []string{"group"}}},
		Samples: func() (out metric.Samples) {
			for i, group := range []string{"é", "a\xff", "a\xfe", `a\xff`} { // the last collides with the second
				out.Add("test_lag", float64(i), group)
			}
			return out
		},
	})
	labels := Labels{"name": "\xff"}
	r.Gauge("test_gauge", "Gauge.", labels, func() float64 { return 1 })
	r.Meter("test_meter", "Meter.", labels)
	r.Histogram("test_histogram", "Histogram.", labels)
	text := scrape(t, r)
	for _, want := range []string{
		`test_lag{group="é"} 0`, `test_lag{group="a\\xff"} 1`, `test_lag{group="a\\xfe"} 2`,
		`test_gauge{name="\\xff"} 1`, `test_meter_total{name="\\xff"} 0`, `test_histogram_count{name="\\xff"} 0`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the scrape lacks %s:\n%s", want, text)
		}
	}
}
