package upstream

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// A writer that goes on under a new application ID leaves the old one behind, with input that it will never read. That one is retired,
// and holds nobody. But two applications may also write one topic, and one may just be down: its records would come late. So a
// successor must read the same sources, and must have run for the first time after the old writer had stopped cleanly. A retired writer
// counts again with its next commit.

// retiredInterval is how long a writer must be behind without a commit before its topology topic is read, and the time between two reads.
const retiredInterval = 10 * time.Second

// isReplaced reports whether a topic no longer waits for an application: it is retired, or its offsets have expired and another one
// writes the topic.
func (w *Writers) isReplaced(a *app, topic string) bool {
	for _, other := range w.apps {
		if a.expired && !other.expired && other.Bit(topic) != 0 {
			return true
		}
	}
	return a.retired&a.Bit(topic) != 0
}

// checkRetired reports whether an application that is behind has a successor for a topic.
func (w *Writers) checkRetired(ctx context.Context, a *app, topic string, now time.Time) (bool, error) {
	if now.Sub(a.changedAt) < retiredInterval || now.Sub(a.checkedAt) < retiredInterval {
		return false, nil
	}
	a.checkedAt = now
	for _, group := range slices.Sorted(maps.Keys(w.apps)) {
		other := w.apps[group]
		taken := a.outputsTakenBy(other)
		if other == a || taken == 0 {
			continue
		}
		_, stopped, err := w.cluster.Lifetime(ctx, a.group)
		if err != nil || stopped.IsZero() {
			return false, err
		}
		began, _, err := w.cluster.Lifetime(ctx, group)
		if err != nil {
			return false, err
		}
		if began.After(stopped) && taken&^a.retired != 0 {
			a.retired |= taken
			w.log.Info("time no longer waits for a stopped app, since a new one has taken its place", slog.String("app", a.group), slog.String("successor", group))
		}
	}
	return a.retired&a.Bit(topic) != 0, nil
}

// outputsTakenBy returns the bits of the outputs that another application writes too, from all the sources that this one does.
func (a *app) outputsTakenBy(other *app) (bits int64) {
	for _, output := range a.Outputs {
		own, theirs := a.BitOfHash(output), other.BitOfHash(output)
		isLeft := func(in commit.Input) bool {
			return in.Depth == 0 && in.Outputs&own != 0 && !slices.ContainsFunc(other.Inputs, func(o commit.Input) bool {
				return o.Topic == in.Topic && o.Outputs&theirs != 0 && (in.Topic != commit.OtherTopics || a.Sources == other.Sources)
			})
		}
		if theirs != 0 && !slices.ContainsFunc(a.Inputs, isLeft) {
			bits |= own
		}
	}
	return bits
}
