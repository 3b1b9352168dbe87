package backupspeed

import (
	"context"
	"flag"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

var points = flag.Int("points", 0, "the restore points over which TestRequests counts; 0 skips it")

const (
	slowPartitions = 1000
	recordInterval = 3 * time.Second // in each partition
)

// counter counts requests by method and directory.
type counter struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *counter) add(r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[r.Method+" "+path.Dir(r.URL.Path)]++
}

// reset returns the counts since the last call, and their sum.
func (c *counter) reset() (counts map[string]int, sum int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts, c.counts = c.counts, map[string]int{}
	for n := range maps.Values(counts) {
		sum += n
	}
	return counts, sum
}

// TestRequests counts what a point of many slow partitions costs, once each new point makes an old one expire.
func TestRequests(t *testing.T) {
	if *points == 0 {
		t.Skip("-points is not set")
	}
	client, _ := startMinIO(t)
	requests, proxy := counter{counts: map[string]int{}}, httputil.NewSingleHostReverseProxy(client.EndpointURL())
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.add(r)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	source, metrics := startBroker(t), rig.FreeAddr(t)
	source.createTopic(t, slowPartitions)
	trickle(t, source.client)
	backup := rig.Spawn(t, func() bool { return true }, "backup", "run", "s3://"+bucket+"/weir", "--s3-endpoint", front.URL,
		"--interval", "3s", "--keep", "7s", "--listen", metrics, "-b", source.addr)
	await := func(n int) { rig.Wait(t, "a point", func() bool { return backup.Printed("; topics: ") >= n }) }
	const warmUp = 5
	await(warmUp)
	requests.reset()
	var holds []float64
	most, all, cpu, began := 0, map[string]int{}, rig.CPUTime(t, backup.PID()), time.Now()
	for i := range *points {
		await(warmUp + i + 1)
		counts, sum := requests.reset()
		for kind, n := range counts {
			all[kind] += n
		}
		most, holds = max(most, sum), append(holds, 1000*readMetric(t, metrics, "weir_backup_hold_seconds"))
	}
	slices.Sort(holds)
	t.Logf("at most %d requests per point; for %d points %v; %.0f %% of a core; load %s", most, *points, all,
		100*(rig.CPUTime(t, backup.PID())-cpu).Seconds()/time.Since(began).Seconds(), load(t))
	t.Logf("commits were held for %.1f ms, the median of %.1f", holds[len(holds)/2], holds)
	if most == 0 || most >= 20 {
		t.Error("want under 20 requests")
	}
	if kept := readMetric(t, metrics, "weir_backup_points"); kept >= warmUp {
		t.Errorf("%.0f points are kept, so they do not expire", kept)
	}
	if stored := readMetric(t, metrics, "weir_backup_stored_bytes"); stored < float64(*points*slowPartitions*100) {
		t.Errorf("only %.0f bytes are stored, so the partitions were idle", stored)
	}
}

// trickle writes to the partitions in turn until the test ends.
func trickle(t *testing.T, producer *kgo.Client) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		value := []byte(strings.Repeat("x", 100))
		for n, began := 0, time.Now(); t.Context().Err() == nil; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * recordInterval / slowPartitions)))
			producer.Produce(context.WithoutCancel(t.Context()), &kgo.Record{Topic: topic, Partition: int32(n % slowPartitions), Value: value}, nil)
		}
	})
}

func readMetric(t *testing.T, addr, name string) float64 {
	resp, err := http.Get("http://" + addr + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	match := regexp.MustCompile(`(?m)^` + name + `\{.*\} (\S+)$`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s is not in:\n%s", name, text)
	}
	value, err := strconv.ParseFloat(string(match[1]), 64)
	check(t, err)
	return value
}
