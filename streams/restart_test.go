package streams_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/processor"
)

// restartableTask is a task that can crash and restart. It keeps what Kafka and a disk would keep: the committed offset,
// the changelogs and the database.
type restartableTask struct {
	topo      *streams.Topology
	disk      statestore.DB
	logs      map[string][]processor.Message // changelogs, as committed
	committed task.Offset                    // as committed
	in        []processor.Message
	timed     bool // the task has a watermark, and ticks

	emitInterval time.Duration

	task *task.Task
	sent []processor.Message // not committed
	out  []string            // committed
}

// tester is a *testing.T or a *rapid.T.
type tester interface {
	Helper()
	Fatal(args ...any)
}

func newRestartableTask(t tester, build func(b *builder)) *restartableTask {
	t.Helper()
	b := streams.NewBuilder()
	build(b)
	topo, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	l := &restartableTask{topo: topo, logs: map[string][]processor.Message{}, committed: task.Offset{TopicPartition: task.TopicPartition{Topic: "in"}}}
	if l.disk, err = statestore.Memory().Open(""); err != nil {
		t.Fatal(err)
	}
	l.start(t)
	return l
}

// Send implements task.Collector.
func (rt *restartableTask) Send(o *host.Outgoing) error {
	rt.sent = append(rt.sent, sentMessage(o))
	return nil
}

