package apporacle

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/apporacle/network"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// World is the cluster that a seed runs on. Seeds may share a cluster if Outage and Pass are nil.
type World struct {
	Brokers []string
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	// Outage makes the brokers unavailable for a time, and returns when they are back. If it is nil, the seed's network is cut.
	Outage func(d time.Duration)
	// Pass lets time pass while no client runs. If it is nil, the seed sleeps.
	Pass func(d time.Duration)
	// The brokers' log.roll.ms, log.cleaner.delete.retention.ms and offsets.retention.minutes.
	Roll, TombstoneRetention, OffsetRetention time.Duration
	// CleanupDelay is the time that the brokers need to remove what has expired, also after their start.
	CleanupDelay time.Duration

	Dir   string                   // for state directories
	Log   io.Writer                // gets the logs of the apps
	Note  func(event string)       // records an action for the report of a failure
	Count func(what string, n int) // counts the steps, queries and expiries
}

// Options narrow a seed, so that one fault does not mask another. With the zero value the seed chooses freely.
type Options struct {
	Steps, Queries string // names, separated by commas
	ExactlyOnce    bool   // the apps ask for it instead of relying on the default
}

// Flags registers the options as the flags -steps, -queries and -exactly-once.
func Flags() *Options {
	o := new(Options)
	flag.StringVar(&o.Steps, "steps", "", "the steps that the apps' oracle may choose, separated by commas")
	flag.StringVar(&o.Queries, "queries", "", "the queries that the apps' oracle may choose, separated by commas")
	flag.BoolVar(&o.ExactlyOnce, "exactly-once", false, "the apps of the oracle set their guarantee")
	return o
}

func allows(list, name string) bool {
	return list == "" || slices.Contains(strings.Split(list, ","), name)
}

// Expected returns the names that many seeds together must have passed to [World.Count].
func Expected() []string {
	names := []string{
		"chain of 1", "chain of 2", "chain of 3", "expired: tombstones", "expired: group offsets", "expired: records",
		"lookups behind a relay that changes keys", "directory: own", "directory: empty", "directory: old", "directory: copied",
		"a start in steady traffic", "a row of a second snapshot", "refused: a copied process id", "refused: expired offsets",
	}
	for _, s := range slices.Concat(chainSteps(), loneSteps()) {
		names = append(names, "step: "+s.name)
	}
	for _, q := range allQueries() {
		names = append(names, "query: "+q.name)
	}
	return names
}

// patience is the longest wait for anything. It covers several session timeouts.
const patience = 4 * time.Minute

// stepsPerRun is the number of steps of a seed's chain.
const stepsPerRun = 4

// rollup is the name of the app behind the main one, and of its output.
const rollup = "rollup"

// run is a chain of apps with its topics.
type run struct {
	t       *testing.T
	world   World
	options Options
	prefix  string
	rng     *rand.Rand // for the apps and the steps
	data    *rand.Rand // for the records
	log     *slog.Logger
	logged  *testkit.LogBuffer

	partitions int32
	queries    []query
	inputs     map[string]bool // the topics that the producer writes
	keepsAll   bool            // the topics of streams have no retention
	apps       []*app          // upstream first
	main       *app
	swapped    bool // a relay exchanges the users
	aged       bool // days have passed
	deployed   bool // the main app has its second version
	dirs       int
	processes  sync.WaitGroup

	history  history
	clock    int64         // the timestamp of the last record
	live     bool          // timestamps are those of the wall clock
	lateness time.Duration // less this
	closedAt int64         // the windows that began until then must have closed
	results  results

	link       *network.Link
	client     *kgo.Client
	admin      *kadm.Client
	disconnect func()
}

// Run runs one seed, and fails the test at the first difference from SQL. All its goroutines have ended when it returns.
func Run(t *testing.T, world World, seed uint64, options Options) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 79)) //nolint:gosec // a seed must repeat
	allowed := func(steps []step) []step {
		return slices.DeleteFunc(steps, func(s step) bool { return !allows(options.Steps, s.name) })
	}
	chain, lone := allowed(chainSteps()), allowed(loneSteps())
	if len(chain)+len(lone) == 0 {
		t.Fatalf("there is no step in %q", options.Steps)
	}
	if seed%10 == 0 && options.Steps == "" { // or hardly any app would run alone
		chain = slices.DeleteFunc(chain, func(s step) bool { return s.needs&upstream != 0 })
	}
	if len(chain) > 0 {
		rng.Shuffle(len(chain), func(i, j int) { chain[i], chain[j] = chain[j], chain[i] })
		chain = chain[:min(len(chain), stepsPerRun)]
		newRun(t, world, options, fmt.Sprint("chain", seed), rng).do(func(r *run) { r.runChain(chain, seed) })
	}
	if len(lone) > 0 && (len(chain) == 0 || seed%2 == 0) {
		s := lone[seed/2%uint64(len(lone))]
		newRun(t, world, options, fmt.Sprint("lone", seed), rng).do(func(r *run) { r.take(s) })
	}
}

