package source

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	// maxSent limits the namespaces in an offset. Beyond it, all count as sent.
	maxSent      = 100
	anyNamespace = "*"
)

// gaps is the state for the changes that have no records, so that copies of the collections differ from them.
type gaps struct {
	storedGaps []string // from an offset of release a50876c4; they become conditions, and are not stored again
	// sent has the namespaces that records were sent for. It is kept only with a pipeline, which may exclude a collection so
	// that its drop does not matter. Otherwise it has anyNamespace.
	sent []string
}

func parseGaps(offset map[string]any) gaps {
	lines := func(name string) []string {
		text, _ := offset[name].(string)
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	}
	if offset["namespaces"] == nil {
		return gaps{storedGaps: lines("gaps"), sent: []string{anyNamespace}}
	}
	return gaps{storedGaps: lines("gaps"), sent: lines("namespaces")}
}

func (g *gaps) allSent() bool { return len(g.sent) == 1 && g.sent[0] == anyNamespace }

func (g *gaps) wasSent(namespace string) bool {
	return g.allSent() || slices.Contains(g.sent, namespace)
}

func (g *gaps) markSent(namespace string) {
	if g.wasSent(namespace) {
		return
	}
	if g.sent = append(g.sent, namespace); len(g.sent) > maxSent {
		g.sent = []string{anyNamespace}
	}
}

// gap is a condition to raise, or to clear because its cause was undone.
type gap struct {
	plugin.TaskCondition

	undone bool
	rename *rename // the cause, if renaming the collection back can undo it
}

// rename is the event of a renamed collection.
type rename struct {
	from, to string
	token    token
}

// temporary matches the collections in which $out, convertToCapped and a rename across databases collect documents.
var temporary = regexp.MustCompile(`^[^.]+\.tmp(\.agg_out\.|\w{5}\.(convertToCapped\.|renameCollection$))`)

// gapsOf describes the events about collections that concern a copy. passed has the events that the pipeline has let through.
func (s *source) gapsOf(ctx context.Context, alterations, passed []change) (found []gap, err error) {
	for _, c := range alterations {
		var more []gap
		switch from := c.namespace("ns"); {
		case c.is("create"):
			more, err = s.gapsOfCreation(ctx, c)
		case c.is("rename"):
			more, err = s.gapsOfRename(ctx, c, passed, s.causesAfter(found))
		case s.losesRecords(ctx, c, passed):
			text := fmt.Sprint(from, wasDropped, c.token.time(), ", which sends no deletes.")
			more = []gap{{TaskCondition: plugin.TaskCondition{Code: collectionDropped, Table: from, Text: text}}}
		}
		if found = append(found, more...); err != nil {
			return nil, fmt.Errorf("examine %s: %w", c.namespace("ns"), err)
		}
	}
	return found, nil
}

// causesAfter returns [source.renames] as it will be once some gaps are reported.
func (s *source) causesAfter(found []gap) map[string]*rename {
	causes := map[string]*rename{}
	for _, c := range s.conditions.All() {
		if c.Code == collectionRenamed {
			causes[c.Table] = s.renames[c.Table]
		}
	}
	for _, g := range found {
		switch _, had := causes[g.Table]; {
		case g.Code != collectionRenamed:
		case g.undone:
			delete(causes, g.Table)
		case had:
			causes[g.Table] = nil
		default:
			causes[g.Table] = g.rename
		}
	}
	return causes
}

func (s *source) reportGaps(found []gap) {
	if len(found) > 0 {
		s.renames = s.causesAfter(found)
	}
	for _, g := range found {
		s.conditions.Update(!g.undone, g.TaskCondition)
	}
}

// losesRecords reports whether copies keep documents of a collection that is dropped or renamed.
func (s *source) losesRecords(ctx context.Context, c change, passed []change) bool {
	name := c.namespace("ns")
	return s.hasRecords(name, c, passed) && !temporary.MatchString(name) && !s.wasEmpty(ctx, name, c.token.time())
}

