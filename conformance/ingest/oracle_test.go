package ingest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the oracle's first seed")
	seeds     = flag.Uint64("seeds", 1, "the oracle's number of seeds")
	settings  = flag.String("set", "", "key=value words for the oracle's connector, such as idempotency.window.ms=0, with which it must fail")
)

const (
	senders     = 8
	keysInAPack = 32 << 10 / 20 // see connect/internal/journal
)

// delivery is a request that its sender repeats until it is acknowledged.
type delivery struct {
	key, body string
	events    []string
}

func newDelivery(random *rand.Rand, key string) delivery {
	d := delivery{key: key}
	for i := range 1 + random.IntN(3)*random.IntN(3) {
		d.events = append(d.events, fmt.Sprintf(`{"id":"%s/%d", "n":%d.10,"text":"é\u00e9 🥊"}`, key, i, random.Uint64()))
	}
	if d.body = strings.Join(d.events, "\n"); random.IntN(2) == 0 {
		d.body = "[" + strings.Join(d.events, ",") + "]"
	}
	return d
}

// oracle has the senders of one seed.
type oracle struct {
	*endpoint

	acknowledged, failed atomic.Int64
	recovered            atomic.Int64 // deliveries whose first acknowledgment says that a failed attempt had stored them
}

// deliver reports whether the acknowledgment was that of a duplicate.
func (o *oracle) deliver(ctx context.Context, d delivery) (isDuplicate bool) {
	backoff := env.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond} // a closed port refuses at once
	_ = backoff.Retry(ctx, env.RealClock(), func(int) (again bool, _ error) {  // it fails only at the end of the test
		switch status, text := o.post(ctx, d.body, "Idempotency-Key", d.key); status {
		case http.StatusOK:
			isDuplicate = strings.Contains(text, "duplicate")
		case 0, http.StatusServiceUnavailable:
			o.failed.Add(1)
			return true, nil
		default:
			o.t.Errorf("%s: %d %s", d.key, status, text)
		}
		return false, nil
	})
	return isDuplicate
}

// send delivers requests until stop is set, and returns their events. It also retries early, long after an acknowledgment, and
// all of them at the end.
func (o *oracle) send(ctx context.Context, random *rand.Rand, name int, stop *atomic.Bool) (events []string) {
	var sent []delivery
	for n := 0; !stop.Load() && ctx.Err() == nil; n++ {
		d := newDelivery(random, fmt.Sprint(name, "-", n))
		switch random.IntN(10) {
		case 0:
			var twins sync.WaitGroup
			twins.Go(func() { o.deliver(ctx, d) })
			o.deliver(ctx, d)
			twins.Wait()
		case 1:
			if status, _ := o.post(ctx, d.body+"{", "Idempotency-Key", d.key); status == http.StatusOK {
				o.t.Errorf("%s was acknowledged with a malformed body", d.key)
			}
			fallthrough
		default:
			if o.deliver(ctx, d) {
				o.recovered.Add(1)
			}
		}
		sent, events = append(sent, d), append(events, d.events...)
		if o.acknowledged.Add(1); random.IntN(5) == 0 {
			o.deliver(ctx, sent[random.IntN(len(sent))])
		}
	}
	for _, d := range sent {
		o.deliver(ctx, d)
	}
	return events
}

func (o *oracle) awaitProgress(requests int) {
	o.t.Helper()
	want := o.acknowledged.Load() + int64(requests)
	rig.Wait(o.t, "acknowledgments", func() bool { return o.acknowledged.Load() >= want })
}

// brokerFaults returns what can happen to the broker of two workers. Each leaves all of them running.
func brokerFaults(cluster *rig.Cluster, workers [2]*rig.Worker) []func() {
	return []func(){
		func() { cluster.Kill(); cluster.Start() },
		func() {
			cluster.Kill()
			workers[0].Kill()
			workers[1].Kill()
			cluster.Start()
			workers[0].Start()
			workers[1].Start()
		},
	}
}

// workerFaults is the same for the workers alone.
func (o *oracle) workerFaults(workers [2]*rig.Worker) []func() {
	owner := func() *rig.Worker {
		_, tasks, _ := strings.Cut(o.request(http.MethodGet, "/status", nil), `"tasks"`)
		if strings.Contains(tasks, strings.TrimPrefix(workers[0].URL, "http://")+`"`) {
			return workers[0]
		}
		return workers[1]
	}
	return []func(){
		func() { // the task moves to the other worker, and back
			w := owner()
			w.Kill()
			o.awaitProgress(2 * senders)
			w.Start()
		},
		func() { o.request(http.MethodPost, "/restart?includeTasks=true", nil) },
		func() {
			o.request(http.MethodPut, "/pause", nil)
			o.awaitListener(false)
			o.request(http.MethodPut, "/resume", nil)
		},
	}
}

func TestAcknowledgedEventsAreStoredOnce(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runOracle(t, rig.StartWeir(t), seed, true) })
	}
}

func runOracle(t *testing.T, cluster *rig.Cluster, seed uint64, killsBroker bool) {
	workers := [2]*rig.Worker{startWorker(t, cluster), startWorker(t, cluster)}
	o := &oracle{endpoint: create(t, workers[0], "events", strings.Fields(*settings)...)}
	var stop atomic.Bool
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	results := make(chan []string, senders)
	for i := range senders {
		group.Go(func() { results <- o.send(t.Context(), rand.New(rand.NewPCG(seed, uint64(i))), i, &stop) })
	}
	random, faults := rand.New(rand.NewPCG(seed, senders)), o.workerFaults(workers)
	if killsBroker {
		faults = append(faults, brokerFaults(cluster, workers)...)
	}
	o.awaitProgress(keysInAPack - 300) // so that the faults come before and after the first pack
	for range testkit.Size(1, 4) {
		for _, i := range random.Perm(len(faults)) {
			o.awaitProgress(50 + random.IntN(200))
			faults[i]()
		}
	}
	o.awaitProgress(100)
	stop.Store(true)
	var events []string
	for range senders {
		events = append(events, <-results...)
	}
	o.wantOnce(events)
	t.Logf("%d requests with %d events; %d attempts failed, of which %d had stored their events",
		o.acknowledged.Load(), len(events), o.failed.Load(), o.recovered.Load())
}
