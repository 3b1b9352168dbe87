package trial

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// catchUp follows the main run. A task can commit the results that are due before a record without that record, so production may have
// results that its committed input does not release. Both runs then close all; see [trial.closesAll].
func (t *trial) catchUp(ctx context.Context) error {
	if t.closesAll() || !t.isWorking {
		return nil
	}
	offsets, err := kadm.NewClient(t.main.broker.Client).FetchOffsets(ctx, t.cfg.ApplicationID)
	if err != nil {
		return fmt.Errorf("fetch the trial's offsets: %w", err)
	}
	offsets.Each(func(o kadm.OffsetResponse) {
		theirs := t.end.metadata[logcopy.TopicPartition{Topic: o.Topic, Index: o.Partition}].Marks
		for name, at := range commit.Decode(o.Metadata).Marks {
			t.isAhead = t.isAhead || op.IsClockMark(name) && theirs[name] > at
		}
	})
	if !t.isAhead {
		return nil
	}
	return t.main.run(ctx, "releasing what production has")
}