func (s *source) gapsOfRename(ctx context.Context, c change, passed []change, causes map[string]*rename) (found []gap, err error) {
	from, to, at := c.namespace("ns"), c.namespace("to"), c.token.time()
	if undone, err := s.undoes(ctx, c, causes[to]); err != nil || undone {
		for _, name := range []string{from, to} {
			if causes[name] == causes[to] {
				found = append(found, gap{TaskCondition: plugin.TaskCondition{Code: collectionRenamed, Table: name}, undone: true})
			}
		}
		return found, err
	}
	cause := s.undoable(c)
	add := func(table, text string) {
		found = append(found, gap{TaskCondition: plugin.TaskCondition{Code: collectionRenamed, Table: table, Text: text}, rename: cause})
	}
	if s.losesRecords(ctx, c, passed) {
		add(from, fmt.Sprint(from, wasRenamed, to, " at ", at, ", which sends no deletes or inserts."))
	}
	matters := s.hasRecords(to, c, passed)
	if !matters && s.isCopied(to) {
		if matters, err = s.wouldSend(ctx, to); err != nil {
			return nil, err
		}
	}
	if !matters || s.wasOnlyCapped(ctx, from, to, at) {
		return found, nil
	}
	replaced := !s.wasEmpty(ctx, to, at)
	if replaced { // those documents do not come back
		cause = nil
	}
	if replaced || !s.wasEmpty(ctx, from, at) {
		add(to, fmt.Sprintf("%s has not sent the documents that it has had since %s, when %s%s%[1]s.", to, at, from, wasRenamed))
	}
	return found, nil
}

// undoable returns a rename, or nil if renaming back cannot undo it: a snapshot, or the search for a clone's documents, may have missed
// the collection while it had the other name.
func (s *source) undoable(c change) *rename {
	if s.copied != nil || s.createdCapped[c.namespace("ns")] {
		return nil
	}
	return &rename{c.namespace("ns"), c.namespace("to"), c.token}
}

// undoes reports whether a rename reverses an earlier one, which may be nil, and neither name has had an event in between.
func (s *source) undoes(ctx context.Context, c change, earlier *rename) (bool, error) {
	if earlier == nil || earlier.from != c.namespace("to") || earlier.to != c.namespace("ns") || !s.watches(earlier.to) || s.copied != nil {
		return false, nil
	}
	filter := stage("$or", bson.A{isIn("ns", earlier.from), isIn("ns", earlier.to), isIn("to", earlier.from), isIn("to", earlier.to)})
	next, err := s.nextEvent(ctx, earlier.token, c.token.time(), filter)
	if client.Code(err) == historyLost {
		return false, nil
	}
	return next != "" && next.time() == c.token.time(), err
}

// wasOnlyCapped reports whether a rename is the last step of a convertToCapped that is known to have kept all documents.
func (s *source) wasOnlyCapped(ctx context.Context, from, to string, at clusterTime) bool {
	if !temporary.MatchString(from) || !strings.Contains(from, ".convertToCapped.") {
		return false
	}
	before := s.countBefore(ctx, to, at, math.MaxInt64)
	return before >= 0 && before == s.countBefore(ctx, from, at, math.MaxInt64)
}

// gapsOfCreation finds a collection that cloneCollectionAsCapped has filled: its oldest document has no event. A mongos lacks that command.
func (s *source) gapsOfCreation(ctx context.Context, c change) ([]gap, error) {
	name := c.namespace("ns")
	if !c.isCapped() || s.client.IsSharded() || temporary.MatchString(name) || !s.isCopied(name) {
		return nil, nil
	}
	s.createdCapped[name] = true
	oldest, err := s.oldestID(ctx, name)
	if err != nil || oldest.Type == 0 {
		return nil, err
	}
	now, err := readClock(ctx, s.client)
	if err != nil {
		return nil, err
	}
	inserted := bson.M{"operationType": "insert", "documentKey._id": stage("$eq", oldest)}
	replaced := bson.M{"operationType": stage("$in", bson.A{"drop", "rename"})} // that has its own condition
	filter := stage("$or", bson.A{stage("$and", bson.A{isIn("ns", name), stage("$or", bson.A{inserted, replaced})}), isIn("to", name)})
	if next, err := s.nextEvent(ctx, c.token, now.latest, filter); err != nil || next != "" {
		return nil, err
	}
	if wanted, err := s.wouldSend(ctx, name); err != nil || !wanted {
		return nil, err
	}
	text := fmt.Sprintf("%s was created with documents at %s, which sends no inserts.", name, c.token.time())
	return []gap{{TaskCondition: plugin.TaskCondition{Code: collectionCloned, Table: name, Text: text}}}, nil
}

// isCopied reports whether a namespace is in the scope, and may have records. A snapshot that omits no events may send them ahead.
func (s *source) isCopied(namespace string) bool {
	return namespace != "" && s.watches(namespace) && (!s.isUncopied(namespace) || s.copier.repeats[namespace])
}

func (s *source) hasRecords(namespace string, removal change, passed []change) bool {
	return s.isCopied(namespace) && (s.wasSent(namespace) ||
		slices.ContainsFunc(passed, func(p change) bool { return p.token == removal.token || namespaceIn(p.event, "ns") == namespace }))
}

// watches reports whether a namespace is in the scope. A rename may cross its border.
func (s *settings) watches(namespace string) bool {
	return s.database == "" || namespace == s.scope() || s.collection == "" && strings.HasPrefix(namespace, s.database+".")
}
