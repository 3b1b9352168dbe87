package postgres

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var paceChanges = flag.Int("pace", 0, "number of changes in the speed comparison with Debezium; 0 skips it")

// measurement is the throughput, latency and memory use of a connector.
type measurement struct {
	perCPU   float64 // changes per second of the worker's CPU time
	p50, p99 time.Duration
	memory   string
}

// TestPace measures Weir's connector and Debezium's, one after the other, on the same changes. It measures the worker's
// CPU time while it catches up, and the latency from a transaction to a consumer. Debezium polls every millisecond,
// which is its fastest setting.
func TestPace(t *testing.T) {
	if *paceChanges == 0 {
		t.Skip("set -pace to a number of changes")
	}
	var ours, theirs measurement
	t.Run("debezium", func(t *testing.T) {
		w, pid := debezium(t, "offset.flush.interval.ms=1000")
		theirs = measure(t, w, pid)
	})
	t.Run("weir", func(t *testing.T) {
		w := startWorker(t)
		ours = measure(t, w, w.PID())
	})
	if theirs.perCPU == 0 || ours.perCPU == 0 {
		t.FailNow()
	}
	for name, p := range map[string]measurement{"debezium": theirs, "weir": ours} {
		t.Logf("%-8s %.0f changes a CPU second, p50 %v, p99 %v, %s", name, p.perCPU, p.p50, p.p99, p.memory)
	}
	if ours.perCPU < 3*theirs.perCPU {
		t.Errorf("%.1f times Debezium's changes for the same CPU time, want 3", ours.perCPU/theirs.perCPU)
	}
	if ours.p99 >= theirs.p99 {
		t.Errorf("p99 is %v, Debezium's %v", ours.p99, theirs.p99)
	}
}

func measure(t *testing.T, w *worker, pid int) (p measurement) {
	db := open(t)
	db.run("CREATE TABLE items (id bigint PRIMARY KEY, name text NOT NULL, price numeric(9, 2), at timestamptz NOT NULL, sent bigint)")
	w.create("pace", db.source(config{"poll.interval.ms": 1, "table.include.list": "public.items", "publication.autocreate.mode": "filtered", "plugin.name": "pgoutput"}))
	db.awaitStreams(1)
	r := w.reader(db.name + ".public.items")
	last := 0
	// write inserts and updates rows, 100 changes in each transaction, and waits until the topic has them.
	write := func(changes int) {
		go func() {
			for id := last; id < last+changes/2; id += 50 {
				_, err := db.Exec(fmt.Sprintf(`INSERT INTO items SELECT id, 'item ' || id, id / 7.0, now() FROM generate_series(%d, %d) id;
					UPDATE items SET price = price + 1 WHERE id BETWEEN %[1]d AND %[2]d`, id, id+49))
				if err != nil {
					t.Error(err)
					return
				}
			}
		}()
		r.count(changes)
		last += changes / 2
	}
	write(*paceChanges / 4) // warm up the JIT compiler
	before := cpuTime(t, pid)
	write(*paceChanges)
	p.perCPU = float64(*paceChanges) / (cpuTime(t, pid) - before).Seconds()
	p.memory = memory(t, pid)
	p.p50, p.p99 = latencies(t, db, r, last)
	return p
}

// count reads n records.
func (r *reader) count(n int) {
	r.t.Helper()
	ctx, stop := context.WithTimeout(r.t.Context(), 3*time.Minute)
	defer stop()
	for got := 0; got < n; {
		got += r.PollFetches(ctx).NumRecords()
		if ctx.Err() != nil {
			r.t.Fatalf("%d of %d changes after 3 minutes", got, n)
		}
	}
}

// latencies writes one row every 2 ms for 20 s, each in its own transaction, and returns their latency to a consumer.
func latencies(t *testing.T, db *database, r *reader, first int) (p50, p99 time.Duration) {
	const rows = 10_000
	go func() {
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for id := first; id < first+rows; id++ {
			<-tick.C
			if _, err := db.Exec("INSERT INTO items VALUES ($1, 'x', 1, now(), $2)", id, time.Now().UnixMicro()); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	all := make([]time.Duration, 0, rows)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	for len(all) < rows {
		fetches := r.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d rows after 2 minutes", len(all), rows)
		}
		now := time.Now().UnixMicro()
		fetches.EachRecord(func(r *kgo.Record) {
			sent, _ := parse(t, r).After["sent"].(float64)
			all = append(all, time.Duration(now-int64(sent))*time.Microsecond)
		})
	}
	slices.Sort(all)
	return all[rows/2], all[rows*99/100]
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(text)[strings.LastIndexByte(string(text), ')')+1:])
	var ticks int64
	for _, field := range fields[11:13] { // user and system, in hundredths of a second
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

func memory(t *testing.T, pid int) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "VmRSS:")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(line)
}
