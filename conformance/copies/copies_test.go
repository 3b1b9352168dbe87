package copies

import (
	"flag"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/registry/registrytest"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var (
	first    = flag.Uint64("seed", 1, "the first seed")
	seeds    = flag.Uint64("seeds", 12, "how many seeds run on each kind of server")
	patience = flag.Duration("patience", 2*time.Minute, "how long the copy may take to equal its source")
)

// servers has the servers of each kind. The seeds take turns on them.
var servers = map[string][]*rig.Server{
	"postgres": {rig.PostgreSQL("wal_level=logical", "max_replication_slots=500", "max_wal_senders=20", "max_connections=200")},
	"mysql":    {rig.BinlogServer(), unusualMySQL()},
}

func unusualMySQL() *rig.Server {
	settings := []string{"--default-time-zone=+05:30", "--character-set-server=latin1", "--sql-mode=ANSI_QUOTES,NO_BACKSLASH_ESCAPES"}
	if !rig.IsMySQL() { // MySQL takes it only when its data directory is initialized
		settings = append(settings, "--lower-case-table-names=1")
	}
	return rig.BinlogServer(settings...)
}

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"seeds": "1"})
	cleanUp := copycmd.Isolate()
	code := rig.Main(m, append(slices.Concat(slices.Collect(maps.Values(servers))...), otherMariaDB)...)
	cleanUp()
	if err := mongoDB.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func TestCopyEqualsSource(t *testing.T) {
	t.Parallel()
	runSeeds(t, newRoute)
}

func runSeeds(t *testing.T, routeOf func(seed uint64) route) {
	t.Helper()
	for kind, servers := range servers {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			counts := map[string]int{}
			t.Cleanup(func() {
				var lines []string
				for _, step := range slices.Sorted(maps.Keys(counts)) {
					lines = append(lines, fmt.Sprint(step, " ", counts[step]))
				}
				t.Log(strings.Join(lines, ", "))
			})
			for seed := *first; seed < *first+*seeds; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					t.Parallel()
					run(t, servers[seed/4%uint64(len(servers))], seed, routeOf(seed), func(step string) {
						mu.Lock()
						defer mu.Unlock()
						counts[step]++
					})
				})
			}
		})
	}
}

// start creates a table with rows, a worker and the connectors.
func start(d *database, seed uint64, count func(step string)) *operator {
	d.addTable()
	d.changeSettings()
	d.write()
	o := &operator{database: d, worker: cdc.StartWorker(d.t), registry: registrytest.New(), count: count}
	registry := httptest.NewServer(o.registry)
	d.t.Cleanup(registry.Close)
	for name, c := range map[string]config{"source": d.sourceConfig(seed), "sink": d.sinkConfig()} {
		maps.Copy(c, d.converterConfig(registry.URL))
		o.worker.Create(name, c)
	}
	for _, step := range d.steps() {
		count(step)
	}
	return o
}

func run(t *testing.T, server *rig.Server, seed uint64, r route, count func(step string)) {
	t.Helper()
	d := newDatabase(t, server, seed, r)
	o := start(d, seed, count)
	play(d, &o.worker.Process, o.awaitEqual, count)
}

// play migrates and writes, while the process that makes the copy is stopped, killed and started.
func play(d *database, process *rig.Process, awaitEqual func(), count func(step string)) {
	running := true
	for range 40 {
		step := "write"
		switch n := d.rand.IntN(20); {
		case n < 9:
			step = d.migrate()
		case n < 16:
			d.write()
		case !running:
			step, running = "start", true
			process.Start()
		case n == 16:
			step, running = "stop", false
			process.Stop()
		case n == 17:
			step, running = "kill", false
			process.Kill()
		default:
			step = "comparison"
			awaitEqual()
		}
		count(step)
		d.script = append(d.script, "-- "+step)
	}
	if !running {
		process.Start()
	}
	awaitEqual()
}
