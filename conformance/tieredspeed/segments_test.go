package tieredspeed

import (
	"flag"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
)

var segments = flag.Int("segments", 0, "the remote segments of TestManySegments; 0 skips it")

// TestManySegments compares the start and the memory of a broker with many remote segments to one with few. The store is a directory.
func TestManySegments(t *testing.T) {
	if *segments == 0 {
		t.Skip("-segments is not set")
	}
	const partitions = 10
	sizes := []int{10 * partitions, *segments}
	var brokers []broker
	for _, n := range sizes {
		b := startBroker(t, testkit.MemDir(t), "weir.remote.storage.url="+testkit.MemDir(t))
		b.create(topic, partitions, "remote.storage.enable=true", "local.retention.bytes=0", "segment.bytes=1024")
		began := time.Now()
		b.fill(partitions, n, 600, 1000) // a segment for each record
		b.awaitOffload(0)
		t.Logf("%d segments were written and offloaded in %v", n, time.Since(began).Round(time.Second))
		b.Stop()
		brokers = append(brokers, b)
	}
	starts, peaks := make([][]float64, len(sizes)), make([][]float64, len(sizes))
	for range *rounds {
		for i, b := range brokers {
			starts[i] = append(starts[i], b.restart().Seconds())
			b.consume(100)
			<-time.After(10 * time.Second) // the sweep after a start reads all pages, and lists all objects
			peaks[i] = append(peaks[i], b.peakMegabytes())
			b.Stop()
		}
	}
	for i, n := range sizes {
		t.Logf("%d segments: ready after %.0f ms, peak memory %.0f MB", n, 1000*median(starts[i]), median(peaks[i]))
	}
}

// restart starts a stopped broker, and returns how long it takes to be ready.
func (b broker) restart() time.Duration {
	before, began := b.Printed("is ready"), time.Now()
	b.Start()
	for tick := time.Tick(time.Millisecond); b.Printed("is ready") == before && time.Since(began) < time.Minute; {
		<-tick
	}
	return time.Since(began)
}
