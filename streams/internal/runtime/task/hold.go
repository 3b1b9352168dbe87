package task

import (
	"slices"
	"time"
)

// hold is a queue's part in making a join wait for a table that arrives through a repartition topic. See package barrier.
type hold struct {
	rank     int                      // see [graph.Subtopology.Rank]
	held     bool                     // records wait until they are released
	released int64                    // records below this offset may be processed
	noted    int64                    // the next value of released
	noting   bool                     // the next [Holds.Release] concerns noted
	targets  map[TopicPartition]int64 // the positions that queues of a lower rank must reach first; nil if no release is pending
	since    time.Time                // when targets was set
	upstream bool                     // other tasks wait for this partition's commits
}

// Holds is the part of a task that keeps records queued until a barrier releases them.
type Holds struct {
	t    *Task
	ends map[TopicPartition]int64 // from the last [Holds.Release]
}

// Holds returns the part of the task that a barrier controls.
func (t *Task) Holds() *Holds { return &t.holds }

// NeedsRelease reports whether records are queued that only a new [Holds.Note] and [Holds.Release] let through.
func (h *Holds) NeedsRelease() bool {
	return slices.ContainsFunc(h.t.queues, func(q *queue) bool { return q.held && q.targets == nil && q.len > 0 && q.next > q.released })
}

// Note selects the records that are known to exist for the next [Holds.Release]. They include those that are not fetched yet, or else
// a release could cover no more than a full queue. It skips queues whose release is pending.
func (h *Holds) Note() {
	for _, q := range h.t.queues {
		if q.held && q.targets == nil {
			q.noted, q.noting = max(q.next, q.end), true
		}
	}
}

// Release lets the noted records through once the task has processed its partitions in ends up to those offsets. It also lowers the
// targets of pending releases, since a target is out of reach if its log has lost records. ends must not be nil or change.
func (h *Holds) Release(ends map[TopicPartition]int64) {
	h.ends = ends
	for _, q := range h.t.queues {
		if q.noting {
			q.noting, q.targets, q.since = false, ends, h.t.o.Now()
		}
	}
	h.finishReleases()
}

// Releasing reports whether the task has yet to reach the targets of a [Holds.Release], and when the oldest was called.
func (h *Holds) Releasing() (since time.Time, pending bool) {
	for _, q := range h.t.queues {
		if q.targets != nil && (!pending || q.since.Before(since)) {
			since, pending = q.since, true
		}
	}
	return since, pending
}

// finishReleases completes the pending releases whose targets are reached.
func (h *Holds) finishReleases() {
	for _, q := range h.t.queues {
		behind := func(o *queue) bool {
			return o.rank < q.rank && max(o.position(), 0) < min(q.targets[o.tp], h.ends[o.tp])
		}
		if q.targets != nil && !slices.ContainsFunc(h.t.queues, behind) {
			q.released, q.targets = q.noted, nil
		}
	}
}

// unlessHeld returns best if its head is released. Otherwise it does the same for the oldest queue of a lower rank, or returns nil.
// The other queues wait too, to stay in timestamp order with best.
func (h *Holds) unlessHeld(best *queue) *queue {
	if h.ends != nil {
		h.finishReleases()
	}
	for best != nil && best.held && best.first().Offset >= best.released {
		rank := best.rank
		best = nil
		for _, q := range h.t.queues {
			if q.rank < rank && q.len > 0 && (best == nil || q.first().Timestamp < best.first().Timestamp) {
				best = q
			}
		}
	}
	return best
}

// CommitAwaited reports whether the task has uncommitted progress that joins may be waiting for.
func (h *Holds) CommitAwaited() bool {
	return slices.ContainsFunc(h.t.queues, func(q *queue) bool { return q.upstream && q.position() != q.committed })
}
