package broker

import (
	"math"
	"testing"
)

func TestFileBudgetReservesDescriptorsForLogs(t *testing.T) {
	for _, c := range []struct{ limit, configured, logs, connections int }{
		{limit: 0, configured: 7, logs: 0, connections: 7},
		{limit: 1024, configured: math.MaxInt32, logs: 256, connections: 512},
		{limit: 1024, configured: 100, logs: 256, connections: 100},
		{limit: 20_000, configured: math.MaxInt32, logs: 2048, connections: 13_856},
		{limit: 1 << 20, configured: 0, logs: 2048, connections: 1<<20 - 6144},
	} {
		budget := newFileBudget(c.limit)
		if got := budget.maxConnections(c.configured); got != c.connections || budget.logs != c.logs {
			t.Errorf("%d files, %d connections configured: %d connections and %d log files", c.limit, c.configured, got, budget.logs)
		}
	}
}
