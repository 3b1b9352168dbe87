package resize_test

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

var rows = flag.Int("rows", 50_000, "the number of rows that BenchmarkResize moves")

// BenchmarkResize compares a resize from 4 to 6 partitions with a restore of the same rows. The broker runs in the same process.
//
//	TEST_FULL=1 go test ./streams/internal/resize -run '^$' -bench Resize -benchtime 1x -rows 5000000
func BenchmarkResize(b *testing.B) {
	for range b.N {
		brokers, shutdown, err := testcluster.Broker(b.Context(), b.TempDir())
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = shutdown() })
		r := newRigOn(b, brokers, map[string]int32{"in": 4}, func(b *streams.Builder) {
			streams.TableFrom(b, "in", serde.String(), serde.String(), streams.Store("counts"))
		})
		r.config.StateDir = b.TempDir()
		r.drain()
		for i := 0; i < *rows; {
			var records []*kgo.Record
			for ; i < *rows && len(records) < 50_000; i++ {
				row := record(changelog, fmt.Sprintf("key-%012d", i), fmt.Sprintf(`{"id":%d,"name":"customer %x","balance":%d}`, i, i*2654435761, i%9973))
				row.Partition = streams.KeyPartition(row.Key, 4)
				records = append(records, row)
			}
			r.send(records...)
		}
		start := time.Now()
		r.drain()
		restore := time.Since(start)

		runtime.GC()
		o, peak := to(6), uint64(0)
		o.OnProgress = func(streams.ResizeProgress) {
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			peak = max(peak, m.HeapInuse)
		}
		start = time.Now()
		if plan := r.resize(o); plan[1].Records != int64(*rows) {
			b.Fatalf("the plan is\n%s", plan)
		}
		resize := time.Since(start)
		b.ReportMetric(restore.Seconds(), "restore-s")
		b.ReportMetric(resize.Seconds(), "resize-s")
		b.ReportMetric(resize.Seconds()/restore.Seconds(), "x-restore")
		b.ReportMetric(float64(peak)/1e6, "heap-MB")
	}
}
