package runtime

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/streams/internal/runtime/tasktest"
)

func taskID(sub int, partition int32) TaskID { return TaskID{Subtopology: sub, Partition: partition} }

func TestLayoutKeepsCopartitionedPartitionsTogether(t *testing.T) {
	l := NewLayout("app", tasktest.NewCounter(t).Topology)
	got := l.Tasks(map[string]int32{"in": 2, "in2": 3})
	want := []TaskSpec{
		{taskID(0, 0), []TopicPartition{{Topic: "in", Partition: 0}, {Topic: "in2", Partition: 0}}},
		{taskID(0, 1), []TopicPartition{{Topic: "in", Partition: 1}, {Topic: "in2", Partition: 1}}},
		{taskID(0, 2), []TopicPartition{{Topic: "in2", Partition: 2}}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if _, ok := l.Task(TopicPartition{Topic: "other", Partition: 0}); ok {
		t.Error("a foreign topic has a task")
	}
	if !l.Named("in2") || l.Named("other") {
		t.Error("Named returned the wrong result")
	}
}
