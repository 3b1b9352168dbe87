package source

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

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

// gapsOf describes the drops and renames that concern a copy. passed has the events that the pipeline has let through.
func (s *source) gapsOf(ctx context.Context, removals, passed []change) (found []plugin.TaskCondition, err error) {
	for _, c := range removals {
		from, to, at := c.namespace("ns"), c.namespace("to"), c.token.time()
		gap := plugin.TaskCondition{Code: collectionDropped, Text: fmt.Sprint(from, wasDropped, at, ", which sends no deletes.")}
		if to != "" {
			gap = plugin.TaskCondition{Code: collectionRenamed, Text: fmt.Sprint(from, wasRenamed, to, " at ", at, ", which sends no deletes or inserts.")}
		}
		// $out renames a collection that has a new name each time.
		if s.hasRecords(from, c, passed) && !strings.Contains(from, ".tmp.agg_out.") && !s.wasEmpty(ctx, from, at) {
			gap.Table = from
			found = append(found, gap)
		}
		matters := s.hasRecords(to, c, passed)
		if !matters && s.isCopied(to) {
			if matters, err = s.wouldSend(ctx, to); err != nil {
				return nil, fmt.Errorf("read %s: %w", to, err)
			}
		}
		if matters && (!s.wasEmpty(ctx, from, at) || !s.wasEmpty(ctx, to, at)) {
			gap.Table, gap.Text = to, fmt.Sprintf("%s has not sent the documents that it has had since %s, when %s%s%[1]s.", to, at, from, wasRenamed)
			found = append(found, gap)
		}
	}
	return found, nil
}

// isCopied reports whether a namespace is in the scope, and may have records. A snapshot that omits no events may send them ahead.
func (s *source) isCopied(namespace string) bool {
	return namespace != "" && s.watches(namespace) && (!s.isUncopied(namespace) || s.copier.repeats[namespace])
}

func (s *source) hasRecords(namespace string, removal change, passed []change) bool {
	return s.isCopied(namespace) && (s.wasSent(namespace) ||
		slices.ContainsFunc(passed, func(p change) bool { return p.token == removal.token || namespaceIn(p.event, "ns") == namespace }))
}

// wasEmpty reports whether a collection is known to have had no documents just before a time. The server keeps that state for a few
// minutes, and a mongos forgets it with the database.
func (s *source) wasEmpty(ctx context.Context, name string, at clusterTime) bool {
	database, collection, _ := strings.Cut(name, ".")
	var response struct {
		Cursor struct {
			Batch []bson.Raw `bson:"firstBatch"`
		}
	}
	return !s.client.IsSharded() && s.client.Run(ctx, database, bson.D{
		{Key: "find", Value: collection},
		{Key: "filter", Value: bson.D{}},
		{Key: "projection", Value: stage("_id", 1)},
		{Key: "limit", Value: 1},
		{Key: "readConcern", Value: bson.M{"level": "snapshot", "atClusterTime": (at - 1).timestamp()}},
	}, &response) == nil && len(response.Cursor.Batch) == 0
}

// wouldSend reports whether the pipeline lets through the insert of one of the first documents of a namespace.
func (s *source) wouldSend(ctx context.Context, namespace string) (bool, error) {
	const sample = 1000
	insert, err := s.first(ctx, namespace, latest, slices.Insert(s.asInsert(namespace), 0, any(stage("$limit", sample)))...)
	return insert != nil, err
}

// watches reports whether a namespace is in the scope. A rename may cross its border.
func (s *settings) watches(namespace string) bool {
	return s.database == "" || namespace == s.scope() || s.collection == "" && strings.HasPrefix(namespace, s.database+".")
}
