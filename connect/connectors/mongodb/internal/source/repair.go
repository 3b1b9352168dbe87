package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

var _ sourcestate.TableSource = (*source)(nil)

// A repair alternates with the change stream, and reads each chunk as it was at the time that the stream has reached. So a document
// follows all its earlier events, and precedes the later ones. The worker finds out what differs; see [sourcestate.Repair].

// mender is the part of the repairs that is not stored. It works on the first of [gaps.pending].
type mender struct {
	repairs sourcestate.Repairs // nil outside of a worker, where the gaps stay in the offset
	running sourcestate.Repair
	exists  bool // the name is that of a collection
	sent    bool // a record of it was sent during the repair
	due     bool // the stream has had its turn

	// notBefore is the time that the stream must reach first, or 0 if that is yet to be read. It lets the gaps of a migration merge.
	notBefore clusterTime
	expired   bool // the last chunk failed because the server no longer had its time
}

// abandon makes the repair begin again.
func (m *mender) abandon() {
	if m.running != nil {
		m.running.Close()
	}
	m.running, m.sent = nil, false
}

// UseRepairs implements [sourcestate.TableSource].
func (s *source) UseRepairs(r sourcestate.Repairs) { s.mender.repairs = r }

// KeepsRows implements [sourcestate.TableSource].
func (s *source) KeepsRows(topic string) bool {
	whole := s.postImages == "updateLookup" || s.postImages == "required"
	writes := func(name string) bool {
		return strings.Contains(name, ".") && s.topicOf(name) == topic && s.copiesNamespace(name)
	}
	// A repair asks before its first record, and finds an empty topic if it was killed after creating that.
	return whole && s.stateRefusal() == "" && !s.outboxes.Has(topic) &&
		(slices.ContainsFunc(s.sent, writes) || slices.ContainsFunc(s.pending, func(g gap) bool { return writes(g.name) }))
}

// Resends implements [sourcestate.TableSource]. A collection has no migrations: a field gets another type in one document at a time.
func (*source) Resends(string) bool { return false }

func (s *settings) topicOf(namespace string) string {
	database, collection, _ := strings.Cut(namespace, ".")
	return s.records.Topic(database, collection)
}

// stateRefusal returns why the records are not meant to add up to their collections, or "" if they are.
func (s *settings) stateRefusal() string {
	switch {
	case !s.copies:
		return "startup.mode is not copy_existing"
	case s.wantsEvents:
		return "the connector does not send all updates and deletes"
	case s.selective:
		return "a pipeline picks documents"
	case !s.records.KeysDocuments() || !s.pipeline.keepsIdentity() || s.sharded && !s.records.OmitShardKey:
		return "a record's key or topic does not follow from its document's _id and collection"
	}
	return ""
}

// repairsAll reports whether repairs can do the work of a snapshot.
func (s *settings) repairsAll() bool { return s.stateRefusal() == "" && !s.Has("topic.namespace.map") }

// canRecover reports whether repairs can follow lost changes. Where they need a snapshot for that, it must not send an outbox again.
func (s *settings) canRecover() bool {
	return s.repairsAll() || s.stateRefusal() == "" && len(s.outboxes) == 0
}

// isArchived reports whether copies must keep documents that a collection has lost, which any repair would delete. That lasts as long as
// the condition for the loss. Earlier releases have raised it with other codes.
func (s *source) isArchived(name string) bool {
	return s.repairMode == sourcestate.Archive && slices.ContainsFunc(s.conditions.All(), func(c plugin.TaskCondition) bool {
		return (c.Table == name || c.Table == "") && slices.Contains([]string{copyDiffers, "collection_dropped", "collection_renamed", "changes_lost"}, c.Code)
	})
}

