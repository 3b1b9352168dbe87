package cdc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// Workload writes to a table that a running connector captures.
type Workload struct {
	Topic string
	// Batch inserts the 50 rows that begin with an ID and updates them, in one transaction.
	Batch func(firstID int) error
	// Single inserts one row with a value in its column "sent".
	Single func(id int, sent int64) error
	// Sent returns that value from a record's value. If it is nil, the value is a change event of Debezium.
	Sent func(value []byte) (int64, error)
}

// Backlog is data that exists before its connector does, such as the rows of a snapshot.
type Backlog struct {
	Name string
	// Prepare writes the data for n records, and returns their topic and the configuration of a connector that sends them.
	Prepare func(t *testing.T, n int) (topic string, config map[string]any)
}

// Pace is a speed comparison of one of Weir's connectors with a judge.
type Pace struct {
	Judge     Judge   // [Debezium] if it is not set
	Changes   int     // for the CPU time
	Singles   int     // rows for the latency
	MinRatio  float64 // of the changes per CPU second
	MaxMemory int     // the peak of Weir's worker in MB; 0 for no limit
	// AnyLatency makes the latency a figure without a target.
	AnyLatency bool
	// Backlogs are measured with Changes records each. Weir's memory is also measured with ten times as many.
	Backlogs []Backlog
	// Start creates the table and the connector, and waits until it streams.
	Start func(t *testing.T, w *Worker) Workload
}

// measurement is the throughput and latency of a connector.
type measurement struct {
	perCPU   float64 // changes per second of the worker's CPU time
	p50, p99 time.Duration
	backlogs []float64 // perCPU for each backlog
}

// Compare measures both connectors, one after the other, on the same changes: the worker's CPU time while it catches up,
// and the latency from a transaction to a consumer. It also measures Weir's worker while nothing changes. The targets refer
// to the judge's default, at-least-once; its figures with exactly-once, the guarantee that Weir gives, are only reported.
func (p Pace) Compare(t *testing.T) {
	var ours, theirs measurement
	judge := cmp.Or(p.Judge, Debezium())
	t.Run(judge.Name, func(t *testing.T) {
		w, pid := judge.Start(t, "offset.flush.interval.ms=1000")
		theirs = p.measure(t, w, pid)
	})
	t.Run(judge.Name+"-exactly-once", func(t *testing.T) {
		w, pid := judge.Start(t, "offset.flush.interval.ms=1000", "exactly.once.source.support=enabled")
		p.measure(t, w, pid)
	})
	t.Run("weir", func(t *testing.T) {
		w := StartWorker(t)
		ours = p.measure(t, w, w.PID())
		const idle = 10 * time.Second
		before := rig.CPUTime(t, w.PID())
		time.Sleep(idle)
		percent := 100 * float64(rig.CPUTime(t, w.PID())-before) / float64(idle)
		t.Logf("idle: %.1f %% of a core", percent)
		if percent >= 1 {
			t.Error("want less than 1 %")
		}
		for _, b := range p.Backlogs {
			b.measure(t, w, w.PID(), 10*p.Changes)
		}
		if peak := memory(t, w.PID(), "VmHWM"); p.MaxMemory > 0 && peak > p.MaxMemory {
			t.Errorf("the peak memory is %d MB, want at most %d", peak, p.MaxMemory)
		}
	})
	if theirs.perCPU == 0 || ours.perCPU == 0 {
		t.Fatal("the comparison needs the figures of both connectors")
	}
	check := func(what string, ratio float64) {
		t.Logf("%s: %.1f times the records of %s for the same CPU time", what, ratio, judge.Name)
		if ratio < p.MinRatio {
			t.Errorf("%s: want %v times", what, p.MinRatio)
		}
	}
	check("stream", ours.perCPU/theirs.perCPU)
	for i := range min(len(ours.backlogs), len(theirs.backlogs)) {
		check(p.Backlogs[i].Name, ours.backlogs[i]/theirs.backlogs[i])
	}
	if !p.AnyLatency && ours.p99 >= theirs.p99 {
		t.Errorf("p99 is %v, and %v for %s", ours.p99, theirs.p99, judge.Name)
	}
}

// measure returns the records per second of the worker's CPU time.
func (b Backlog) measure(t *testing.T, w *Worker, pid, n int) float64 {
	topic, config := b.Prepare(t, n)
	r, before := w.Reader(topic), rig.CPUTime(t, pid)
	w.Create(topic, config)
	r.count(n)
	perCPU := float64(n) / (rig.CPUTime(t, pid) - before).Seconds()
	t.Logf("%s of %d: %.0f records a CPU second, peak %d MB", b.Name, n, perCPU, memory(t, pid, "VmHWM"))
	if status, text := w.Request("DELETE", "/connectors/"+topic, nil); status != http.StatusNoContent {
		t.Fatal(status, text)
	}
	return perCPU
}

func (p Pace) measure(t *testing.T, w *Worker, pid int) (m measurement) {
	load := p.Start(t, w)
	r, next := w.Reader(load.Topic), 0
	// write makes changes, and waits until the topic has them.
	write := func(changes int) {
		first, batches := next, changes/100
		next += 50 * batches
		go func() {
			for i := range batches {
				if err := load.Batch(first + 50*i); err != nil {
					t.Error(err)
					return
				}
			}
		}()
		r.count(100 * batches)
	}
	write(p.Changes / 4) // warm up the JIT compiler
	before := rig.CPUTime(t, pid)
	write(p.Changes)
	m.perCPU = float64(p.Changes) / (rig.CPUTime(t, pid) - before).Seconds()
	resident := memory(t, pid, "VmRSS")
	m.p50, m.p99 = latencies(t, load, r, next, p.Singles)
	t.Logf("%.0f changes a CPU second, p50 %v, p99 %v, %d MB, peak %d MB", m.perCPU, m.p50, m.p99, resident, memory(t, pid, "VmHWM"))
	for _, b := range p.Backlogs {
		m.backlogs = append(m.backlogs, b.measure(t, w, pid, p.Changes))
	}
	return m
}

// count reads n records.
func (r *Reader) count(n int) {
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

// latencies writes one row every 2 ms, each in its own transaction, and returns their latency to a consumer.
func latencies(t *testing.T, load Workload, r *Reader, first, rows int) (p50, p99 time.Duration) {
	go func() {
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for id := first; id < first+rows; id++ {
			<-tick.C
			if err := load.Single(id, time.Now().UnixMicro()); err != nil {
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
			sent, err := load.sent(r.Value)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, time.Duration(now-sent)*time.Microsecond)
		})
	}
	slices.Sort(all)
	return all[rows/2], all[rows*99/100]
}

func (l Workload) sent(value []byte) (int64, error) {
	if l.Sent != nil {
		return l.Sent(value)
	}
	var change struct{ After struct{ Sent int64 } }
	err := json.Unmarshal(value, &change)
	return change.After.Sent, err
}

// memory returns a figure from the status of a process, in MB.
func memory(t *testing.T, pid int, name string) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), name+":")
	var kB int
	if _, err := fmt.Sscan(rest, &kB); err != nil {
		t.Fatal(err)
	}
	return kB / 1000
}
