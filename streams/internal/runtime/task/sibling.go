package task

import "github.com/weirstream/weir/streams/internal/watermark"

// The test driver has one clock for all tasks of a sub-topology. An application has none of this: there, time crosses partitions
// only through frontiers, and punctuations run in every task.

// Follow gives the task the time of another task of its sub-topology, as if it had processed the same records. Neither may have
// queued records. The next tick emits what has become due.
func (t *Task) Follow(sibling *Task) {
	t.time = max(t.time, sibling.time)
	for _, from := range sibling.queues {
		q := t.source(TopicPartition{Topic: from.tp.Topic, Partition: t.id.Partition})
		if q.time = max(q.time, from.time); q.input != nil {
			q.input.Follow(from.input)
		}
	}
	for i, s := range t.stores {
		s.Rows.FollowTime(sibling.stores[i].Rows)
	}
	if t.expiry != nil {
		t.expiry.Observe(sibling.expiry.Time())
	}
	t.operators.Follow(sibling.operators.Operators)
}

// PunctuateStreamTime calls the stream-time punctuations that [Task.Follow] has made due.
func (t *Task) PunctuateStreamTime() error {
	_, err := t.schedules.stream.run(t.time, &t.schedules.seq)
	return err
}

// HasResultsNow reports whether the last tick has left results that the next one emits. That tick may have been the one of a commit.
func (t *Task) HasResultsNow() bool { return t.ticker.due == watermark.DueNow && !t.paused() }

// SkipsPunctuations implements host.Task.
func (h Host) SkipsPunctuations() bool { return h.t.o.Unused != nil && h.t.o.Unused() }
