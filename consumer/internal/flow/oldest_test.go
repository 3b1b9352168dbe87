package flow

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOldest(t *testing.T) {
	f, tp := New(Options{MaxRecords: 10, MaxBytes: 1 << 20}), TopicPartition{"t", 0}
	f.Assign(tp, nil)
	want := func(when string, want int64) {
		t.Helper()
		if got := f.Oldest(); got != want {
			t.Errorf("%s: the oldest timestamp is %d, want %d", when, got, want)
		}
	}
	want("before any record", 0)
	f.SetEnd(tp, 2)
	f.Add(f.Partition(tp), []*kgo.Record{{Offset: 0, Timestamp: time.UnixMilli(10)}})
	want("fetched", 10)
	taken := f.Take(nil, 1)
	want("taken", 10)
	f.Finish(taken)
	want("between the fetches of a backlog", 10)
	f.Add(f.Partition(tp), []*kgo.Record{{Offset: 1, Timestamp: time.UnixMilli(20)}})
	f.Finish(f.Take(nil, 1))
	want("caught up", 0)
	f.SetEnd(tp, 3)
	want("before the fetch of a new record", 0)
}
