package group

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
)

// Rejecting an oversized commit must not allocate more than accepting one at the limit.
func TestOversizedCommitAllocatesLittle(t *testing.T) {
	o := DefaultOptions()
	o.MaxCommitBytes = 1000
	m := New(o)
	e := &CommitOffsets{Version: 9, Group: "g", Generation: -1, Retention: -1, Offsets: make([]CommitOffset, 10_000)}
	allocations := testing.AllocsPerRun(1, func() {
		fx := m.Decide(time.Unix(1, 0), machine.Input{Token: 1, Event: e})
		if len(fx.Records) != 0 || !errors.Is(fx.Replies[0].Err, kerr.InvalidCommitOffsetSize) {
			t.Errorf("%d records, %v", len(fx.Records), fx.Replies[0].Err)
		}
	})
	if allocations > 1000 {
		t.Errorf("%.0f allocations", allocations)
	}
}