func newRun(t *testing.T, world World, options Options, prefix string, rng *rand.Rand) *run {
	r := &run{
		t: t, world: world, options: options, prefix: prefix, rng: rng, data: rand.New(rand.NewPCG(rng.Uint64(), 0)), //nolint:gosec // a seed must repeat
		logged: new(testkit.LogBuffer), link: network.NewLink(world.Dial), disconnect: func() {},
		partitions: 2 + rng.Int32N(3), keepsAll: rng.IntN(2) == 0, inputs: map[string]bool{events: true},
		history: history{changes: map[string][]change{}}, clock: time.Now().Add(-6 * time.Hour).UnixMilli(),
		results: results{topics: map[string]*result{}},
	}
	r.log = slog.New(slog.NewTextHandler(io.MultiWriter(world.Log, r.logged), nil))
	return r
}

// do runs a scenario, and ends what it has started, also after a failure.
func (r *run) do(scenario func(r *run)) {
	defer func() {
		r.kill(r.instances()...)
		r.disconnect()
		r.processes.Wait()
	}()
	scenario(r)
	r.stop(r.instances()...)
}

func (r *run) take(s step) {
	r.note("step %s", s.name)
	s.run(r)
	r.world.Count("step: "+s.name, 1)
}

func (r *run) runChain(steps []step, seed uint64) {
	var needs need
	for _, s := range steps {
		needs |= s.needs
	}
	r.chooseQueries(needs, seed)
	r.chooseApps(needs)
	r.createTopics()
	r.changeAnyFlags()
	if r.isRead(customers) {
		r.loadSnapshot()
	}
	hasBacklog := r.rng.IntN(3) > 0
	if hasBacklog {
		r.load(60)
	}
	if r.startApps(r.apps...); !hasBacklog && needs&oldInput == 0 {
		r.steadyTraffic()
	}
	if slices.ContainsFunc(r.queries, func(q query) bool { return q.kind == records && q.topics != "" }) {
		// A step must not stop a writer before it has ever run. Nothing would tell the main app of it, and its events would be late for the tables.
		for _, a := range r.relays() {
			r.awaitRunning(a)
		}
		r.sleep(time.Second)
	}
	slices.SortStableFunc(steps, func(a, b step) int { return int(b.needs&oldInput) - int(a.needs&oldInput) })
	for _, s := range steps {
		r.live = r.live || s.needs&oldInput == 0 && r.rng.IntN(3) == 0
		r.take(s)
		if r.rng.IntN(3) > 0 { // otherwise the next step finds the apps still busy
			r.check()
			r.changeAnyFlags()
		}
	}
	r.traffic()
	r.check()
	r.checkNoWarnings()
	r.stop(r.instances()...)
	r.sleep(3 * time.Second) // for the results of the last commits
	r.check()
}

func (r *run) chooseQueries(needs need, seed uint64) {
	all := slices.DeleteFunc(allQueries(), func(q query) bool { return !allows(r.options.Queries, q.name) })
	if len(all) == 0 {
		r.fail("there is no query in %q", r.options.Queries)
	}
	own := all[seed%uint64(len(all))] // so that consecutive seeds have them all
	r.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	choose := func(names string) {
		if i := slices.IndexFunc(all, func(q query) bool { return allows(names, q.name) && (names != "" || q.deployedOn == nil) }); i >= 0 {
			r.queries, all = append(r.queries, all[i]), slices.Delete(all, i, i+1)
		}
	}
	if needs&deletions != 0 {
		choose("balances,join-global")
	}
	if needs&windows != 0 || r.rng.IntN(2) == 0 {
		choose("windows,page-windows,final-windows")
	}
	if own.deployedOn == nil {
		choose(own.name)
	}
	for tries := 0; tries < 2 && len(r.queries) < 2; tries++ {
		choose("")
	}
	if needs&secondVersion != 0 {
		choose("filled-windows,filled-groups")
	}
	if len(r.deployedQueries()) == 0 {
		r.fail("the first version has none of the queries %q", r.options.Queries)
	}
}

func (r *run) deployedQueries() []query {
	return slices.DeleteFunc(slices.Clone(r.queries), func(q query) bool { return q.deployedOn != nil && !r.deployed })
}

// relayedQueries returns the queries whose tables the first relay writes.
func (r *run) relayedQueries() []query {
	return slices.DeleteFunc(slices.Clone(r.queries), func(q query) bool { return q.relay == nil })
}

