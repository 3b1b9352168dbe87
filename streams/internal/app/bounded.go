package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// endCheckInterval is how often a bounded run checks whether it is complete.
const endCheckInterval = 100 * time.Millisecond

// checkBounded returns an error if a bounded run would miss records that the topology writes for itself.
func checkBounded(g *graph.Topology) error {
	for _, writer := range g.Subtopologies {
		for _, topic := range writer.Sinks {
			if slices.ContainsFunc(g.Subtopologies, func(s graph.Subtopology) bool { _, reads := s.Source(topic); return reads }) {
				return fmt.Errorf("%w: StopAtEnd would not read what the topology writes to its own input %s: use Repartition instead", ErrConfig, topic)
			}
		}
	}
	return nil
}

func (a *App) startsAtEnd() bool {
	return slices.ContainsFunc(a.topology.Graph().Subtopologies, func(s graph.Subtopology) bool {
		return slices.ContainsFunc(s.Nodes, func(n graph.Node) bool { return n.Kind == graph.Source && n.StartsAtEnd(a.config.ResetToEnd) })
	})
}

// SetTrial makes a bounded run a trial, before it starts. p must run the app's own topology.
func SetTrial(a *App, p task.Program, r *runtime.Replay) { a.topology, a.replay = p, r }

// awaitEnd returns nil when all instances have committed the end of a bounded run, or ctx is done.
func (a *App) awaitEnd(ctx context.Context) error {
	if a.startsAtEnd() { // empty input is drained before any task has opened, and the next run would skip what has come since
		select {
		case <-a.ready:
		case <-ctx.Done():
		}
	}
	for env.Sleep(ctx, env.RealClock(), endCheckInterval) {
		switch done, err := a.Drained(ctx); {
		case done, ctx.Err() != nil, errors.Is(err, ErrNotRunning):
			return nil //nolint:nilerr // the app is stopping, and reports why
		case err != nil:
			return err
		}
	}
	return nil
}
