package source

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// origin has the settings with which a connector has started. Its offset overrides them, so a task must notice when they change.
type origin struct {
	startup   string // startup.mode and its keys; "" in an offset that an earlier release, MongoDB's connector or a user has made
	selection string // a hash of the scope and the pipeline
	unsent    bool   // no record was sent since. MongoDB's connector has no offset until then, so a new start applies.
}

const startsLatest = "latest"

func (s *settings) newOrigin() origin {
	hash := func(name, stages string) string { return hashOf(name + " " + strings.Join(strings.Fields(stages), "")) }
	o := origin{startup: startsLatest, selection: hash(s.scope(), s.String("pipeline"))}
	if s.copies {
		o.startup = "copy_existing " + hash(s.String(copyKey+".namespace.regex"), s.String(copyKey+".pipeline"))
	} else if s.startAt != 0 {
		o.startup = "timestamp " + s.startAt.format()
	}
	return o
}

// follow continues from a stored state, and applies or reports the settings that have changed since.
func (s *source) follow(ctx context.Context) error {
	for _, line := range s.storedGaps {
		s.conditions.Raise(storedGap(line))
	}
	if s.copied != nil && !s.copies {
		s.copied = nil
		s.raise(snapshotAbandoned, "The snapshot was unfinished when startup.mode was changed.")
	}
	now := s.newOrigin()
	if s.startup == "" && s.copied == nil { // see [source.omitsEvents]
		s.origin = now
	}
	restarted, reselected := s.startup != "" && s.startup != now.startup, s.startup != "" && s.selection != now.selection && s.copies
	if s.unsent && (restarted || reselected) {
		return s.beginAgain(ctx)
	}
	s.conditions.Update(restarted && now.startup != startsLatest, plugin.TaskCondition{
		Code: startIgnored, Text: "startup.mode or its keys have changed, but the connector has sent records, and continues at its offset.",
	})
	if s.selection = now.selection; reselected {
		s.raise(selectionChanged, "The pipeline or the scope has changed, but the existing documents are not sent again.")
	}
	return s.resume(ctx)
}

// reportScope raises a condition if the task does not continue the offset of the last one, although they share collections.
func (s *source) reportScope() {
	last, found := s.task.Position(s.lastScopePosition().Partition)["last"].(string)
	within := func(inner, outer string) bool {
		return outer == "" || !strings.Contains(outer, ".") && strings.HasPrefix(inner, outer+".")
	}
	if found && last != s.scope() && !s.Has("offset.partition.name") && (within(last, s.scope()) || within(s.scope(), last)) {
		s.raise(scopeChanged, fmt.Sprintf("The scope has changed from %s to %s, so the connector does not continue where it was.",
			cmp.Or(last, "all databases"), cmp.Or(s.scope(), "all databases")))
	}
}

// beginAgain applies a new start. Unless that names a time, it skips no event that the old one would have sent, as those of an outbox.
func (s *source) beginAgain(ctx context.Context) error {
	before := s.position
	if err := s.begin(ctx, s.startAt); err != nil {
		return err
	}
	if s.startAt == 0 && s.position.after(before) {
		s.position = before
		s.openStreams()
	}
	return nil
}

// futureStart returns a sentence if a time is ahead by more than clocks differ, and otherwise "".
func futureStart(at clusterTime) string {
	if time.Until(time.Unix(int64(at>>32), 0)) < time.Minute {
		return ""
	}
	return fmt.Sprintf("The connector skips all changes until %s, which is in the future.", at)
}

// reportStart updates the conditions that the progress of a task ends.
func (s *source) reportStart() {
	if s.waits && s.position != s.saved {
		text := futureStart(s.position.time())
		s.waits = text != ""
		s.conditions.Update(s.waits, plugin.TaskCondition{Code: startInFuture, Text: text})
	}
	if !s.verifiable && s.lastEvent != 0 {
		s.verifiable = true
		s.conditions.Clear(plugin.TaskCondition{Code: restoreUnverified})
	}
}
