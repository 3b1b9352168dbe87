package runtime

import (
	"context"
	"log/slog"

	"github.com/weirstream/weir/streams/internal/runtime/barrier"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// newBarriers returns a barrier for each sub-topology that needs one.
func newBarriers(o *WorkerOptions, log *slog.Logger) map[int]*barrier.Barrier {
	barriers := map[int]*barrier.Barrier{}
	for _, sub := range o.Program.Graph().Subtopologies {
		if upstream := sub.Awaited(o.ApplicationID); len(upstream) > 0 {
			barriers[sub.ID] = barrier.New(upstream, log)
		}
	}
	return barriers
}

// awaitTables advances the barriers.
func (w *Worker) awaitTables(ctx context.Context) {
	for sub, b := range w.barriers {
		var tasks []*task.Task
		for _, s := range w.order {
			if s.state == running && s.id.Subtopology == sub {
				tasks = append(tasks, s.task)
			}
		}
		w.busy = b.Step(ctx, w.o.Time.Capped(w.kafka), tasks, w.o.Setup.Partitions) || w.busy
	}
}
