package task

import (
	"slices"
	"time"
)

// hold is a queue's part in making a join wait for a table that arrives through a repartition topic. See package barrier.
type hold struct {
	held     bool  // records wait until they are released
	released int64 // held: records below this offset may be processed
	noted    int64 // held: the next value of released
	target   int64 // not held: the position to reach before that
	upstream bool  // other tasks wait for this partition's commits
}

// addQueue adds the queue of a topic.
func (t *Task) addQueue(topic string) *queue {
	q := newQueue(TopicPartition{topic, t.id.Partition})
	q.held, q.upstream = t.o.Wait && t.sub.Holds(t.o.ApplicationID, topic), t.program.Graph().IsUpstream(topic)
	t.queues = append(t.queues, q)
	return q
}

// NeedsRelease reports whether records are queued that only a new [Task.Note] and [Task.Release] let through.
func (t *Task) NeedsRelease() bool {
	return !t.releasing && slices.ContainsFunc(t.queues, func(q *queue) bool { return q.held && q.len > 0 && q.next > q.released })
}

// Note marks the records that are known to exist for the next [Task.Release]. They include those that are not fetched yet, or else
// a release could cover no more than a full queue. If a release is pending, Note does nothing and returns false.
func (t *Task) Note() bool {
	if t.releasing {
		return false
	}
	for _, q := range t.queues {
		q.noted = max(q.next, q.end)
	}
	return true
}

// Release lets the noted records through once the task has processed its partitions in targets up to those offsets.
func (t *Task) Release(targets map[TopicPartition]int64) {
	for _, q := range t.queues {
		q.target = targets[q.tp]
	}
	t.releasing, t.releasingSince = true, t.Now()
	t.finishRelease()
}

// Truncate lowers the targets of a pending release to the given end offsets. A target is out of reach if its log has lost records.
func (t *Task) Truncate(ends map[TopicPartition]int64) {
	for _, q := range t.queues {
		q.target = min(q.target, ends[q.tp])
	}
}

// Releasing reports whether the task has yet to reach the targets of [Task.Release], and when that was called.
func (t *Task) Releasing() (since time.Time, pending bool) { return t.releasingSince, t.releasing }

// finishRelease completes a pending release if its targets are reached.
func (t *Task) finishRelease() {
	if slices.ContainsFunc(t.queues, func(q *queue) bool { return max(q.position(), 0) < q.target }) {
		return
	}
	for _, q := range t.queues {
		q.released = q.noted
	}
	t.releasing = false
}

// unlessHeld returns best if its head is released. Otherwise it returns the oldest queue that is never held, or nil. The other held
// queues wait too, to stay in timestamp order with best.
func (t *Task) unlessHeld(best *queue) *queue {
	if t.releasing {
		t.finishRelease()
	}
	if best == nil || !best.held || best.first().Offset < best.released {
		return best
	}
	best = nil
	for _, q := range t.queues {
		if !q.held && q.len > 0 && (best == nil || q.first().Timestamp < best.first().Timestamp) {
			best = q
		}
	}
	return best
}

// CommitAwaited reports whether the task has uncommitted progress that joins may be waiting for.
func (t *Task) CommitAwaited() bool {
	return slices.ContainsFunc(t.queues, func(q *queue) bool { return q.upstream && q.position() != q.committed })
}
