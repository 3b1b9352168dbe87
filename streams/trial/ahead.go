package trial

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/trial/internal/compare"
)

// What is due before a record can be committed without that record. Production has then released results that its committed input does not.

// isAhead reports whether production's time is ahead of the trial's, and the differences of an output are late enough to stem from that.
func (c *comparison) isAhead(ctx context.Context, rules compare.Rules, all Output) bool {
	if !c.o.has(holdsResults) {
		return false
	}
	since := c.t.aheadFrom(ctx)
	if since == never {
		return false
	}
	for _, n := range c.o.upstream { // how much older than the clock a result can be
		if since -= n.Recall.Wait + n.Recall.Lookback; n.Recall.Grid.Size > 0 {
			since -= n.Recall.Grid.Longest()
		}
		if n.Lag != nil {
			since -= n.Lag.Wait
		}
		since = max(0, since)
	}
	rules.Since = max(rules.Since, since)
	last := c.run(ctx, rules)
	return last.Changed+last.Added+last.Missing >= all.Changed+all.Added+all.Missing
}

// aheadFrom returns the earliest time at which the trial has left a clock that is further in production, or never.
func (t *trial) aheadFrom(ctx context.Context) int64 {
	from := never
	offsets, _ := kadm.NewClient(t.main.broker.Client).FetchOffsets(ctx, t.cfg.ApplicationID) // without them, the rows differ
	offsets.Each(func(o kadm.OffsetResponse) {
		theirs := t.end.metadata[logcopy.TopicPartition{Topic: o.Topic, Index: o.Partition}].Marks
		for name, at := range commit.Decode(o.Metadata).Marks {
			if op.IsClockMark(name) && theirs[name] > at {
				from = min(from, at)
			}
		}
	})
	return from
}
