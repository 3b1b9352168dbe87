package runtime

import (
	"context"
	"log/slog"
	"math"
	"testing"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// oneInput is the Observer of an application with one partition.
type oneInput struct {
	end      int64
	progress *watermark.Progress
	runs     []uint32
}

func (o *oneInput) Ends(_ context.Context, tps []TopicPartition) (map[TopicPartition]int64, error) {
	ends := map[TopicPartition]int64{}
	for _, tp := range tps {
		ends[tp] = o.end
	}
	return ends, nil
}

func (o *oneInput) Readable(ctx context.Context, tps []TopicPartition) (map[TopicPartition]int64, error) {
	return o.Ends(ctx, tps)
}

func (o *oneInput) LastCommits(_ context.Context, tps []TopicPartition) (map[TopicPartition]Offset, error) {
	return map[TopicPartition]Offset{tps[0]: {Metadata: commit.Metadata{Progress: o.progress}.Encode()}}, nil
}

func (o *oneInput) Runs(context.Context) ([]uint32, bool, error) { return o.runs, true, nil }

func (o *oneInput) timekeeper(t *testing.T, bounded bool) *Timekeeper {
	t.Helper()
	plan := watermark.NewPlan("app", &graph.Topology{Subtopologies: []graph.Subtopology{{Nodes: []graph.Node{
		{Name: "source", Kind: graph.Source, Topics: []string{"in"}, Children: []string{"window"}},
		{Name: "window", Kind: graph.Processor, Parents: []string{"source"}, Timed: true},
	}}}})
	setup := &Setup{Partitions: map[string]int32{"in": 1}, Tasks: []TaskSpec{{Partitions: []TopicPartition{{Topic: "in"}}}}}
	k, err := NewTimekeeper(t.Context(), TimeOptions{Plan: plan, Observer: o, Run: 9, Logger: slog.New(slog.DiscardHandler)}, setup, bounded)
	must(t, err)
	return k
}

func TestRoundsContinueUntilTheOldInstanceHasLeft(t *testing.T) {
	o := &oneInput{end: 5, runs: []uint32{0, 9}}
	k := o.timekeeper(t, false)
	round := func(step string, want need) {
		t.Helper()
		if _, err := k.round(t.Context()); err != nil || k.need() != want || k.tracker.Legacy() != (want != noNeed) {
			t.Fatalf("%s: need %v, error %v", step, k.need(), err)
		}
	}
	round("beside it", lazyNeed)
	if k.taskOpened(); k.tracker.Legacy() {
		t.Fatal("a task that may come from the last old instance has no limit")
	}
	round("still beside it", lazyNeed)
	o.runs = []uint32{9}
	round("without it", noNeed)
}

func TestInstancesOfABoundedRunAgreeOnTheStop(t *testing.T) {
	in := TopicPartition{Topic: "in"}
	for name, tc := range map[string]struct {
		members    []uint32
		stop, ends int64
	}{
		"a member or predecessor has committed it": {[]uint32{7}, 3, 3},
		"an earlier run has committed it":          {nil, 5, math.MaxInt64},
	} {
		o := &oneInput{end: 5, progress: &watermark.Progress{Stop: 3, Run: 7}, runs: tc.members}
		b := o.timekeeper(t, true).bound
		r := &watermark.Round{Ends: map[TopicPartition]int64{}, Commits: map[TopicPartition]watermark.Commit{in: {Progress: o.progress}}}
		b.setEnds(r, []TopicPartition{in})
		if stop, _ := b.stop(in, o.progress); stop != tc.stop || r.Ends[in] != tc.ends {
			t.Errorf("%s: the task stops at %d, and the others wait for %d", name, stop, r.Ends[in])
		}
	}
}
