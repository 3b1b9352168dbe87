package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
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

// chooseOffset returns the settings whose offset the task continues. Each scope has its own. If the last task's scope shares collections
// with this one, its offset applies, so that they miss no change, unless only a snapshot can send the collections that are added.
func (s *source) chooseOffset() *settings {
	last, found := s.task.Position(s.lastScopePosition().Partition)["last"].(string)
	narrows := isWithin(s.scope(), last)
	switch {
	case !found || last == s.scope() || s.Has("offset.partition.name") || !narrows && !isWithin(last, s.scope()):
		return s.settings
	case narrows || !s.copies || s.repairsAll():
		return s.withScope(last)
	}
	s.raise(copyDiffers, fmt.Sprintf("The scope has changed from %s to %s, so the connector does not continue where it was.",
		cmp.Or(last, "all databases"), cmp.Or(s.scope(), "all databases")))
	return s.settings
}

// follow continues from a stored state, and applies or reports the settings that have changed since. former has the state's scope.
func (s *source) follow(ctx context.Context, former *settings) error {
	if err := s.adoptGaps(ctx); err != nil {
		return err
	}
	if s.copied != nil && !s.copies {
		s.copied = nil
		s.raise(copyDiffers, "The snapshot was unfinished when startup.mode was changed.")
	}
	now := s.newOrigin()
	if s.startup == "" && s.copied == nil { // see [source.omitsEvents]
		s.origin = former.newOrigin()
	}
	restarted, reselected := s.startup != "" && s.startup != now.startup, s.startup != "" && s.selection != now.selection && s.copies
	if s.unsent && (restarted || reselected) {
		return s.beginAgain(ctx)
	}
	if err := s.resume(ctx, former); err != nil {
		return err
	}
	if !isWithin(former.scope(), s.scope()) { // the last event may be out of sight from now on
		s.lastEvent, s.lastCollection = 0, ""
	}
	return s.applySelection(ctx, former, restarted)
}

// adoptGaps completes the gaps of an offset from an earlier release, from MongoDB's connector or from a user.
func (s *source) adoptGaps(ctx context.Context) error {
	for _, line := range s.storedGaps {
		s.conditions.Raise(storedGap(line))
	}
	if len(s.sent) != 1 || s.sent[0] != anyNamespace {
		return nil
	}
	names, err := s.listNamespaces(ctx, s.client)
	if err != nil {
		return fmt.Errorf("list the collections: %w", err)
	}
	for _, name := range names {
		if !s.isUncopied(name) {
			s.markSent(name)
		}
	}
	return nil
}

// selectionRefusal returns why changed settings start no repair, or "". It needs a server that is known to continue the history, since the
// user has not asked for deletes.
func (s *source) selectionRefusal() string {
	if s.stateRefusal() == "" && s.unverified && s.repairMode != sourcestate.WhenNeeded {
		return "the server may have been restored"
	}
	return s.stateRefusal()
}

// applySelection repairs the collections of which the settings now select other documents or fields.
func (s *source) applySelection(ctx context.Context, former *settings, restarted bool) error {
	now, why := s.newOrigin(), s.selectionRefusal()
	s.conditions.Update(restarted && why != "" && now.startup != startsLatest, plugin.TaskCondition{
		Code: settingNotApplied, Column: "startup.mode",
		Text:   "startup.mode or its keys have changed, but the connector has sent records, and continues at its offset.",
		Remedy: "Set them back. To apply them instead, " + howToCopyAgain(s.task.Connector) + ".",
	})
	changed := restarted && why == "" || s.startup != "" && s.selection != former.newOrigin().selection
	widened := !isWithin(s.scope(), former.scope())
	switch s.selection = now.selection; {
	case !s.copies || !changed && !widened:
		return nil
	case why != "":
		s.raise(copyDiffers, "The pipeline or the scope has changed. The existing documents are not sent again, because "+why+".")
		return nil
	case restarted:
		s.startup = now.startup
	}
	return s.addGaps(ctx, "The settings that select its documents have changed", func(name string) bool {
		return s.copiesNamespace(name) && !s.isUncopied(name) && (changed || !former.watches(name))
	})
}

// addGaps adds a gap for the wanted collections of the scope, also for those that have had records and are gone.
func (s *source) addGaps(ctx context.Context, cause string, wanted func(name string) bool) error {
	names, err := s.listNamespaces(ctx, s.client)
	if err != nil {
		return fmt.Errorf("list the collections: %w", err)
	}
	names = append(names, s.sent...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if strings.Contains(name, ".") && s.watches(name) && wanted(name) && (s.copiesNamespace(name) || s.wasListed(name)) {
			s.addGap(gap{name: name, cause: name + ": " + cause})
		}
	}
	return nil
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
		s.conditions.Update(s.waits, plugin.TaskCondition{
			Code: settingNotApplied, Column: startAtKey, Text: text, Remedy: "Correct " + startAtKey + ". If this condition stays, also reset the connector's offsets.",
		})
	}
	if !s.verifiable && s.lastEvent != 0 {
		s.verifiable = true
		s.conditions.Clear(plugin.TaskCondition{Code: restoreUnverified})
	}
}
