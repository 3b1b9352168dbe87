package task

import "slices"

// Gauge is a value that the driver lets other goroutines read.
type Gauge interface {
	Load() int64
	Store(value int64)
}

// PublishOldest updates [Options.OldestTime].
func (t *Task) PublishOldest() {
	if t.o.OldestTime == nil {
		return
	}
	var oldest int64
	for _, q := range t.queues {
		if at := q.oldestTime(); at > 0 && (oldest == 0 || at < oldest) {
			oldest = at
		}
	}
	// A fast task empties its queues between the fetches of a backlog, and has not caught up by that.
	if oldest != t.o.OldestTime.Load() && (oldest > 0 || !slices.ContainsFunc(t.queues, (*queue).hasUnfetched)) {
		t.o.OldestTime.Store(oldest)
	}
}

// oldestTime returns the timestamp that the queue's next record has in its topic, or 0 if there is no record.
func (q *queue) oldestTime() int64 {
	switch {
	case q.len > 0 && q.stamped:
		return q.originalTime
	case q.len > 0:
		return q.first().Timestamp
	case q.held() > 0:
		return q.sorter.Next().Time
	case len(q.staged) > 0:
		return q.staged[0].Timestamp
	default:
		return 0
	}
}

// hasUnfetched reports whether the broker is known to have records that the task has yet to get.
func (q *queue) hasUnfetched() bool { return q.next >= 0 && q.next < q.end && !q.stopped() }
