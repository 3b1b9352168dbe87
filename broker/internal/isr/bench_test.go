package isr

import (
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// BenchmarkSingleReplica measures the cost of each append and sync for a partition without followers.
func BenchmarkSingleReplica(b *testing.B) {
	s := NewSet(1, metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}, Progress{}, 0, Config{Synced: true, MinInSync: 1}, time.Time{})
	at := int64(0)
	for b.Loop() {
		at++
		s.SetLeaderProgress(Progress{End: at, Synced: at})
		if s.HighWatermark() != at {
			b.Fatal("the high watermark did not advance")
		}
	}
}
