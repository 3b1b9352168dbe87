package timeline

import (
	"flag"
	"fmt"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

var (
	runs      = flag.Uint64("runs", 200, "number of random simulation runs")
	firstSeed = flag.Uint64("seed", 1, "seed of the first run")
	lines     = flag.Int("lines", 60, "number of trace lines to show for a failed run")
)

// TestSimulation runs 400 random steps for each seed and checks each against a model. Records arrive late or already due,
// and are replaced, cancelled and moved. The clock goes back, transactions abort, owners crash and alternate, and disks
// lose their last writes or everything. Each record must be delivered once, in order and not early, or be cancelled
// permanently. Use -seed to repeat a run.
func TestSimulation(t *testing.T) {
	const parts = 2
	limit := *runs
	if !testkit.Full() {
		limit /= 5
	}
	for part := range uint64(parts) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			for seed := range seeds(*firstSeed+part*(limit/parts), limit/parts) {
				sim := newSimulation(t, seed)
				sim.tracef("seed %d", seed)
				for range 400 {
					sim.step()
				}
				sim.finish()
			}
		})
	}
}
