package appreport

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func instance(app, name, task string) *Report {
	return &Report{
		App: app, Instance: name, State: Running, TopologyID: "1",
		Topology: &Topology{Subtopologies: []Subtopology{{ID: "0", Nodes: []Node{
			{Name: "read", Type: Source, SourceTopics: []string{"in"}},
			{Name: "shuffle", Type: Sink, SinkTopic: "app-repartition", Internal: true},
			{Name: "write", Type: Sink, SinkTopic: "out"},
		}}}},
		Operators: []Operator{{Name: "read", In: 10, InRate: 2}, {Name: "write", Out: 5, OutRate: 1}},
		Drops:     []Drop{{Operator: "read", Reason: "late", Count: 1}},
		Tasks:     []Task{{ID: task, Inputs: []Input{{Topic: "matched", Lag: 3}, {Topic: "app-repartition"}}}},
	}
}

func records(t *testing.T, r *Report) []Record {
	t.Helper()
	topology, err := r.TopologyRecord()
	must(t, err)
	figures, err := r.FiguresRecord()
	must(t, err)
	return []Record{topology, figures}
}

func (x *index) add(t *testing.T, r *Report, at, now time.Time) {
	t.Helper()
	for _, record := range records(t, r) {
		x.apply(string(record.Key), record.Value, at, now)
	}
}

func TestIndexSumsTheLiveInstances(t *testing.T) {
	t.Parallel()
	x, now := new(index), time.Now()
	upgraded, stopped := instance("app", "b", "0_2"), instance("app", "c", "0_2")
	upgraded.TopologyID, stopped.State = "2", Stopped
	for _, r := range []*Report{instance("app", "a", "0_10"), upgraded, stopped, instance("other", "a", "0_0")} {
		x.add(t, r, now, now)
	}
	x.add(t, instance("app", "killed", "0_2"), now.Add(-rateTTL-time.Second), now)
	apps := x.apps("", now)
	a := apps[0]
	got := fmt.Sprint(len(apps), a.State, a.Mixed, a.Sources, a.Sinks, a.InRate, a.OutRate, a.Lag, a.Operators[0], a.Drops[0].Count)
	if want := "2runningtrue [in matched] [out] 4 2 6 {read 20 0 4 0 { }} 2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if len(a.Tasks) != 2 || a.Tasks[0].Instance != "b" || a.Instances[3].State != Silent {
		t.Errorf("%+v", a)
	}
}

func TestATaskBelongsToTheInstanceThatReportedItLast(t *testing.T) {
	t.Parallel()
	x, now := new(index), time.Now()
	killed, blocked := instance("app", "a", "0_0"), instance("app", "c", "0_0")
	killed.Operators, blocked.BlockedSinceMs, blocked.TimeMs = nil, 1, 60_000
	x.add(t, killed, now.Add(-50*time.Second), now)
	x.add(t, instance("app", "b", "0_0"), now.Add(-time.Second), now)
	x.add(t, blocked, now, now)
	if a := x.apps("", now)[0]; len(a.Tasks) != 1 || a.Tasks[0].Instance != "b" || a.Lag != 3 {
		t.Errorf("%+v", a.Tasks)
	}
}

func TestTimesAreOnTheClockOfTheReader(t *testing.T) {
	t.Parallel()
	x, now, r := new(index), time.Now(), instance("app", "a", "0_0")
	r.BlockedSinceMs, r.OutputMs, r.TimeMs = 1000, 14_000, 16_000
	x.add(t, r, now, now)
	if got := now.UnixMilli() - x.apps("", now)[0].Instances[0].BlockedSinceMs; got != 15_000 {
		t.Errorf("blocked for %d ms", got)
	}
	if got := now.UnixMilli() - x.apps("", now)[0].Instances[0].OutputMs; got != 2000 {
		t.Errorf("the last output was %d ms ago", got)
	}
}

func TestIndexExpiresReports(t *testing.T) {
	t.Parallel()
	x, start := new(index), time.Now()
	failed := instance("failed", "a", "0_0")
	failed.State = Failed
	x.add(t, failed, start, start)
	x.add(t, instance("dead", "a", "0_0"), start, start)
	x.add(t, instance("old", "a", "0_0"), start.Add(-time.Hour), start)
	for _, c := range []struct {
		after time.Duration
		apps  int
	}{{0, 2}, {TTL + 1, 1}, {FailedTTL + 1, 0}} {
		now := start.Add(c.after)
		apps := x.apps("", now)
		if x.expire(now); len(apps) != c.apps || len(x.entries) != 2*c.apps {
			t.Errorf("after %s: %d apps, %d entries", c.after, len(apps), len(x.entries))
		}
	}
	if x.bytes != 0 {
		t.Errorf("an empty index has %d bytes", x.bytes)
	}
}

