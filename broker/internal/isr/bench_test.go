package isr

import (
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// BenchmarkAlone is what a partition without other replicas pays for each append and each sync.
func BenchmarkAlone(b *testing.B) {
	s := Lead(1, metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}, Progress{}, 0, Rules{Synced: true, MinInSync: 1}, time.Time{})
	at := int64(0)
	for b.Loop() {
		at++
		s.Own(Progress{End: at, Synced: at})
		if s.HighWatermark() != at {
			b.Fatal("the high watermark stays behind")
		}
	}
}
