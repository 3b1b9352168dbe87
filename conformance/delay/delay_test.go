package delay

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	records        = flag.Int("records", 20_000, "number of pending records while the service is killed")
	kills          = flag.Int("kills", 3, "how many times the service is killed")
	spread         = flag.Duration("spread", 0, "the longest delay; by default it grows with the number of records")
	samples        = flag.Int("few", 1000, "number of records for the lateness measurement")
	sampleInterval = flag.Duration("apart", 10*time.Millisecond, "interval between the records of the lateness measurement")
	only           = flag.String("on", "", "weir or kafka; both if it is empty")
)

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"records": "5000", "kills": "1", "few": "100"})
	os.Exit(rig.Main(m))
}

// target is where all records go.
const target = "arrivals"

func forEachBroker(t *testing.T, test func(t *testing.T, c *rig.Cluster)) {
	for name, start := range map[string]func(testing.TB) *rig.Cluster{
		"weir": func(t testing.TB) *rig.Cluster { return rig.StartWeir(t) }, "kafka": rig.StartSecureKafka,
	} {
		t.Run(name, func(t *testing.T) {
			if *only != "" && *only != name {
				t.Skip("-on selects the other broker")
			}
			c := start(t)
			cl := c.Client(t)
			defer cl.Close()
			adm := kadm.NewClient(cl)
			if _, err := adm.CreateTopic(t.Context(), 4, 1, nil, target); err != nil {
				t.Fatal(err)
			}
			if _, err := adm.CreateTopics(t.Context(), 1, 1, nil, naive, polled); err != nil {
				t.Fatal(err)
			}
			test(t, c)
		})
	}
}

// serve runs a delay service in a separate process.
func serve(t *testing.T, c *rig.Cluster) *rig.Process {
	t.Helper()
	dir := testkit.Dir(t)
	properties := filepath.Join(dir, "client.properties")
	if err := os.WriteFile(properties, []byte(strings.Join(c.Lines(), "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	port, err := env.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return rig.Spawn(t, func() bool {
		resp, err := http.Get("http://127.0.0.1:" + port + "/readyz")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}, "delay", "run", "--command-config", properties, "--index", filepath.Join(dir, "index"), "--listen", "127.0.0.1:"+port)
}

// value encodes a record's number and due time.
func value(n int, due time.Time) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(n))
	return append(binary.BigEndian.AppendUint64(b, uint64(due.UnixMilli())), make([]byte, 84)...)
}

// arrivals collects statistics on the committed records that were delivered.
type arrivals struct {
	warmup   uint64  // the first records hit a cold broker and are left out of late
	times    []uint8 // deliveries, by record number
	distinct int
	early    int
	late     []time.Duration
}

func (a *arrivals) add(r *kgo.Record, now time.Time) {
	n, due := binary.BigEndian.Uint64(r.Value), int64(binary.BigEndian.Uint64(r.Value[8:]))
	if a.times[n]++; a.times[n] == 1 {
		a.distinct++
	}
	if now.UnixMilli() < due {
		a.early++
	}
	if n >= a.warmup {
		a.late = append(a.late, now.Sub(time.UnixMilli(due)))
	}
}

func (a *arrivals) percentile(q float64) time.Duration {
	slices.Sort(a.late)
	return a.late[int(q*float64(len(a.late)-1))].Round(100 * time.Microsecond)
}

