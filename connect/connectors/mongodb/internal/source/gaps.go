package source

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// The fields of an offset that hold [gaps]. They have lines, since Kafka Connect allows no lists in an offset.
const (
	sentField    = "namespaces"
	pendingField = "repairs"
	sinceField   = "repairs_since_ms"
)

// anyNamespace is among the sent ones if the offset is from a task that did not list them.
const anyNamespace = "*"

// gaps is the state for the changes that have no events.
type gaps struct {
	storedGaps   []string // from an offset of release a50876c4; they become conditions, and are not stored again
	sent         []string // the namespaces of which copies may have documents, sorted
	pending      []gap    // in the order of their repairs
	pendingSince int64    // when the first of them was found, in milliseconds
}

// gap is a collection whose topic may differ from it.
type gap struct {
	name    string
	cause   string // a sentence without its period; it is not stored
	removal bool   // the event of a drop or a rename has told readers that a repair follows
	dropped bool   // the collection has lost its name; it is not stored
}

func parseGaps(offset map[string]any) gaps {
	lines := func(name string) []string {
		text, _ := offset[name].(string)
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	}
	g := gaps{storedGaps: lines("gaps"), sent: lines(sentField)}
	if slices.Sort(g.sent); offset[sentField] == nil {
		g.markSent(anyNamespace)
	}
	g.pendingSince, _ = offset[sinceField].(int64)
	for _, line := range lines(pendingField) {
		g.pending = append(g.pending, gap{name: line[1:], removal: line[0] == '-'})
	}
	return g
}

func (g *gaps) store(offset map[string]any) {
	offset[sentField] = strings.Join(g.sent, "\n")
	var lines []string
	for _, p := range g.pending {
		if p.removal {
			lines = append(lines, "-"+p.name)
		} else {
			lines = append(lines, "+"+p.name)
		}
	}
	if lines != nil {
		offset[pendingField], offset[sinceField] = strings.Join(lines, "\n"), g.pendingSince
	}
}

func (g *gaps) wasSent(namespace string) bool {
	_, found := slices.BinarySearch(g.sent, namespace)
	_, unknown := slices.BinarySearch(g.sent, anyNamespace)
	return found || unknown
}

func (g *gaps) markSent(namespace string) {
	if i, found := slices.BinarySearch(g.sent, namespace); !found && !temporary.MatchString(namespace) {
		g.sent = slices.Insert(g.sent, i, namespace)
	}
}

func (g *gaps) indexOf(namespace string) int {
	return slices.IndexFunc(g.pending, func(p gap) bool { return p.name == namespace })
}

// temporary matches the collections in which $out, convertToCapped and a rename across databases collect documents.
var temporary = regexp.MustCompile(`^[^.]+\.tmp(\.agg_out\.|\w{5}\.(convertToCapped\.|renameCollection$))`)

// addGap queues the repair of a collection, behind all others and in place of an earlier one. If it cannot be repaired, that is a condition.
func (s *source) addGap(g gap) {
	why := s.refusalFor(g.name)
	if why == "" && g.dropped && s.repairMode == sourcestate.Archive {
		why = sourcestate.ArchiveObstacle
	}
	if why != "" {
		if s.indexOf(g.name) == 0 { // it is given up when it begins again
			s.mender.abandon()
		}
		s.conditions.Raise(plugin.TaskCondition{Code: copyDiffers, Table: g.name, Text: g.cause + ". It is not repaired, because " + why + "."})
		return
	}
	if len(s.pending) == 0 {
		s.pendingSince = time.Now().UnixMilli()
	}
	if i := s.indexOf(g.name); i >= 0 {
		if i == 0 {
			s.mender.abandon()
		}
		g.removal = g.removal || s.pending[i].removal
		s.pending = slices.Delete(s.pending, i, i+1)
	}
	s.pending, s.unsaved, s.mender.notBefore = append(s.pending, g), true, 0
}

// gapsOf returns the gaps that events about collections leave. passed has the events that the pipeline has let through.
func (s *source) gapsOf(ctx context.Context, alterations, passed []change) (found []gap, err error) {
	hasRecords := func(name string) bool { return s.hasRecords(name, found, passed) }
	for _, c := range alterations {
		from, to, at := c.namespace("ns"), c.namespace("to"), c.token.time()
		cause, gains := fmt.Sprint(from, " was dropped at ", at), false
		switch {
		case c.is("create"):
			to, cause = from, fmt.Sprint(from, " was created with documents at ", at)
			gains, err = s.isClone(ctx, c)
		case c.is("rename"):
			cause, gains = fmt.Sprint(from, " was renamed to ", to, " at ", at), s.isCopied(to)
		}
		if !c.is("create") && hasRecords(from) {
			found = append(found, gap{name: from, cause: cause, removal: true, dropped: true})
		}
		// A needless repair sends nothing, but a needless condition misleads. An archive would get one if a drop follows.
		if gains && !hasRecords(to) && (s.refusalFor(to) != "" || s.repairMode == sourcestate.Archive) {
			gains, err = s.wouldSend(ctx, to)
		}
		if err != nil {
			return nil, fmt.Errorf("examine %s: %w", to, err)
		}
		if gains {
			found = append(found, gap{name: to, cause: cause, removal: hasRecords(to) && !c.is("create")})
		}
	}
	return found, nil
}

