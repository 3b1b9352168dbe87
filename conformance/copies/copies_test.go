package copies

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var (
	first    = flag.Uint64("seed", 1, "the first seed")
	seeds    = flag.Uint64("seeds", 12, "how many seeds run on each kind of server")
	length   = flag.Int("length", 36, "how many steps a seed takes")
	only     = flag.String("steps", "", "the migrations and incidents that a seed may choose, separated by commas")
	patience = flag.Duration("patience", 2*time.Minute, "how long the copy may take to equal its source")
)

func isChosen(step string) bool {
	return *only == "" || slices.Contains(strings.Split(*only, ","), step)
}

// servers has the servers of each kind. The seeds take turns on them.
var servers = map[string][]*rig.Server{
	"postgres": {newServer("postgres")},
	"mysql":    {newServer("mysql"), unusualMySQL()},
}

func newServer(kind string) *rig.Server {
	if kind == "postgres" {
		return rig.PostgreSQL("wal_level=logical", "max_replication_slots=500", "max_wal_senders=40", "max_connections=300")
	}
	return rig.BinlogServer()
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
	testkit.Overlap() // a seed mostly waits for a source to read its catalog
	cleanUp := copycmd.Isolate()
	code := rig.Main(m, append(slices.Concat(slices.Collect(maps.Values(servers))...), otherMariaDB)...)
	cleanUp()
	if err := mongoDB.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// newCounter returns a function that counts steps. The test logs the counts at its end.
func newCounter(t *testing.T) func(step string) {
	t.Helper()
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		var lines []string
		for _, step := range slices.Sorted(maps.Keys(counts)) {
			lines = append(lines, fmt.Sprint(step, " ", counts[step]))
		}
		t.Log(strings.Join(lines, ", "))
	})
	return func(step string) {
		mu.Lock()
		defer mu.Unlock()
		counts[step]++
	}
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
			count := newCounter(t)
			for seed := *first; seed < *first+*seeds; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					t.Parallel()
					r, target := routeOf(seed), servers[seed/4%uint64(len(servers))]
					server := target
					if r.losesHistory {
						server = newServer(kind).Start(t)
					}
					d := newDatabase(t, server, seed, r, count)
					d.addFirstRows()
					s := startSite(d, target, "")
					play(d, &s.worker.Process, s.awaitEqual, s.incident)
					s.passWeek()
				})
			}
		})
	}
}

// play migrates and writes, while the process that makes the copy is stopped, killed and started. incident needs that process, and
// returns the name of what it has done.
func play(d *database, process *rig.Process, awaitEqual func(), incident func() string) {
	if d.seed%6 != 1 { // or the first snapshot meets the steps
		awaitEqual()
	}
	running := true
	for range *length {
		step := "write"
		switch n := d.rand.IntN(22); {
		case n < 9:
			step = d.migrate()
		case n < 15:
			d.write()
		case !running:
			step, running = "start", true
			process.Start()
		case n == 15:
			step, running = "stop", false
			process.Stop()
		case n == 16:
			step, running = "kill", false
			process.Kill()
		case n < 20:
			step = incident()
		default:
			step = "comparison"
			awaitEqual()
		}
		d.note(step)
	}
	if !running {
		process.Start()
	}
	awaitEqual()
}
