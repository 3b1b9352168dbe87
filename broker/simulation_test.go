package broker_test

import (
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
	"github.com/weirstream/weir/internal/testing/testkit"
)

var (
	seedsFlag = flag.Int("seeds", 0, "number of simulated clusters to run; 0 runs a few")
	seedFlag  = flag.Uint64("seed", 0, "run only this seed, with logging")
)

// TestClustersSurviveFaults runs clusters of three brokers on a simulated network and simulated disks, in simulated time.
// Each seed has its own faults and operator actions. Producers, transactions and a group keep running meanwhile. At the end the
// cluster must be available again, must have kept all its guarantees, and must have identical replicas.
func TestClustersSurviveFaults(all *testing.T) {
	if !hasSynctestsTag() {
		const command = "go test -tags synctests ./broker -run TestClustersSurviveFaults -seeds 100"
		if *seedsFlag > 0 || *seedFlag > 0 {
			all.Fatalf("the synctests build tag is required, or franz-go may stall simulated time: %s", command)
		}
		all.Skip(command)
	}
	first, seeds := uint64(1), *seedsFlag
	if seeds <= 0 {
		seeds = testkit.Size(1, 3)
	}
	if *seedFlag > 0 {
		first, seeds = *seedFlag, 1
	}
	for seed := first; seed < first+uint64(seeds); seed++ {
		all.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { simulate(t, seed, false) })
			if t.Failed() {
				t.Logf("to reproduce: go test -tags synctests ./broker -run TestClustersSurviveFaults -seed %d -secure=%t", seed, *secureFlag)
			}
		})
	}
}

// TestGroupsSurviveFaults is TestClustersSurviveFaults with a group whose members keep changing between the classic and the
// consumer protocol, and with a share group.
func TestGroupsSurviveFaults(all *testing.T) {
	if !hasSynctestsTag() {
		all.Skip("go test -tags synctests ./broker -run TestGroupsSurviveFaults -seeds 100")
	}
	for seed := range uint64(max(*seedsFlag/4, 1)) {
		all.Run(fmt.Sprint(seed+1), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { simulate(t, seed+1, true) })
		})
	}
}

// hasSynctestsTag reports whether franz-go was built for simulated time. Simulated time stalls while a goroutine waits for a
// mutex, and franz-go holds some mutexes until a broker responds. With this tag it uses channels instead.
func hasSynctestsTag() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "synctests")
	})
}

// world is a simulated cluster with its network and event log.
type world struct {
	t             *testing.T
	seed          uint64
	rng           *rand.Rand
	net           *env.MemNetwork
	nodes         []*machine
	log           *slog.Logger
	output        io.Writer // receives the logs of brokers and clients
	joined        bool      // the cluster is formed by --join, and not by controller.quorum.voters
	snapshotBytes int       // of metadata commands between two snapshots
	hosts         int       // how many host names were given out
	crashed       bool      // a broker has lost power, even if it has been retired since
	allGroupTypes bool      // the load has members with the consumer protocol, and a share group
	events        []string
	distances     sync.Map // the round-trip time between a host and the other brokers

	ca        *secure.CA                       // if set, clients use TLS and log in
	configure func(i int, p map[string]string) // if set, it changes the properties of broker i at each start
}

// operationsPerRun is how many of the operator's operations one seed has, with faults between them.
const operationsPerRun = 5

func simulate(t *testing.T, seed uint64, allGroupTypes bool) {
	w := &world{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 20)), net: env.NewMemNetwork()}
	w.keepOnFailure(*seedFlag > 0)
	w.allGroupTypes = allGroupTypes
	w.joined, w.snapshotBytes = seed%3 == 0, 1024<<(2*w.rng.IntN(4))
	if *secureFlag || seed/3%3 == 1 {
		w.secureAll()
	}
	links := rand.New(rand.NewPCG(seed, 21)) // slow links come on top of the other faults
	if links.IntN(2) == 0 {
		w.slowDown(maxRTT, allHosts)
	}
	w.bootstrap()
	load := newLoad(t, w)
	time.Sleep(3 * time.Second) // until the internal topics exist, and brokers that have joined are voters
	for _, operate := range (operator{w, load}).operations()[:operationsPerRun] {
		for range w.rng.IntN(5) {
			w.logEvent("%s", w.fault())
			if links.IntN(3) == 0 {
				w.slowDown(maxRTT/time.Duration(1+links.IntN(3)), w.nodes[links.IntN(len(w.nodes))].host())
			}
			w.pause(6 * time.Second)
		}
		if t.Failed() {
			break
		}
		operate()
	}
	w.heal()
	w.logEvent("all faults are healed")
	load.finish()
	for i := range w.nodes {
		w.stop(i)
		w.checkTxnIndexes(i)
	}
	time.Sleep(10 * time.Second) // an inter-broker request may outlive its sender
	if t.Failed() {
		t.Logf("the events were:\n%s", strings.Join(w.events, "\n"))
	}
}

// bootstrap starts three empty brokers. Those that join get their IDs in start order.
func (w *world) bootstrap() {
	w.logEvent("formed by --join: %t, secured: %t, metadata snapshots after %d bytes", w.joined, w.ca != nil, w.snapshotBytes)
	for range 3 {
		w.nodes = append(w.nodes, newMachine(w.newHost()))
	}
	for i, m := range w.nodes {
		w.start(i)
		if w.joined {
			<-m.run.node.Ready()
		}
	}
	for _, m := range w.nodes {
		<-m.run.node.Ready()
	}
}

// logEvent records an event for the failure report.
func (w *world) logEvent(format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	w.log.Info("EVENT", slog.String("what", what))
	w.events = append(w.events, time.Now().Format("15:04:05.000 ")+what)
}
