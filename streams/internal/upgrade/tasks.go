package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Plan is [runtime.WorkerOptions.Plan].
func (g *Guard) Plan(ctx context.Context, tasks []runtime.TaskState) (plans []*fill.Plan, err error) {
	latest := g.latest.Load()
	handovers := map[int][]fill.Handover{} // by sub-topology
	var names []string
	for _, buffer := range g.removedBuffers(*latest) {
		if h, ok := g.successor(&buffer, func(*topology.Entry) bool { return false }); ok {
			sub := g.feeds.Subtopology[h.Node]
			handovers[sub], names = append(handovers[sub], h), append(names, buffer.Topic(g.app.ID))
		}
	}
	for _, f := range g.feeds.All {
		names = append(names, g.feeds.Topics(g.app.ID, f)...)
	}
	plans = make([]*fill.Plan, len(tasks))
	err = g.attempt(ctx, func(ctx context.Context) error {
		topics, marks := map[string]topicState{}, map[string][]int64{}
		if len(names) > 0 {
			if topics, err = g.describe(ctx, names); err == nil {
				marks, err = g.committedMarks(ctx)
			}
		}
		for i := 0; i < len(tasks) && err == nil; i++ {
			facts := g.facts(&tasks[i], latest, topics, marks)
			for _, h := range handovers[facts.Subtopology] {
				if e := (topology.Entry{Name: h.Store}); tasks[i].ID.Partition < topics[e.Topic(g.app.ID)].partitions {
					facts.Handovers = append(facts.Handovers, h)
				}
			}
			if plans[i], err = g.feeds.Decide(facts); errors.Is(err, fill.ErrStale) {
				err = fmt.Errorf("%w: %w; stop all instances and start again, which says how to rebuild it", topology.ErrIncompatible, err)
			}
		}
		return err
	})
	return plans, err
}

func (g *Guard) facts(t *runtime.TaskState, latest *topology.Snapshot, topics map[string]topicState, marks map[string][]int64) *fill.Facts {
	facts := &fill.Facts{
		Subtopology: t.ID.Subtopology, Marks: map[string]int64{}, Blind: true, Fresh: !t.Logged, Drained: t.Drained, Lean: g.lean.Load(),
		Versions: g.versions(t.ID.Subtopology),
		Mark:     func(f *fill.Feed) string { return g.mark(f, topics) },
		Others:   func(mark string) []int64 { return marks[mark] },
		Empty: func(f *fill.Feed) bool {
			own := g.feeds.Topics(g.app.ID, f)
			return len(own) > 0 && !slices.ContainsFunc(own, func(topic string) bool { return topics[topic].written })
		},
		Generation: func(f *fill.Feed) int64 {
			if e := latest.Find(&topology.Entry{Name: f.Target}); e != nil && f.Kind == fill.Store {
				return e.Returned
			}
			return 0
		},
	}
	for _, o := range t.Committed {
		facts.Fresh, facts.Blind = facts.Fresh && o.Offset < 0, facts.Blind && !task.HasOffsetMetadata(o.Metadata)
		for name, value := range task.DecodeOffsetMetadata(o.Metadata).Marks {
			facts.Marks[name] = max(facts.Marks[name], value)
		}
	}
	return facts
}

// Deployed reports whether no task has a fill, a handover or a migration left. state returns the state of all tasks.
func (g *Guard) Deployed(ctx context.Context, state func() ([]runtime.TaskState, error)) (bool, error) {
	if g.deployed.Load() || len(g.feeds.All) == 0 && len(g.removedBuffers(*g.latest.Load())) == 0 && g.versions(-1) == 0 {
		return true, nil
	}
	tasks, err := state()
	if err != nil {
		return false, err
	}
	plans, err := g.Plan(ctx, tasks)
	if err != nil || slices.ContainsFunc(plans, (*fill.Plan).Pending) {
		return false, err
	}
	g.deployed.Store(true)
	return true, nil
}

// versions returns the sum of the versions of a sub-topology's stores, or of all stores if sub is negative.
func (g *Guard) versions(sub int) (sum int64) {
	for _, s := range g.feeds.Stores {
		if sub < 0 || g.feeds.Subtopology[s.Origin.Node] == sub {
			sum += int64(s.Version())
		}
	}
	return sum
}