// chooseApps puts relays before the main app, and the rollup behind it.
func (r *run) chooseApps(needs need) {
	relays, input := r.rng.IntN(5)/2, events
	if needs&upstream == 0 && r.rng.IntN(2) == 0 {
		relays = 0
	}
	if needs&upstream != 0 || len(r.relayedQueries()) > 0 {
		relays = max(relays, 1)
	}
	maySwap := !slices.ContainsFunc(r.queries, func(q query) bool { return !q.unordered })
	for n := range relays {
		output, swap, stateful := fmt.Sprint("relayed", n), maySwap && r.rng.IntN(3) > 0, r.rng.IntN(3) > 0
		r.addApp(fmt.Sprint("relay", n), input, func(p *program) {
			p.stateful = stateful
			p.relay(output, swap)
			for _, q := range r.relayedQueries() {
				if n == 0 {
					q.relay(p)
				}
			}
		})
		if input, r.swapped = output, r.swapped != swap; swap && slices.ContainsFunc(r.queries, func(q query) bool { return q.kind == records }) {
			r.world.Count("lookups behind a relay that changes keys", 1)
		}
	}
	r.addMain(input)
	if relays < 2 && slices.ContainsFunc(r.queries, func(q query) bool { return q.kind == finalWindows }) && r.rng.IntN(3) > 0 {
		r.addApp(rollup+"-app", "final-windows", func(p *program) { p.rollUp(rollup) })
		r.addOutput(rollup)
	}
	r.world.Count(fmt.Sprint("chain of ", len(r.apps)), 1)
}

func (r *run) addMain(input string) {
	var names []string
	for _, q := range r.queries {
		names = append(names, q.name)
		r.world.Count("query: "+q.name, 1)
		r.addOutput(q.name)
		for topic := range strings.FieldsSeq(q.topics) {
			r.inputs[topic] = true
		}
	}
	r.note("the queries %v read %s with %d partitions; swapped: %t, no retention: %t", names, input, r.partitions, r.swapped, r.keepsAll)
	r.main = r.addApp("main", input, func(p *program) {
		p.events()
		for _, q := range r.queries {
			if q.deployedOn != nil {
				q.deployedOn(p)
			}
		}
		for _, q := range r.deployedQueries() { // those of the second version come last, so that no generated name changes
			q.build(p, r.topic(q.name))
		}
	})
}

func (r *run) addOutput(name string) {
	r.results.topics[r.topic(name)] = &result{rows: answer{}, repeated: map[string]bool{}, next: map[int32]int64{}}
}

// createTopics creates the inputs and outputs, and connects to the cluster.
func (r *run) createTopics() {
	client := r.newClient()
	defer client.Close()
	create := func(topic, setting, value string) {
		configs := map[string]*string{setting: &value}
		if setting != "cleanup.policy" {
			configs["segment.ms"] = new("604800000") // the default, since Roll is meant for compacted topics
		}
		_, err := kafka.EnsureTopic(r.t.Context(), client, kafka.Topic{Name: topic, Partitions: r.partitions, Replicas: -1, Configs: configs})
		r.must(err)
	}
	retention := "604800000"
	if r.keepsAll {
		retention = "-1"
	}
	for topic := range r.inputs {
		switch topic {
		case flags:
			create(r.topic(topic), "cleanup.policy", "compact")
		case events, "payments":
			create(r.topic(topic), "retention.ms", retention)
		default: // a join needs every version of a row
			create(r.topic(topic), "retention.ms", "-1")
		}
	}
	for _, q := range r.relayedQueries() {
		create(r.topic(relayedTopic(q.name)), "retention.ms", "-1")
	}
	for topic := range r.results.topics {
		create(topic, "retention.ms", retention)
	}
	for _, a := range r.apps {
		create(r.topic(a.input), "retention.ms", retention)
	}
	r.connect()
}

func (r *run) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(r.world.Brokers...), kgo.Dialer(r.link.Dial), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))...)
	r.must(err)
	return client
}

// connect starts the producer and the reader of the results.
func (r *run) connect() {
	r.client = r.newClient()
	r.admin = kadm.NewClient(r.client)
	stopReading := r.follow()
	r.disconnect = sync.OnceFunc(func() {
		stopReading()
		r.client.Close()
	})
}

func (r *run) topic(name string) string { return r.prefix + "-" + name }

func (r *run) note(format string, args ...any) { r.world.Note(fmt.Sprintf(format, args...)) }

func (r *run) fail(format string, args ...any) {
	r.t.Helper()
	r.note("the run has failed")
	r.t.Fatalf(r.prefix+": "+format, args...)
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.fail("%v", err)
	}
}

func (r *run) upTo(d time.Duration) time.Duration { return time.Duration(r.rng.Int64N(int64(d))) }

func pause(d time.Duration) { <-time.After(d) }

func (r *run) sleep(d time.Duration) {
	pause(d)
	r.watch()
}

// await waits until problem returns "", and fails the run with its last result if that takes too long.
func (r *run) await(problem func() string) {
	r.t.Helper()
	began := time.Now()
	for text := problem(); text != ""; text = problem() {
		if time.Since(began) > patience {
			r.fail("%s", text)
		}
		r.sleep(min(100*time.Millisecond+time.Since(began)/8, 3*time.Second))
	}
}
