package admin_test

import (
	"context"
	"testing"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// TestAwaitLeaders checks that AwaitLeaders waits for a new leader, but only for partitions that the dead broker led.
func TestAwaitLeaders(t *testing.T) {
	c := newCluster(t)
	c.register(2)
	c.must(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", ID: metadata.ID{7}, Assignments: [][]int32{{1}, {2, 1}}}}})
	c.DeadLeaders = func(context.Context) []int32 { return []int32{2} }
	waited := 0
	c.Await = func(context.Context, int64) error {
		if waited++; waited == 3 {
			c.must(metadata.FenceBroker{ID: 2, Epoch: 2}) //nolint:contextcheck // uses the test's context
		}
		return nil
	}
	for _, of := range []struct {
		topic      string
		partitions []int32
		want       int
	}{{"t", []int32{0}, 0}, {"t", []int32{9}, 0}, {"no such", []int32{1}, 0}, {"t", []int32{0, 1}, 3}, {"t", []int32{1}, 3}} {
		if c.AwaitLeaders(t.Context(), of.topic, of.partitions); waited != of.want {
			t.Errorf("%s %v: %d waits, want %d", of.topic, of.partitions, waited, of.want)
		}
	}
}
