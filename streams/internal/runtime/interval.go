package runtime

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/barrier"
)

// minBacklog is the lag, in offsets, up to which a worker is never considered behind.
const minBacklog = 1000

// commitInterval returns the time from the last commit to the next.
func (w *Worker) commitInterval() time.Duration {
	switch {
	case len(w.barriers) > 0 && slices.ContainsFunc(w.order, func(s *slot) bool { return s.state == running && s.task.Holds().CommitAwaited() }):
		return min(w.o.CommitInterval, barrier.CommitInterval)
	case w.bounded() && !w.behind(), // the run ends with a commit of each sub-topology in turn
		w.onlyTimeAdvanced():
		return min(w.o.CommitInterval, barrier.CommitInterval)
	case w.o.BacklogInterval > w.o.CommitInterval && w.limiter.commitsWithin(w.o.BacklogInterval) && w.behind():
		return w.o.BacklogInterval
	default:
		return w.o.CommitInterval
	}
}

// behind reports whether more records are left than the worker has processed since its last commit. The lag then delays
// results by more than the commit does, and a later commit merges more updates of the same key.
func (w *Worker) behind() bool {
	var backlog int64
	for _, s := range w.order {
		if s.state == running {
			backlog += s.task.Backlog()
		}
	}
	return backlog > int64(max(minBacklog, w.limiter.steps))
}

// onlyTimeAdvanced reports whether all input is committed, but not what watermarks have closed since. No cache gains by waiting then.
func (w *Worker) onlyTimeAdvanced() bool {
	return slices.ContainsFunc(w.order, func(s *slot) bool { return s.timed() && s.task.HasProgress() }) &&
		!slices.ContainsFunc(w.order, func(s *slot) bool { return s.state == running && s.task.HasUncommittedInput() })
}
