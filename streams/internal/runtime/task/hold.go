package task

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// hold is a queue's part in making a join wait for a table that arrives through a repartition topic. See package barrier.
type hold struct {
	rank     int                      // see [graph.Subtopology.Rank]
	held     bool                     // records wait until they are released
	released int64                    // records below this offset may be processed
	noted    int64                    // the next value of released
	noting   bool                     // the next [Task.Release] concerns noted
	targets  map[TopicPartition]int64 // the positions that queues of a lower rank must reach first; nil if no release is pending
	since    time.Time                // when targets was set
	upstream bool                     // other tasks wait for this partition's commits
}

// addQueue adds the queue of a topic.
func (t *Task) addQueue(topic string) *queue {
	q := newQueue(TopicPartition{Topic: topic, Partition: t.id.Partition})
	q.rank = t.sub.Rank(t.o.ApplicationID, topic)
	q.held, q.upstream = t.o.Wait && t.sub.Holds(t.o.ApplicationID, topic), t.program.Graph().IsUpstream(topic)
	if q.input = t.o.Timeline.AddInput(q.tp); q.input != nil {
		q.reports.metadata = commit.Metadata{Time: watermark.None, Progress: new(q.input.Progress(nil))}
	}
	t.queues = append(t.queues, q)
	return q
}

// NeedsRelease reports whether records are queued that only a new [Task.Note] and [Task.Release] let through.
func (t *Task) NeedsRelease() bool {
	return slices.ContainsFunc(t.queues, func(q *queue) bool { return q.held && q.targets == nil && q.len > 0 && q.next > q.released })
}

// Note marks the records that are known to exist for the next [Task.Release]. They include those that are not fetched yet, or else
// a release could cover no more than a full queue. It skips queues whose release is pending.
func (t *Task) Note() {
	for _, q := range t.queues {
		if q.held && q.targets == nil {
			q.noted, q.noting = max(q.next, q.end), true
		}
	}
}

// Release lets the noted records through once the task has processed its partitions in ends up to those offsets. It also lowers the
// targets of pending releases, since a target is out of reach if its log has lost records. ends must not be nil or change.
func (t *Task) Release(ends map[TopicPartition]int64) {
	t.ends = ends
	for _, q := range t.queues {
		if q.noting {
			q.noting, q.targets, q.since = false, ends, t.Now()
		}
	}
	t.finishReleases()
}

// Releasing reports whether the task has yet to reach the targets of a [Task.Release], and when the oldest was called.
func (t *Task) Releasing() (since time.Time, pending bool) {
	for _, q := range t.queues {
		if q.targets != nil && (!pending || q.since.Before(since)) {
			since, pending = q.since, true
		}
	}
	return since, pending
}

// finishReleases completes the pending releases whose targets are reached.
func (t *Task) finishReleases() {
	for _, q := range t.queues {
		behind := func(o *queue) bool {
			return o.rank < q.rank && max(o.position(), 0) < min(q.targets[o.tp], t.ends[o.tp])
		}
		if q.targets != nil && !slices.ContainsFunc(t.queues, behind) {
			q.released, q.targets = q.noted, nil
		}
	}
}

// unlessHeld returns best if its head is released. Otherwise it does the same for the oldest queue of a lower rank, or returns nil.
// The other queues wait too, to stay in timestamp order with best.
func (t *Task) unlessHeld(best *queue) *queue {
	if t.ends != nil {
		t.finishReleases()
	}
	for best != nil && best.held && best.first().Offset >= best.released {
		rank := best.rank
		best = nil
		for _, q := range t.queues {
			if q.rank < rank && q.len > 0 && (best == nil || q.first().Timestamp < best.first().Timestamp) {
				best = q
			}
		}
	}
	return best
}

// CommitAwaited reports whether the task has uncommitted progress that joins may be waiting for.
func (t *Task) CommitAwaited() bool {
	return slices.ContainsFunc(t.queues, func(q *queue) bool { return q.upstream && q.position() != q.committed })
}
