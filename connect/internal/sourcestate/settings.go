package sourcestate

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// ModeKey says which repairs a [TableSource] makes.
const ModeKey = "repair.mode"

// The values of [ModeKey].
const (
	Auto       = "auto"
	WhenNeeded = "when_needed"
	Archive    = "archive"
)

// ArchiveObstacle is the clause that says why [Archive] forbids a repair.
const ArchiveObstacle = "that may delete rows which only a copy or an archive keeps, and " + ModeKey + " is " + Archive

// Mode returns the definition of [ModeKey].
func Mode(group string) plugin.Key {
	return plugin.Key{
		Name: ModeKey, OneOf: []string{Auto, WhenNeeded, Archive}, Former: Archive, Group: group,
		Doc: "auto repairs what has changed without records, or stops. when_needed also deletes what the server lacks after lost changes or a restore. " +
			"archive deletes nothing after those, a truncation or a drop, sends no table without a key again, and raises a condition in place of a stop. " +
			"Unless it is set, it is auto, or when_needed if snapshot.mode is.",
	}
}

// Outboxes has a test for each EventRouter of a connector, which accepts the topics that it may apply to. No repair sends their events again.
type Outboxes []func(topic string) bool

// OutboxObstacle is the clause that says why an outbox is not repaired.
const OutboxObstacle = "that would send the events of an outbox again"

// NewOutboxes finds the outboxes in a connector's transforms.
func NewOutboxes(c plugin.Config) (all Outboxes) {
	values := c.All()
	for name := range strings.SplitSeq(values["transforms"], ",") {
		transform := "transforms." + strings.TrimSpace(name)
		if !strings.Contains(values[transform+".type"], "EventRouter") {
			continue
		}
		predicate := "predicates." + strings.TrimSpace(values[transform+".predicate"])
		pattern, err := regexp.Compile("^(?:" + strings.TrimSpace(values[predicate+".pattern"]) + ")$")
		byTopic := err == nil && strings.Contains(values[predicate+".type"], "TopicNameMatches")
		negated := strings.EqualFold(strings.TrimSpace(values[transform+".negate"]), "true")
		all = append(all, func(topic string) bool { return !byTopic || pattern.MatchString(topic) != negated })
	}
	return all
}

// Has reports whether a topic, as it is named before the transforms, is that of an outbox.
func (o Outboxes) Has(topic string) bool {
	return slices.ContainsFunc(o, func(applies func(string) bool) bool { return applies(topic) })
}
