//go:build integration

package streams_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
)

// countLines counts the lines of each key in windows of every kind, until all are read.
func (w *wordCount) countLines(stateDir string) {
	w.t.Helper()
	b := streams.NewBuilder()
	lines := streams.GroupByKey(from(b, w.prefix+"-lines"))
	for _, t := range []*streams.Table[streams.Windowed[string], int64]{
		lines.WindowedBy(streams.Tumbling(time.Minute).Grace(0)).Count(),
		lines.WindowedBy(streams.Sliding(time.Minute).Grace(0)).Count(),
		lines.WindowedBySession(streams.Sessions(time.Minute)).Count(),
		streams.Cogroup(lines, countOne).WindowedBy(streams.Hopping(time.Hour, time.Hour).Grace(0)).Aggregate(zero, digits{}),
	} {
		t.ToStream().To(w.prefix+"-counts", windowText{}, digits{})
	}
	topology, err := b.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: w.prefix, Brokers: w.brokers, StateDir: stateDir, Guarantee: w.guarantee, DisableTransactions: w.guarantee == streams.AtLeastOnce,
		CommitInterval: 50 * time.Millisecond, LeaveOnStop: true, Logger: slog.New(slog.NewTextHandler(w.t.Output(), nil)),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.run(app)
}

// TestLateLinesAfterARestart checks that a line that is hours late does not change closed windows after a restart, with
// the same or an empty state directory.
func TestLateLinesAfterARestart(t *testing.T) {
	t.Parallel() // it mostly waits
	for _, g := range []streams.Guarantee{streams.AtLeastOnce, streams.ExactlyOnceV2} {
		for _, moved := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, moved=%v", g, moved), func(t *testing.T) {
				t.Parallel()
				w := wordCountOn(t, embedded(t), g)
				began := time.Now().Add(-6 * time.Hour).Truncate(time.Hour)
				send := func(key string, after time.Duration) {
					t.Helper()
					r := &kgo.Record{Topic: w.prefix + "-lines", Key: []byte("a"), Value: []byte(key), Timestamp: began.Add(after)}
					if err := w.cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
						t.Fatal(err)
					}
				}
				for range 3 {
					send("x", 2*time.Second)
				}
				send("x", 3*time.Hour)
				w.countLines(w.dir)
				send("late", 2*time.Second)
				send("x", 4*time.Hour)
				if moved {
					w.dir = t.TempDir()
				}
				w.countLines(w.dir)
				want, got := map[string]string{}, map[string]string{}
				for after, n := range map[time.Duration]string{2 * time.Second: "3", 3 * time.Hour: "1", 4 * time.Hour: "1"} {
					at := began.Add(after).UnixMilli()
					hour, minute := at/3_600_000*3_600_000, at/60_000*60_000
					for _, span := range [][2]int64{{minute, minute + 60_000}, {hour, hour + 3_600_000}, {at - 60_000, at}, {at, at}} {
						want[fmt.Sprintf("a[%d,%d)", span[0], span[1])] = n
					}
				}
				w.read("counts", func(r *kgo.Record) { got[string(r.Key)] = string(r.Value) })
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("windows (-want +got):\n%s", diff)
				}
			})
		}
	}
}
