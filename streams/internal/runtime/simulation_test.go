package runtime

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Simulation runs a program in one worker on an in-memory Kafka, and restarts it whenever an injected failure stops it.
// It must run in a synctest bubble. It is exported for the external tests of whole topologies.
type Simulation struct {
	t       *testing.T
	cluster *txnCluster
	disk    *faultyDatabases
	o       WorkerOptions
	starts  int
}

// NewSimulation returns a simulation with one partition for each source topic.
func NewSimulation(t *testing.T, p task.Program, exactlyOnce bool) *Simulation {
	t.Helper()
	v := newTxnCluster()
	v.atLeastOnce = !exactlyOnce
	var tps []TopicPartition
	for _, sub := range p.Graph().Subtopologies {
		for _, topic := range sub.SourceTopics("app") {
			tps = append(tps, TopicPartition{Topic: topic, Partition: 0})
		}
	}
	sim := newSimulation(t, p, v, tps...)
	if exactlyOnce {
		sim.o.TransactionTimeout = time.Hour
	}
	return sim
}

func newSimulation(t *testing.T, p task.Program, v *txnCluster, tps ...TopicPartition) *Simulation {
	t.Helper()
	sim := &Simulation{t: t, cluster: v, disk: &faultyDatabases{faults: v.faults}}
	sim.o = WorkerOptions{
		ApplicationID: "app", Program: p, Databases: sim.disk, OffsetSums: NewOffsetSums(), Setup: &Setup{Layout: NewLayout("app", p.Graph()), Topics: []string{"in"}},
		CommitInterval: 100 * time.Millisecond, CacheBytes: 1 << 20, RestoreBytes: 1 << 20, Buffered: 10, PollRecords: 7,
		StopTimeout: 5 * time.Second, OnChange: func() {}, Logger: slog.New(slog.DiscardHandler),
	}
	sim.o.Dial = func(ctx context.Context, r Rebalancer, _ []string) (Log, error) {
		l := &txnLog{
			txnCluster: v, assigned: map[TopicPartition]int64{}, restoring: map[TopicPartition]int64{},
			paused: map[TopicPartition]bool{}, acks: map[TopicPartition]int64{}, generation: v.generation,
		}
		l.join = func() { r.Assigned(ctx, tps) }
		return l, nil
	}
	return sim
}

// FailAt injects a transient failure or a crash at one step of the run.
func (sim *Simulation) FailAt(step int, crash bool) {
	sim.cluster.faults.at, sim.cluster.faults.crash = step, crash
}

// FailOften fails one step in sixty.
func (sim *Simulation) FailOften(seed uint64) {
	sim.cluster.faults.rng = rand.New(rand.NewPCG(seed, 7))
}

// runSeeds runs an application once per seed with one step in sixty failing. It returns the number of worker starts and of
// restored changelog records.
func runSeeds(t *testing.T, seeds uint64, newApp func(*testing.T, *txnCluster) *countingApp, check func(p *countingApp, what string)) (runs, restored int) {
	t.Helper()
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			p := newApp(t, newTxnCluster())
			p.FailOften(seed)
			p.drive()
			check(p, fmt.Sprintf("seed %d", seed))
			runs += p.Starts()
			restored += p.cluster.restoredRecords
		})
		if t.Failed() {
			break
		}
	}
	return runs, restored
}

// Steps returns the names of the steps that were taken.
func (sim *Simulation) Steps() []string { return sim.cluster.faults.seen }

// Starts returns how often the program was started.
func (sim *Simulation) Starts() int { return sim.starts }

// Read returns the committed records of a topic.
func (sim *Simulation) Read(topic string) []Message {
	return sim.cluster.read(TopicPartition{Topic: topic, Partition: 0}, 0, 1<<30).Messages
}

// Play produces the batches in order. Failures are injected during the first faultyBatches of them. Each later batch is
// fully processed before the next.
func (sim *Simulation) Play(faultyBatches int, batches ...[]Message) {
	sim.play(faultyBatches, len(batches), func(i int) { sim.Produce(batches[i]...) })
}

// Produce appends records to their topics.
func (sim *Simulation) Produce(batch ...Message) {
	sim.cluster.mu.Lock()
	defer sim.cluster.mu.Unlock()
	for _, m := range batch {
		sim.cluster.append(TopicPartition{Topic: m.Topic, Partition: 0}, m, nil, false)
	}
}

// play is like Play, but calls feed to produce each of n rounds.
func (sim *Simulation) play(faultyBatches, n int, feed func(i int)) {
	ctx, stop := context.WithCancel(sim.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		sim.run(ctx)
	}()
	for i := range n {
		if i == faultyBatches {
			sim.cluster.faults.heal(true)
		}
		feed(i)
		time.Sleep(120 * time.Millisecond)
		if i >= faultyBatches {
			time.Sleep(time.Minute) // the backoff doubles with each failure
		}
	}
	stop()
	<-done
}

// run runs the application until ctx ends.
func (sim *Simulation) run(ctx context.Context) {
	for ctx.Err() == nil {
		sim.starts++
		if err := NewWorker(sim.o).Run(ctx); err != nil && !errors.Is(err, errCrash) {
			sim.t.Error(err)
		}
		sim.cluster.faults.heal(false)
	}
}

// Wiped reports whether any state was wiped.
func (sim *Simulation) Wiped() bool { return sim.disk.wiped > 0 }

// every returns the numbers of every n-th step, without the later polls: most of them find nothing.
func every(n int, steps []string) (chosen []int) {
	polls := 0
	for i, name := range steps {
		if name == "poll" {
			polls++
		}
		if i%n == 0 && (name != "poll" || polls <= 12) {
			chosen = append(chosen, i)
		}
	}
	return chosen
}

// SampleSteps returns the steps at which to inject a failure: all rare kinds of step, and a sample of the frequent ones.
func SampleSteps(steps []string, maxPerName int) []int {
	byName := map[string][]int{}
	for i, name := range steps {
		byName[name] = append(byName[name], i)
	}
	var chosen []int
	for _, all := range byName {
		stride := max(1, len(all)/maxPerName)
		for i := 0; i < len(all); i += stride {
			chosen = append(chosen, all[i])
		}
	}
	slices.Sort(chosen)
	return chosen
}
