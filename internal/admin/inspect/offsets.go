package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/kafka"
)

// Position identifies an offset in each partition of a topic.
type Position struct {
	Start, End bool
	Offset     int64     // used if no other field is set
	After      time.Time // if not zero, the first record at or after this time
}

// OffsetsAt resolves a position in each partition of topics. An offset outside a partition's range is clamped to it.
func OffsetsAt(ctx context.Context, adm *kadm.Client, p Position, topics ...string) (kadm.ListedOffsets, error) {
	starts, err := kafka.Check(adm.ListStartOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}
	switch {
	case p.Start:
		return starts, nil
	case p.End:
		return ends, nil
	case !p.After.IsZero():
		return kafka.Check(adm.ListOffsetsAfterMilli(ctx, p.After.UnixMilli(), topics...))
	}
	ends.Each(func(end kadm.ListedOffset) {
		o, _ := starts.Lookup(end.Topic, end.Partition)
		o.Offset = min(max(p.Offset, o.Offset), end.Offset)
		o.LeaderEpoch = -1 // with that of the start, a consumer would suspect a truncation and go back to the end of that epoch
		starts[o.Topic][o.Partition] = o
	})
	return starts, nil
}

// ErrNoCommits is wrapped by the error for a reset that has no topics.
var ErrNoCommits = errors.New("has no committed offsets")

// ResetTarget returns the offsets to reset a group to, in topics or else in all topics that it has commits for.
func ResetTarget(ctx context.Context, adm *kadm.Client, name string, topics []string, to Position) (kadm.Offsets, error) {
	if len(topics) == 0 {
		committed, err := kafka.GroupOffsets(ctx, adm, name)
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", name, err)
		}
		if len(committed) == 0 {
			return nil, fmt.Errorf("group %s %w; %s", name, ErrNoCommits, cmp.Or(GroupHint(ctx, adm, name), "specify topics with --topic"))
		}
		topics = slices.Sorted(maps.Keys(committed))
	}
	if _, err := TopicMetadata(ctx, adm, topics...); err != nil {
		return nil, err
	}
	target, err := OffsetsAt(ctx, adm, to, topics...)
	if err != nil {
		return nil, err
	}
	return target.Offsets(), nil
}
