package runtime

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
)

// newPatternCounter returns a program that counts the records of topics that match a pattern.
func newPatternCounter(t *testing.T) *tasktest.Counter {
	t.Helper()
	b := graph.NewBuilder()
	must(t, b.AddPattern("source", graph.NewPattern(regexp.MustCompile("in.*|dlq.*|app.*|sys"))))
	must(t, b.AddProcessor("count", "source"))
	must(t, b.AddStore(graph.Store{Name: "counts", Timestamped: true, Logged: true, Cached: true, Persistent: true}))
	must(t, b.Connect("count", "counts"))
	must(t, b.AddSource("named", "other"))
	return &tasktest.Counter{Topology: b.Build()}
}

func TestLayoutOfPatterns(t *testing.T) {
	l := NewLayout("app", newPatternCounter(t).Topology)
	got := l.Tasks(map[string]int32{"other": 1, "in2": 2, "in": 1, "foreign": 3})
	want := []TaskSpec{
		{taskID(0, 0), []TopicPartition{{Topic: "in", Partition: 0}, {Topic: "in2", Partition: 0}}},
		{taskID(0, 1), []TopicPartition{{Topic: "in2", Partition: 1}}},
		{taskID(1, 0), []TopicPartition{{Topic: "other", Partition: 0}}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if l.Named("in") || !l.Named("other") {
		t.Error("Named returned the wrong result")
	}
}

func TestPrepareFindsWhatPatternsMatch(t *testing.T) {
	g := newPatternCounter(t).Topology
	a := &fakeAdmin{cluster: newCluster(), names: map[string]Topic{
		"other": {Name: "other", Partitions: 1}, "dlq.app": {Name: "dlq.app", Partitions: 9}, "sys": {Name: "sys", Partitions: 9, Internal: true},
	}}
	o := SetupOptions{DeadLetters: "dlq.app"}
	prepared := func(s *Setup, err error, tasks int, topics ...string) {
		t.Helper()
		must(t, err)
		if len(s.Tasks) != tasks || !slices.Equal(s.Topics, topics) || !slices.Equal(s.Changelogs, []string{changelogTopic}) {
			t.Fatalf("setup %+v", s)
		}
	}
	empty, err := Prepare(t.Context(), a, "app", g, o)
	prepared(empty, err, 1, "other")
	if _, topic := a.names[changelogTopic]; topic {
		t.Error("a changelog was created although there is no task")
	}
	a.names["in1"] = Topic{Name: "in1", Partitions: 3}
	first, err := empty.Renew(t.Context(), a, "app", g, o)
	prepared(first, err, 4, "in1", "other")
	if a.names[changelogTopic].Partitions != 3 || first.TopicIDs[changelogTopic] == "" {
		t.Errorf("the changelog is %+v, its id %v", a.names[changelogTopic], first.TopicIDs)
	}
	if same, err := first.Renew(t.Context(), a, "app", g, o); same != first || err != nil {
		t.Errorf("without changes: %v, %v", same, err)
	}
	delete(a.names, "in1")
	a.names["in2"] = Topic{Name: "in2", Partitions: 3}
	second, err := first.Renew(t.Context(), a, "app", g, o)
	prepared(second, err, 4, "in2", "other")
	a.names["in3"] = Topic{Name: "in3", Partitions: 4}
	if _, err := second.Renew(t.Context(), a, "app", g, o); !errors.Is(err, ErrPartitions) {
		t.Errorf("a topic that needs more tasks than there is state gave %v", err)
	}
	a.failing = errors.New("boom")
	for _, f := range []func() (*Setup, error){
		func() (*Setup, error) { return second.Renew(t.Context(), a, "app", g, o) },
		func() (*Setup, error) { return Prepare(t.Context(), a, "app", g, o) },
	} {
		if _, err := f(); !errors.Is(err, a.failing) {
			t.Errorf("got %v", err)
		}
	}
}

// A task with a pattern source gains a partition and loses one, and each time continues from its last commit.
func TestPatternTopicsAreAddedAndRemoved(t *testing.T) {
	inBubble(t, func(b *fixture) {
		b.prog.Topology = newPatternCounter(t).Topology
		b.o.Setup = &Setup{Layout: NewLayout("app", b.prog.Topology), Topics: []string{"in", "other"}}
		b.start() // with "in" and "in2"
		b.w.Adopt(&Setup{Layout: b.o.Setup.Layout, Topics: []string{"in", "in2", "in3", "other"}})
		b.feed(3)
		b.settle()
		b.log.assign(t.Context(), TopicPartition{Topic: "in3", Partition: 0})
		b.cluster.add(TopicPartition{Topic: "in3", Partition: 0}, "k0", "v", 5)
		time.Sleep(2 * time.Second)
		b.wantCounts("2", "1", "1")
		b.log.revoke(t.Context(), false, TopicPartition{Topic: "in2", Partition: 0})
		b.settle()
		s := b.status()
		if diff := cmp.Diff([]TopicPartition{{Topic: "in", Partition: 0}, {Topic: "in3", Partition: 0}}, s.Partitions); diff != "" || s.State != "running" {
			t.Error(s.State, diff)
		}
		b.cluster.add(TopicPartition{Topic: "in3", Partition: 0}, "k0", "v", 6)
		b.feed(1)
		time.Sleep(2 * time.Second)
		b.wantCounts("4", "1", "1")
		b.locked(func() {
			if !slices.Equal(b.log.reads, []string{"in", "in2", "in3", "other"}) || b.log.aborts > 0 || b.disk.wiped > 0 {
				t.Errorf("reads %v, %d aborts, %d wiped", b.log.reads, b.log.aborts, b.disk.wiped)
			}
		})
		b.log.revoke(t.Context(), false, TopicPartition{Topic: "in", Partition: 0}, TopicPartition{Topic: "in3", Partition: 0})
		b.settle()
		if tasks, _ := b.w.Status(); len(tasks) > 0 {
			t.Errorf("still %+v", tasks)
		}
		b.end()
		if n := b.committed(); n != 4 {
			t.Errorf("committed %d", n)
		}
	})
}

// No assignment arrives until a pattern matches a topic.
func TestWorkerWithoutTopicsIsReady(t *testing.T) {
	inBubble(t, func(b *fixture) {
		changes := 0
		b.o.OnChange = func() { changes++ }
		ctx, stop := context.WithCancel(b.t.Context())
		b.stop, b.done, b.w = stop, make(chan error, 1), NewWorker(b.o)
		if _, ready := b.w.Status(); ready {
			t.Error("ready before it runs")
		}
		b.w.Adopt(&Setup{Layout: b.o.Setup.Layout})
		go func() { b.done <- b.w.Run(ctx) }()
		b.settle()
		if tasks, ready := b.w.Status(); !ready || len(tasks) > 0 || changes == 0 {
			t.Errorf("tasks %v, ready is %v", tasks, ready)
		}
		b.end()
	})
}

// Each source follows its reset policy, but records in repartition topics are never skipped.
func TestSourcesFollowTheirResetPolicy(t *testing.T) {
	for name, tc := range map[string]struct {
		reset graph.Reset
		toEnd bool
		want  map[string]string
	}{
		"default":    {want: map[string]string{"k0": "1", "own": "1"}},
		"ResetToEnd": {toEnd: true, want: map[string]string{"own": "1"}},
		"latest":     {reset: graph.Latest, want: map[string]string{"own": "1"}},
		"earliest":   {reset: graph.Earliest, toEnd: true, want: map[string]string{"k0": "1", "own": "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *fixture) {
				nodes := b.prog.Topology.Subtopologies[0].Nodes
				nodes[slices.IndexFunc(nodes, func(n graph.Node) bool { return n.Kind == graph.Source })].Reset = tc.reset
				b.o.ResetToEnd = tc.toEnd
				b.feed(1)
				b.cluster.add(TopicPartition{Topic: "in2", Partition: 0}, "own", "v", 1) // a repartition topic
				b.start()
				time.Sleep(2 * time.Second)
				if diff := cmp.Diff(tc.want, b.cluster.last()); diff != "" {
					t.Error(diff)
				}
				b.end()
			})
		})
	}
}

// lateMatch creates the topic "in" after the first listing.
type lateMatch struct{ *fakeAdmin }

func (a lateMatch) AllTopics(ctx context.Context) (map[string]Topic, error) {
	defer func() { a.names["in"] = Topic{Name: "in", Partitions: 2} }()
	return a.fakeAdmin.AllTopics(ctx)
}

func TestOutputIsCreatedIfItsPatternFirstMatchesDuringTheSetup(t *testing.T) {
	b := graph.NewBuilder()
	must(t, b.AddPattern("source", graph.NewPattern(regexp.MustCompile("in"))))
	must(t, b.AddSink("sink", "out", "source"))
	a := lateMatch{&fakeAdmin{cluster: newCluster(), names: map[string]Topic{}}}
	s, err := prepare(t.Context(), a, "app", b.Build(), SetupOptions{Outputs: []Topic{{Name: "out"}}, Log: slog.New(slog.DiscardHandler)})
	if must(t, err); len(s.Tasks) != 2 || a.names["out"].Partitions != 2 {
		t.Errorf("there are %d tasks, and the output is %+v", len(s.Tasks), a.names["out"])
	}
}