// TestKilledOwners writes records with random delays while the service is killed repeatedly. Each must arrive exactly
// once, and never early.
func TestKilledOwners(t *testing.T) {
	forEachBroker(t, func(t *testing.T, c *rig.Cluster) {
		service, n := serve(t, c), *records
		maxDelay := *spread
		if maxDelay == 0 {
			maxDelay = 4*time.Second + time.Duration(n/20)*time.Millisecond
		}
		cl := c.Client(t, kgo.ConsumeTopics(target), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer cl.Close()
		began := time.Now()
		go write(t.Context(), t, cl, n, maxDelay)
		got := arrivals{times: make([]uint8, n)}
		limit := time.Now().Add(maxDelay + 3*time.Minute + time.Duration(n)*time.Millisecond/2)
		for killed := 0; got.distinct < n; {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			fetches := cl.PollFetches(ctx)
			cancel()
			now := time.Now()
			fetches.EachRecord(func(r *kgo.Record) { got.add(r, now) })
			if killed < *kills && got.distinct >= (killed+1)*n/(*kills+2) {
				killed++
				service.Kill()
				service.Start()
			}
			if now.After(limit) {
				t.Fatalf("%d of %d records have arrived after %s, with %d kills", got.distinct, n, time.Since(began), killed)
			}
		}
		took := time.Since(began)
		for quiet := time.Now().Add(2 * time.Second); time.Now().Before(quiet); { // wait for duplicates
			ctx, cancel := context.WithDeadline(t.Context(), quiet)
			now := time.Now()
			fetches := cl.PollFetches(ctx)
			cancel()
			fetches.EachRecord(func(r *kgo.Record) { got.add(r, now) })
		}
		if len(got.late) != n || got.early > 0 {
			t.Errorf("%d records arrived %d times, %d of them early", n, len(got.late), got.early)
		}
		t.Logf("%d records with delays up to %s, %d kills: each once after %s; p50 %s late, p99 %s", n, maxDelay, *kills, took.Round(time.Millisecond), got.percentile(0.5), got.percentile(0.99))
	})
}

func write(ctx context.Context, t *testing.T, cl *kgo.Client, n int, maxDelay time.Duration) {
	for i := range n {
		due := time.Now().Add(rand.N(maxDelay))
		r := &kgo.Record{Topic: target, Key: fmt.Append(nil, i), Value: value(i, due)}
		cl.Produce(ctx, delay.Until(r, due), func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				t.Errorf("write: %v", err)
			}
		})
	}
}

// TestLateness measures lateness under light load and compares it with a naive poller. On a busy machine both are
// late, so only early deliveries fail the test.
func TestLateness(t *testing.T) {
	forEachBroker(t, func(t *testing.T, c *rig.Cluster) {
		serve(t, c)
		const warmup, wait = 100, 400 * time.Millisecond
		n := warmup + *samples
		go poll(t, c, wait)
		cl := c.Client(t, kgo.ProducerLinger(0), kgo.ConsumeTopics(target, polled), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer cl.Close()
		go func() {
			for i := range n {
				due := time.Now().Add(wait)
				cl.Produce(t.Context(), delay.Until(&kgo.Record{Topic: target, Value: value(i, due)}, due), nil)
				cl.Produce(t.Context(), &kgo.Record{Topic: naive, Value: value(i, due)}, nil)
				if i < warmup {
					time.Sleep(10 * time.Millisecond)
				} else {
					time.Sleep(*sampleInterval)
				}
			}
		}()
		timerP99 := make(chan time.Duration, 1)
		go func() { timerP99 <- timerLateness() }()
		ours, theirs := arrivals{warmup: warmup, times: make([]uint8, n)}, arrivals{warmup: warmup, times: make([]uint8, n)}
		for ours.distinct < n || theirs.distinct < n {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute+*sampleInterval)
			fetches := cl.PollFetches(ctx)
			cancel()
			if err := fetches.Err0(); err != nil {
				t.Fatalf("%d and %d of %d have arrived: %v", ours.distinct, theirs.distinct, n, err)
			}
			now := time.Now()
			fetches.EachRecord(func(r *kgo.Record) {
				if r.Topic == polled {
					theirs.add(r, now)
				} else {
					ours.add(r, now)
				}
			})
		}
		idle := <-timerP99
		t.Logf("p50 %s, p99 %s late; a poller: p50 %s, p99 %s; a timer of this machine: p99 %s",
			ours.percentile(0.5), ours.percentile(0.99), theirs.percentile(0.5), theirs.percentile(0.99), idle.Round(100*time.Microsecond))
		if ours.early > 0 {
			t.Errorf("%d records were early", ours.early)
		}
	})
}

// timerLateness returns the p99 lateness of a plain timer on this machine.
func timerLateness() time.Duration {
	var late []time.Duration
	for range 300 {
		began := time.Now()
		time.Sleep(10 * time.Millisecond)
		late = append(late, time.Since(began)-10*time.Millisecond)
	}
	slices.Sort(late)
	return late[len(late)*99/100]
}

// The topics of the poller.
const naive, polled = "naive", "polled"

// poll is the naive poller: it sleeps until each record is due and then forwards it.
func poll(t *testing.T, c *rig.Cluster, wait time.Duration) {
	cl := c.Client(t, kgo.ProducerLinger(0), kgo.ConsumeTopics(naive), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	for t.Context().Err() == nil {
		for _, r := range cl.PollFetches(t.Context()).Records() {
			for time.Now().UnixMilli() < int64(binary.BigEndian.Uint64(r.Value[8:])) {
				time.Sleep(wait / 4)
			}
			cl.ProduceSync(t.Context(), &kgo.Record{Topic: polled, Value: r.Value})
		}
	}
}