// refusalFor returns why a collection is not repaired, or "".
func (s *source) refusalFor(name string) string {
	switch why, topic := s.stateRefusal(), s.topicOf(name); {
	case why != "":
		return why
	case s.outboxes.Has(topic):
		return sourcestate.OutboxObstacle
	case s.isArchived(name):
		return sourcestate.ArchiveObstacle
	case !s.copiesNamespace(name):
		return copyKey + ".namespace.regex leaves it out"
	case s.Has("topic.namespace.map") && slices.ContainsFunc(s.sent, func(other string) bool {
		return other != name && strings.Contains(other, ".") && s.topicOf(other) == topic
	}):
		return "other collections have the same topic"
	}
	return ""
}

// isRepairing reports whether repairs take turns with the stream. They wait for the end of a snapshot.
func (s *source) isRepairing() bool {
	return len(s.pending) > 0 && s.copied == nil && s.mender.repairs != nil
}

// streamTime returns the latest time of which all events were taken, and none after it. ok is false if the stream may be amid the events
// of one time.
func (s *source) streamTime() (at clusterTime, ok bool) {
	at = s.position.time()
	if next := s.events.head.token; next != "" && next.time() > at || s.hasScanned(s.events, at) && !s.events.buffered() && s.events.stream != nil {
		return at, true
	}
	if s.position.isEvent() {
		return at, false
	}
	return at - 1, true
}

// mend takes one step of the first repair.
func (s *source) mend(ctx context.Context) error {
	m := &s.mender
	if m.notBefore == 0 {
		now, err := readClock(ctx, s.client)
		if err != nil {
			return err
		}
		m.notBefore = now.committed
	}
	at, ok := s.streamTime()
	if !ok {
		_, err := s.readChanges(ctx, at)
		return err
	}
	if m.due = false; at < m.notBefore {
		return nil
	}
	if m.running == nil {
		if err := s.beginRepair(ctx); err != nil || m.running == nil {
			return err
		}
	}
	step, err := m.running.Next()
	switch s.out = append(s.out, step.Records...); {
	case err != nil:
		return err
	case step.Action == sourcestate.ReadChunk:
		after, _ := step.After.(bsoncore.Value)
		return s.repairChunk(ctx, at, after)
	case step.Action == sourcestate.Done:
		s.endRepair(step.Compared)
	}
	return nil
}

// beginRepair begins the first repair, or gives it up if the settings have changed since its gap.
func (s *source) beginRepair(ctx context.Context) error {
	g := s.pending[0]
	if !s.watches(g.name) || s.refusalFor(g.name) != "" {
		s.pending, s.unsaved = s.pending[1:], true
		if g.cause = g.name + " has had changes without events"; s.watches(g.name) {
			s.addGap(g)
			s.invalidate(g)
		}
		return nil
	}
	database, collection, _ := strings.Cut(g.name, ".")
	found, err := s.withScope(g.name).listNamespaces(ctx, s.client)
	if err != nil {
		return fmt.Errorf("look for %s: %w", g.name, err)
	}
	table := sourcestate.Table{
		Name: g.name, Topic: s.topicOf(g.name), Key: s.records.KeySchema(), Content: s.records.Content, Ignores: s.records.IsAboutCollection,
		MayLeaveRows: s.repairMode == sourcestate.Archive, Since: time.UnixMilli(s.pendingSince),
		Delete: func(key plugin.Value) []*plugin.Record {
			return []*plugin.Record{s.records.Deletion(database, collection, key)}
		},
	}
	for _, other := range s.sent {
		if other != g.name && strings.Contains(other, ".") {
			table.Others = append(table.Others, s.topicOf(other))
		}
	}
	if s.mender.exists = len(found) > 0; s.mender.exists {
		if table.Rows, err = s.collectionOf(g.name).EstimatedDocumentCount(ctx); err != nil {
			return fmt.Errorf("count %s: %w", g.name, err)
		}
	}
	s.mender.running, s.marked = s.mender.repairs.Begin(table), nil
	return nil
}

