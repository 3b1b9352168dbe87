package reset

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
)

// evidence is the cluster state used to decide who owns the topics whose names begin with an application ID.
type evidence struct {
	id           string // of the application
	snapshot     topology.Snapshot
	records      saved.Records
	offsets      kadm.OffsetResponses
	read         []string // topics for which the group has committed offsets
	consumed     []string // and those for which it had some, which may have expired
	rules        saved.Rules
	otherApps    []string        // groups, and applications with a saved topology
	createdByApp map[string]bool // topics with the configuration that applications create them with
	unused       map[string]bool // those of them that have never had a record

	prefixApps map[string]topology.Snapshot // snapshots of applications whose ID is a prefix of this one; revision 0 if none is saved
}

type verdict int

const (
	keep verdict = iota
	remove
	undecided
)

var (
	generatedName = regexp.MustCompile(`^(KSTREAM|KTABLE|COGROUPKSTREAM)-[A-Z-]+-\d{10}`)
	tableStore    = regexp.MustCompile(`^(.*)-STATE-STORE-\d{10}$`)
)

// classify decides whether a topic that looks internal belongs to the application. A
// name alone is ambiguous: shop-eu-totals-changelog may be the store eu-totals of the
// application shop, the store totals of shop-eu, or a topic of the user.
func (e *evidence) classify(topic string) (v verdict, reason string) {
	for i := range e.snapshot.Entries {
		entry := &e.snapshot.Entries[i]
		if entry.Topic(e.id) == topic {
			return remove, "in the saved topology"
		}
		if slices.Contains(entry.Sources, topic) || slices.Contains(entry.Sinks, topic) {
			return keep, "input or output of the application"
		}
	}
	if other := e.owner(topic); other != "" {
		return keep, "belongs to application " + other
	}
	if !e.createdByApp[topic] {
		return keep, "not created by a stream application"
	}
	return e.classifyByName(topic)
}

// owner returns another application that is known to own the topic, or "".
func (e *evidence) owner(topic string) string {
	for _, other := range e.otherApps {
		if len(other) > len(e.id) && topology.LooksInternal(other, topic) && !e.readsRepartition(topic) {
			return other
		}
		if slices.ContainsFunc(e.prefixApps[other].Entries, func(entry topology.Entry) bool { return entry.Topic(other) == topic }) {
			return other
		}
	}
	return ""
}

// classifyByName classifies a topic that is not in any saved topology.
func (e *evidence) classifyByName(topic string) (v verdict, reason string) {
	reads, numbered := e.readsRepartition(topic), topology.LooksGenerated(topic)
	switch {
	case !reads && slices.Contains(e.read, topic):
		return keep, "input of the application"
	case !reads && !e.unambiguous(topic):
		return e.classifyAmbiguous(topic)
	case !numbered && e.snapshot.Revision > 0 && !e.unused[topic]:
		// An unused topic is left by a version that was stopped before it opened a task, and so never saved its topology.
		return undecided, "not in the saved topology: left by an earlier version, or not an internal topic"
	case reads:
		return remove, "repartition topic that the application reads"
	}
	if other := e.unsavedPrefixApp(); other != "" && !numbered {
		return undecided, "may belong to application " + other
	}
	return remove, "named after the application"
}

// classifyAmbiguous classifies a topic whose name may be that of a longer application ID.
func (e *evidence) classifyAmbiguous(topic string) (v verdict, reason string) {
	switch {
	case e.snapshot.Revision > 0:
		return keep, "not in the saved topology"
	case e.unused[topic] && len(e.earlier()) > 0: // the start after that reset was killed before it had saved its topology
		return keep, "has never had a record"
	default:
		return undecided, "may belong to an application whose id begins with " + e.id + "-"
	}
}

// unsavedPrefixApp returns an application without a saved topology whose ID is a prefix of this one, or "".
func (e *evidence) unsavedPrefixApp() string {
	for _, other := range e.otherApps {
		if s, ok := e.prefixApps[other]; ok && s.Revision == 0 {
			return other
		}
	}
	return ""
}

// unambiguous reports whether a topic's name cannot belong to a longer application ID, or is derived from a topic
// that the application reads.
func (e *evidence) unambiguous(topic string) bool {
	name := strings.TrimPrefix(topology.TrimInternalSuffix(topic[len(e.id):]), "-")
	table := tableStore.FindStringSubmatch(name)
	return !strings.Contains(name, "-") || generatedName.MatchString(name) ||
		table != nil && slices.Contains(e.read, table[1]) || slices.Contains(e.read, e.id+"-"+name+"-repartition")
}

// readsRepartition reports whether the application reads a topic that is not a changelog.
func (e *evidence) readsRepartition(topic string) bool {
	return e.createdByApp[topic] && slices.Contains(e.read, topic) && !strings.HasSuffix(topic, "-changelog")
}
