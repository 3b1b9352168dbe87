package owner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// logCopies describes those of the owner's topics that were promoted from a mirror.
type logCopies struct {
	id   string             // their topic ids; empty if there are none
	ends map[uint32][]int64 // by log; see [kafka.Lineage.CopiedEnds]
}

// describeCopies fails if one of the owner's topics is still mirrored. It also fails if the command topic was created again since
// the service made its plan. The owner would keep its offset under the old topic's number, and the next one would apply the same
// commands again.
func (o *Owner) describeCopies(ctx context.Context) (logCopies, error) {
	c := logCopies{ends: map[uint32][]int64{}}
	names := append(slices.Sorted(maps.Keys(o.numbers)), delayformat.StateTopic)
	lineages, err := kafka.Lineages(ctx, o.cl, names)
	if err != nil {
		return c, fmt.Errorf("describe the topics: %w", err)
	}
	for _, name := range names {
		l, known := lineages[name]
		number, isLog := o.numbers[name]
		switch {
		case !known: // it may be a copy, whose positions must not be used unchecked
			return c, fmt.Errorf("cannot describe topic %s: it was deleted, or the service lacks the Describe ACL", name)
		case l.Origin.ReadOnly():
			return c, l.CheckPromoted(name)
		case name == delayformat.CommandTopic && Number(name, l) != number:
			return c, fmt.Errorf("topic %s was created again; the partition is stopped until the service detects the change", name)
		case len(l.Origin.Sources) == 0:
			continue
		case name == delayformat.CommandTopic:
			c.ends[number] = l.CopiedEnds(0)
		case isLog:
			c.ends[number] = l.CopiedEnds(o.Partition)
		}
		c.id += l.ID.Topic
	}
	return c, nil
}

// adopt commits the progress for promoted topics, if no earlier owner has.
func (o *Owner) adopt(ctx context.Context, c logCopies) error {
	s, err := o.tl.Adopt(o.now(), c.ends)
	if s == nil || err != nil {
		return err
	}
	for number, was := range o.tl.Progress().Logs {
		if end := s.Progress.Logs[number].Next; end < was.Next {
			o.Log.Warn("the service had read records that a failover or a restore has not kept; those that were pending are lost",
				slog.String("topic", was.Topic), slog.Int("partition", int(o.Partition)), slog.Int64("from", end), slog.Int64("to", was.Next-1))
		}
	}
	return o.commit(ctx, s, nil)
}

// readOnlyTarget returns the destination of a delivery that has failed because that topic is mirrored.
func readOnlyTarget(err error, all []*delivery) (topic string, ok bool) {
	failed, ok := errors.AsType[*kafka.SendError](err)
	if !ok || !errors.Is(err, kerr.PolicyViolation) {
		return "", false
	}
	return failed.Topic, slices.ContainsFunc(all, func(d *delivery) bool { return d.out.Topic == failed.Topic })
}

// awaitPromotion defers the deliveries to a mirrored topic. They all get one time, and so keep their order.
func (o *Owner) awaitPromotion(all []*delivery, topic string, cause error) {
	o.Log.Warn("records wait, because their target is read-only", slog.String("target", topic), slog.Any("error", cause))
	until := o.targets.backoffUntil(topic)
	for _, d := range all {
		if d.out.Topic == topic {
			d.out, d.retryAt = nil, until
		}
	}
}