// sentMessage copies a record, whose memory the task reuses.
func sentMessage(o *host.Outgoing) processor.Message {
	m := processor.Message{Topic: o.Topic, Key: bytes.Clone(o.Key), Value: bytes.Clone(o.Value), Timestamp: o.Timestamp}
	for _, h := range o.Headers {
		m.Headers = append(m.Headers, processor.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return m
}

// start opens the task as a new process would, and resumes from the committed offset.
func (rt *restartableTask) start(t tester) {
	t.Helper()
	memory, err := statestore.Memory().Open("")
	if err != nil {
		t.Fatal(err)
	}
	rt.sent = nil
	o := task.Options{ApplicationID: "app", Disk: rt.disk, Memory: memory, Collector: rt, EmitInterval: rt.emitInterval}
	if g := (*wiring.Topology)(rt.topo).Graph(); rt.timed {
		o.Timeline = watermark.NewTimeline(watermark.NewPlan("app", g), &g.Subtopologies[0], nil)
	}
	if rt.task, err = task.New(rt.topo, processor.TaskID{}, o); err != nil {
		t.Fatal(err)
	}
	rt.task.Resume(rt.committed, rt.committed.Metadata != "")
	for _, c := range rt.task.Changelogs() {
		log := rt.logs[c.Topic]
		if err := rt.task.Restore(c.Topic, log[max(0, c.Position):], int64(len(log))); err != nil {
			t.Fatal(err)
		}
	}
	if err := rt.task.Load(); err != nil {
		t.Fatal(err)
	}
	if err := rt.task.Start(); err != nil {
		t.Fatal(err)
	}
	for i := int(rt.committed.Offset); i < len(rt.in); i++ {
		rt.process(t, rt.in[i])
	}
}

func (rt *restartableTask) process(t tester, m processor.Message) {
	t.Helper()
	if err := rt.task.Enqueue(&m); err != nil {
		t.Fatal(err)
	}
	for more := true; more; {
		var err error
		if more, err = rt.task.ProcessNext(); err != nil {
			t.Fatal(err)
		}
	}
}

// pipe processes records written as key@time or key=value@time.
func (rt *restartableTask) pipe(t tester, recs string) {
	t.Helper()
	for w := range strings.FieldsSeq(recs) {
		var at int64
		row, rest, _ := strings.Cut(w, "@")
		if _, err := fmt.Sscan(rest, &at); err != nil {
			t.Fatal(err)
		}
		key, value, given := strings.Cut(row, "=")
		if !given {
			value = "v"
		}
		m := processor.Message{Topic: "in", Offset: int64(len(rt.in)), Key: []byte(key), Value: []byte(value), Timestamp: at}
		rt.in = append(rt.in, m)
		rt.process(t, m)
	}
}

// commit commits everything that was processed.
func (rt *restartableTask) commit(t tester) {
	t.Helper()
	offsets, err := rt.task.PrepareCommit(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range offsets {
		rt.committed = o
	}
	acked := map[string]int64{}
	for _, m := range rt.sent {
		if !strings.HasSuffix(m.Topic, "-changelog") {
			rt.out = append(rt.out, fmt.Sprintf("%s=%s@%d", m.Key, m.Value, m.Timestamp))
			continue
		}
		m.Offset = int64(len(rt.logs[m.Topic]))
		rt.logs[m.Topic] = append(rt.logs[m.Topic], m)
		acked[m.Topic] = m.Offset
	}
	rt.sent = nil
	if err := rt.task.Applied(acked); err != nil {
		t.Fatal(err)
	}
}

// crash restarts the task. Uncommitted work is lost, and so is the disk if wipe is set.
func (rt *restartableTask) crash(t tester, wipe bool) {
	t.Helper()
	if err := rt.task.Close(); err != nil {
		t.Fatal(err)
	}
	if wipe {
		var err error
		if rt.disk, err = statestore.Memory().Open(""); err != nil {
			t.Fatal(err)
		}
	}
	rt.start(t)
}

func bufferingTopologies() map[string]func(b *builder) {
	ms := time.Millisecond
	byKey := func(b *builder) *streams.Grouped[string, string] { return streams.GroupByKey(from(b, "in")) }
	return map[string]func(b *builder){
		"time windows on close": func(b *builder) {
			showWindows(byKey(b).WindowedBy(streams.Tumbling(10*ms).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(), digits{})
		},
		"sliding windows on close": func(b *builder) {
			showWindows(byKey(b).WindowedBy(streams.Sliding(10*ms).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(), digits{})
		},
		"sessions on close": func(b *builder) {
			showWindows(byKey(b).WindowedBySession(streams.Sessions(10*ms)).EmitStrategy(streams.OnWindowClose).Count(), digits{})
		},
		"suppressed until closed": func(b *builder) {
			showWindows(byKey(b).WindowedBy(streams.Tumbling(10*ms).Grace(0)).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded())), digits{})
		},
		"join with late rows": func(b *builder) {
			s := from(b, "in")
			counts := streams.GroupByKey(s).Count(store("c"), streams.Versioned(time.Second))
			join := func(_, v string, n int64) string { return v + strconv.FormatInt(n, 10) }
			to(streams.JoinTable(s, counts, join, streams.Grace(20*ms)), "out", str)
		},
		"join of tables": func(b *builder) {
			g := byKey(b)
			count := streams.MapTableValues(g.Count(), func(_ string, n int64) string { return strconv.FormatInt(n, 10) })
			show(streams.OuterJoinTables(count, streams.Aggregate(g, empty, list, str), leftAndRight, store("j")), str)
		},
		"suppressed for a time": func(b *builder) {
			show(byKey(b).Count(streams.NoCache()).Suppress(streams.UntilTimeLimit(10*ms, streams.Unbounded())), digits{})
		},
	}
}

// TestPendingResultsSurviveACrash crashes a task at every point between commits, with and without losing its disk. The
// committed results must equal those of a run without a crash: no buffered result is lost, and none is emitted twice.
func TestPendingResultsSurviveACrash(t *testing.T) {
	recs := strings.Fields("a@11 b@12 a@15 b@31 a@33 c@34 a@75 b@76 a@77 c@500 a@501 b@900 a@1500")
	for name, build := range bufferingTopologies() {
		for _, wipe := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s wipe=%v", name, wipe), func(t *testing.T) {
				want := newRestartableTask(t, build)
				for _, r := range recs {
					want.pipe(t, r)
					want.commit(t)
				}
				if len(want.out) < 5 {
					t.Fatalf("only %v came out", want.out)
				}
				for at := range recs {
					l := newRestartableTask(t, build)
					for i, r := range recs {
						l.pipe(t, r)
						if i == at {
							l.crash(t, wipe) // with this record in flight
						}
						if i%2 == 0 || i >= at {
							l.commit(t)
						}
					}
					got, all := slices.Sorted(slices.Values(l.out)), slices.Sorted(slices.Values(want.out))
					if diff := cmp.Diff(all, got); diff != "" {
						t.Fatalf("crash at record %d: %s", at, diff)
					}
				}
			})
		}
	}
}