// hasRecords reports whether copies may have documents of a namespace, or get them from the gaps and the events of the current batch.
func (s *source) hasRecords(name string, found []gap, passed []change) bool {
	return s.isCopied(name) && (s.wasSent(name) || s.indexOf(name) >= 0 ||
		slices.ContainsFunc(found, func(g gap) bool { return g.name == name }) ||
		slices.ContainsFunc(passed, func(p change) bool { return !p.altersCollection() && namespaceIn(p.event, "ns") == name }))
}

// isClone reports whether cloneCollectionAsCapped has filled a new collection: its oldest document has no event. A mongos lacks that command.
func (s *source) isClone(ctx context.Context, c change) (bool, error) {
	name := c.namespace("ns")
	if !c.isCapped() || s.client.IsSharded() || !s.isCopied(name) {
		return false, nil
	}
	if found, err := s.withScope(name).listNamespaces(ctx, s.client); err != nil || len(found) == 0 { // it is gone, or is a view now
		return false, err
	}
	end, err := s.awaitFilled(ctx, name)
	if err != nil {
		return false, err
	}
	primary := s.collectionOf(name).Clone(options.Collection().SetReadPreference(readpref.Primary()))
	oldest, err := primary.FindOne(ctx, bson.D{}, options.FindOne().SetProjection(stage("_id", 1)).SetHint(stage("$natural", 1))).Raw()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	database, collection, _ := strings.Cut(name, ".")
	filter := bson.M{"ns.db": database, "ns.coll": collection, "operationType": "insert", "documentKey._id": stage("$eq", oldest.Lookup("_id"))}
	inserts := s.newCursor(s.client, c.token, idleWait, stage("$match", filter), stage("$project", stage("_id", 1)))
	defer inserts.close()
	for !s.hasScanned(inserts, end) {
		if next, err := inserts.peek(ctx); err != nil || next != nil {
			return false, err
		}
	}
	return true, nil
}

// awaitFilled returns a time at which no clone was being filled under a name. The event of a clone precedes its documents, and a query
// takes no lock, so it may find none or some of them. The command dataSize waits for the lock that the server holds until the last one.
func (s *source) awaitFilled(ctx context.Context, name string) (clusterTime, error) {
	var response struct {
		OperationTime bson.Timestamp `bson:"operationTime"`
	}
	database, _, _ := strings.Cut(name, ".")
	err := s.client.Database(database).RunCommand(ctx, bson.D{{Key: "dataSize", Value: name}, {Key: "estimate", Value: true}}).Decode(&response)
	return timeOf(response.OperationTime), err
}

// wouldSend reports whether the pipeline lets through the insert of one of the first documents of a namespace.
func (s *source) wouldSend(ctx context.Context, namespace string) (bool, error) {
	const sample = 1000
	insert, err := s.first(ctx, namespace, latest, slices.Insert(s.asInsert(namespace), 0, any(stage("$limit", sample)))...)
	return insert != nil, err
}

// isCopied reports whether a namespace is in the scope, and may have records. A snapshot that omits no events may send them ahead.
func (s *source) isCopied(namespace string) bool {
	return namespace != "" && s.watches(namespace) && !temporary.MatchString(namespace) &&
		(!s.isUncopied(namespace) || s.copier.repeats[namespace] || s.wasListed(namespace))
}

// wasListed is like wasSent, but does not take an unknown namespace for sent.
func (g *gaps) wasListed(namespace string) bool {
	_, found := slices.BinarySearch(g.sent, namespace)
	return found
}

// watches reports whether a namespace is in the scope. A rename may cross its border.
func (s *settings) watches(namespace string) bool { return isWithin(namespace, s.scope()) }

// isWithin reports whether a scope is a part of another, or equal to it.
func isWithin(inner, outer string) bool {
	return outer == "" || inner == outer || !strings.Contains(outer, ".") && strings.HasPrefix(inner, outer+".")
}
