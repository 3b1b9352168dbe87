package task

import (
	"testing"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// Marks are part of every commit. If partitions were committed with different values, the largest wins.
func TestMarksAreMergedAcrossPartitions(t *testing.T) {
	r := newFixture(t, nil)
	r.Resume(Offset{TopicPartition: TopicPartition{Topic: "in", Partition: 0}, Offset: 5, Metadata: commit.Metadata{Time: 7, Marks: map[string]int64{"a": 3, "b": 1}}.Encode()}, true)
	r.Resume(Offset{TopicPartition: TopicPartition{Topic: "in2", Partition: 0}, Offset: 5, Metadata: commit.Metadata{Time: 9, Marks: map[string]int64{"a": 2, "c": 4}}.Encode()}, true)
	for name, want := range map[string]int64{"a": 3, "b": 1, "c": 4} {
		if n, ok := r.Host().Remembered(name); !ok || n != want {
			t.Errorf("%s is %d, %v; want %d", name, n, ok, want)
		}
	}
	if _, ok := r.Host().Remembered("d"); ok {
		t.Error("found a mark that was never set")
	}
}
