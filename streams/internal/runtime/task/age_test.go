package task

import (
	"sync/atomic"
	"testing"
)

func TestPublishOldest(t *testing.T) {
	t.Parallel()
	var oldest atomic.Int64
	r := newFixture(t, func(r *fixture) { r.o.OldestTime = &oldest })
	want := func(when string, want int64) {
		t.Helper()
		r.PublishOldest()
		if got := oldest.Load(); got != want {
			t.Errorf("%s: the oldest timestamp is %d, want %d", when, got, want)
		}
	}
	want("before any record", 0)
	r.put(t, "in", 0, "a", 40)
	r.put(t, "in", 1, "a", 70)
	r.SetEnd(TopicPartition{Topic: "in"}, 2, 3)
	want("with queued records", 40)
	r.drain(t)
	want("between the fetches of a backlog", 70)
	r.put(t, "in", 2, "a", 90)
	r.drain(t)
	want("caught up", 0)
}