// repairChunk sends the documents after an id, as they were at a time. The id's Type is 0 for the first ones.
func (s *source) repairChunk(ctx context.Context, at clusterTime, after bsoncore.Value) (err error) {
	m, name, first := &s.mender, s.pending[0].name, len(s.out)
	var end bsoncore.Value
	if m.exists {
		end, err = s.sendRange(ctx, name, at, after)
	}
	if isExpired(err) && !m.expired { // the stream is behind
		s.out, m.expired, m.notBefore = s.out[:first], true, 0
		return nil
	} else if err != nil {
		return fmt.Errorf("read %s for its repair: %w", name, err)
	}
	var cursor sourcestate.Cursor
	if m.expired = false; end.Type != 0 {
		cursor = bsoncore.Value{Type: end.Type, Data: slices.Clone(end.Data)} // it must not keep a whole document in memory
	}
	m.running.Rows(s.out[first:], cursor)
	return nil
}

// sendRange sends a batch of documents after an id, and returns the end of their ids. Its Type is 0 if no more follow.
func (s *source) sendRange(ctx context.Context, name string, at clusterTime, after bsoncore.Value) (end bsoncore.Value, err error) {
	if end, err = s.firstID(ctx, name, at, append(idRange(after, bsoncore.Value{}), stage("$skip", s.maxBatch-1))...); err != nil {
		return end, err
	}
	found, err := s.aggregate(ctx, name, at, slices.Concat(idRange(after, end), s.asInsert(name)))
	if err != nil {
		return end, err
	}
	defer func() { _ = found.Close(ctx) }() // the server also drops an idle cursor
	for found.Next(ctx) {
		if s.send(found.Current); found.RemainingBatchLength() == 0 && found.ID() != 0 { // a response has at most 16 MB
			key, _ := bsonjson.Field(slices.Clone(found.Current), "_id").DocumentOK()
			if id := bsonjson.Field(key, "_id"); id.Type != 0 {
				return id, nil
			}
		}
	}
	return end, found.Err()
}

func (s *source) endRepair(compared bool) {
	m, g := &s.mender, s.pending[0]
	if !compared {
		s.invalidate(g)
	}
	if !m.exists && !m.sent {
		s.sent, s.marked = slices.DeleteFunc(s.sent, func(name string) bool { return name == g.name }), nil
	}
	s.conditions.Clear(plugin.TaskCondition{Code: copyDiffers, Table: g.name})
	s.pending, s.unsaved = s.pending[1:], true
	m.abandon()
}

// invalidate stops the readers that have skipped the event of a removal, and will get no deletes. Only sinks follow a repair's marks.
func (s *source) invalidate(g gap) {
	if g.removal && !s.documentsOnly && (!s.pipeline.rejects("drop") || !s.pipeline.rejects("rename")) {
		database, collection, _ := strings.Cut(g.name, ".")
		s.out = append(s.out, s.records.Invalidation(database, collection))
	}
}

// completeDeltas gives the document to each update that has only the changed fields, if copies may lack that document until a repair.
func (s *source) completeDeltas(ctx context.Context, changes []change, found []gap) error {
	for i := range changes {
		c := &changes[i]
		if c.hidden || c.uncopied || !s.isDelta(c.event) {
			continue
		}
		name := namespaceIn(c.event, "ns")
		if s.indexOf(name) < 0 && !slices.ContainsFunc(found, func(g gap) bool { return g.name == name && s.refusalFor(name) == "" }) {
			continue
		}
		key, _ := bsonjson.Field(c.event, "documentKey").DocumentOK()
		id := bsonjson.Field(key, "_id")
		if id.Type == 0 {
			continue
		}
		insert, err := s.readAsInsert(ctx, name, id, c.token.time())
		if isExpired(err) { // a newer document also does, since its later updates get one too
			insert, err = s.readAsInsert(ctx, name, id, latest)
		}
		if err != nil {
			return fmt.Errorf("look up a document of %s: %w", name, err)
		}
		if document := bsonjson.Field(insert, "fullDocument"); document.Type != 0 {
			c.event = withFullDocument(c.event, document)
		} else {
			c.hidden = insert == nil // a delete or a drop follows
		}
	}
	return nil
}