func TestIndexIgnoresForeignRecords(t *testing.T) {
	t.Parallel()
	x, now := new(index), time.Now()
	for _, r := range [][2]string{
		{"a/b", "text"},
		{"a/b", ""},
		{"/", "null"},
		{"/", "{}"},
		{"a/c", `{"app":"a","instance":"b"}`},
		{"a/b", `{"app":"a","instance":"b","topology":{}}`},
		{"a/b/topology", `{"app":"a","instance":"b/topology"}`},
		{"a/b", `{"app":"a","instance":"b","tasks":[` + strings.Repeat("{},", maxObjects) + `{}]}`},
		{"a/b", `{"app":"a","instance":"b","tasks":[` + strings.Repeat("null,", maxObjects) + `{}]}`},
		{"a/b", `{"app":"a","instance":"b","host":"` + strings.Repeat("x", MaxBytes) + `"}`},
	} {
		if x.apply(r[0], []byte(r[1]), now, now); len(x.entries) > 0 {
			t.Fatalf("accepted %.80s", r)
		}
	}
	huge := instance("app", "a", "0_0")
	huge.Operators = slices.Repeat([]Operator{{Name: "read", InRate: 1e308}}, 2)
	x.add(t, huge, now, now)
	_, err := json.Marshal(x.apps("", now))
	must(t, err)
	x.bytes = maxIndexBytes
	if x.add(t, instance("more", "a", "0_0"), now, now); len(x.apps("", now)) != 1 {
		t.Error("a full index has grown")
	}
}

func TestLargeReportsAreShortened(t *testing.T) {
	t.Parallel()
	r, long := instance("app", "a", "0_0"), strings.Repeat("x", 2000)
	s := &r.Topology.Subtopologies[0]
	s.Nodes = append(s.Nodes, slices.Repeat([]Node{{Name: long, Type: Processor}}, 500)...)
	r.Tasks = slices.Repeat([]Task{{ID: long}}, 500)
	x, now := new(index), time.Now()
	x.add(t, r, now, now)
	a := x.apps("app", now)[0]
	if !a.Instances[0].Truncated || len(a.Tasks) != 250 || len(a.Operators) != 2 || !slices.Equal(a.Sinks, []string{"out"}) ||
		len(s.Nodes) != 503 {
		t.Errorf("%d tasks, %d operators, sinks %v", len(a.Tasks), len(a.Operators), a.Sinks)
	}
	r = instance("app", strings.Repeat("x", MaxBytes), "0_0")
	_, figuresErr := r.FiguresRecord()
	if _, err := r.TopologyRecord(); err == nil || figuresErr == nil {
		t.Error("a report that cannot fit was encoded")
	}
}

func TestReaderRetriesADenialSeldom(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]time.Duration{
		kerr.TopicAuthorizationFailed: deniedInterval, kerr.SaslAuthenticationFailed: deniedInterval,
		kerr.UnknownTopicOrPartition: checkInterval, ErrNoTopic: checkInterval, context.DeadlineExceeded: checkInterval,
	} {
		if got := retryAfter(fmt.Errorf("read: %w", err), checkInterval); got != want {
			t.Errorf("%v: got %s, want %s", err, got, want)
		}
	}
}

func TestMergeAddsTheCalls(t *testing.T) {
	t.Parallel()
	r, read, global := instance("app", "a", "0_0"), Site{"From", "main.go:1"}, Site{"GlobalTableFrom", "main.go:2"}
	r.Topology.Subtopologies[0].Nodes[0].Site = read
	r.Topology.GlobalStores = []GlobalStore{{Processor: Node{Stores: []string{"rates"}, Site: global}}}
	r.Drops = append(r.Drops, Drop{Operator: "rates"})
	if a := Merge([]Report{*r}, time.UnixMilli(0)); a.Operators[0].Site != read || a.Drops[0].Site != read || a.Drops[1].Site != global {
		t.Errorf("operators %+v, drops %+v", a.Operators, a.Drops)
	}
}

func TestAppIsWaitingOnlyIfAllInstancesAre(t *testing.T) {
	t.Parallel()
	waiting := Report{Instance: "b", State: Waiting, MissingSources: []string{"in"}, TimeMs: 1}
	for _, state := range []string{Waiting, Running, Rebalancing} {
		for _, name := range []string{"a", "c"} {
			a := Merge([]Report{{Instance: name, State: state}, waiting}, time.UnixMilli(1))
			if a.State != state || !slices.Equal(a.MissingSources(), []string{"in"}) {
				t.Errorf("with a %s instance, the app is %s and lacks %v", state, a.State, a.MissingSources())
			}
		}
	}
}
