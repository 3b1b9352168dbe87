package task

import "slices"

// Without transactions, a failure can leave a task's output ahead of its stores or behind them. The old value of a change then
// says nothing about what is downstream, and a deletion that looks redundant may be the only one that a result gets. So operators
// forward such deletions too, until the task has committed all input that its previous run may have seen.

// setReplayEnd records the end offset of a partition when the task opens.
//
// A task with stores commits its starting offsets before it processes a record. A partition without an offset has therefore
// never been processed, and the first run of an application emits no redundant deletions.
func (t *Task) setReplayEnd(q *queue, end int64, hasRun bool) {
	switch {
	case t.o.Transactional || len(t.stores) == 0:
	case hasRun:
		q.replayEnd = end
	default:
		t.commit.BeforeRecord, t.commit.Requested = true, true
	}
}

// Replaying implements host.Task.
func (h Host) Replaying() bool {
	return slices.ContainsFunc(h.t.queues, func(q *queue) bool { return max(q.committed, 0) < q.replayEnd })
}

// Resumed reports whether the task continues an earlier run without transactions. That run may have been a replay itself.
func (h Host) Resumed() bool {
	return slices.ContainsFunc(h.t.queues, func(q *queue) bool { return q.replayEnd > 0 })
}

// HasCommitted implements host.Task.
func (h Host) HasCommitted() bool {
	return slices.ContainsFunc(h.t.queues, func(q *queue) bool { return q.committed > 0 })
}

// Replaying implements the observer interface in package statestore.
func (c *changelog) Replaying() bool {
	return c.t.Host().Replaying() || c.t.Host().Incomplete(c.s.Desc.Name)
}
