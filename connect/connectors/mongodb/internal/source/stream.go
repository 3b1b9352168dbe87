package source

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

const (
	// idleWait is how long the server waits for an event before it reports how far it has scanned.
	idleWait = 500 * time.Millisecond
	// briefWait is for streams that are only read up to a time that has passed.
	briefWait = 5 * time.Millisecond
)

// newCursor returns a stream of the scope. Like the other sources, it omits the offsets that a sink keeps beside its data.
func (s *settings) newCursor(cl *client.Client, from token, wait time.Duration, pipeline ...any) *cursor {
	var scope watcher = cl
	if s.collection != "" {
		scope = cl.Database(s.database).Collection(s.collection)
	} else if s.database != "" {
		scope = cl.Database(s.database)
	}
	if s.collection == "" {
		pipeline = slices.Insert(pipeline, 0, any(stage("$match", stage("ns.coll", stage("$ne", database.OffsetsTable)))))
	}
	return &cursor{
		scope: scope, pipeline: pipeline, position: from, maxBatch: cmp.Or(int(s.Int("batch.size")), s.maxBatch),
		options: options.ChangeStream().SetShowExpandedEvents(true).SetMaxAwaitTime(wait),
	}
}

func matchOperations(names ...string) bson.D {
	return stage("$match", stage("operationType", stage("$in", names)))
}

// eventCursor returns the stream of the events that become records.
func (s *settings) eventCursor(cl *client.Client, from token, wait time.Duration) *cursor {
	pipeline := append(slices.Clone(s.pipeline), stage(splitStage, bson.D{}))
	if !s.expanded {
		operations := []string{"insert", "update", "replace", "delete", "drop", "rename", "dropDatabase"}
		if len(s.pipeline) == 0 { // the events are their own outlines
			operations = append(operations, "create")
		}
		pipeline = slices.Insert(pipeline, 0, any(matchOperations(operations...)))
	}
	c := s.newCursor(cl, from, wait, pipeline...)
	if s.postImages != "" {
		c.options.SetFullDocument(options.FullDocument(s.postImages))
	}
	if s.preImages != "" && s.preImages != "default" {
		c.options.SetFullDocumentBeforeChange(options.FullDocument(s.preImages))
	}
	if s.collation != nil {
		c.options.SetCustom(bson.M{"collation": s.collation})
	}
	return c
}

// openStreams opens the events at the position. A pipeline may remove or change anything but their tokens, so a second stream
// then has the outlines: of the events about collections, or of all events.
func (s *source) openStreams() {
	s.closeStreams()
	fields := bson.M{"operationType": 1, "ns": 1, "to": 1, "documentKey": 1, "lsid": 1, "operationDescription.capped": 1}
	wait, outline := briefWait, []any{stage("$project", fields)}
	if s.hurried = s.isRepairing(); s.copied == nil && !s.hurried {
		wait = idleWait
	}
	if !s.needsAllOutlines() {
		outline = []any{matchOperations("drop", "rename", "create")}
	}
	if s.events = s.eventCursor(s.client, s.position, wait); len(s.pipeline) > 0 {
		s.outlines = s.newCursor(s.client, s.position, briefWait, outline...)
	}
}

func (s *source) needsAllOutlines() bool { return s.copied != nil || s.records.OmitShardKey }

func (s *source) closeStreams() {
	s.events.close()
	s.outlines.close()
	s.events, s.outlines = nil, nil
}

// readChanges adds one batch of events up to a time to the records, and reports whether there are no more up to that time.
// After an error, the state is unchanged.
func (s *source) readChanges(ctx context.Context, limit clusterTime) (reached bool, err error) {
	changes, reached, err := s.takeChanges(ctx, limit)
	if err != nil {
		return false, err
	}
	defer clear(changes) // they refer to the server's response
	found, err := s.examine(ctx, changes)
	if err != nil {
		return false, err
	}
	for _, g := range found {
		s.addGap(g)
	}
	for i := range changes {
		c := &changes[i]
		// A delta is of no use ahead of its document, so it is left to the snapshot unless that may leave the document out.
		ahead := c.uncopied && !s.omitsEvents() && (s.selective || !s.isDelta(c.event))
		if ahead {
			s.reportRepeats(c.namespace("ns"), " has changes that were sent before the inserts that include them, because the snapshot could not keep its first time.")
		}
		switch {
		case c.hidden:
		case !c.uncopied || ahead:
			s.sendEvent(c.event)
		case s.omitsEvents():
			s.omit(c)
		}
	}
	if len(changes) > 0 {
		s.noteEvent(changes[len(changes)-1].token)
	}
	s.position = s.events.position
	return reached, nil
}

// examine marks or replaces the changes that cannot be sent as they are, and returns the gaps up to the position of the events.
func (s *source) examine(ctx context.Context, changes []change) (_ []gap, err error) {
	var alterations []change
	if s.outlines == nil {
		alterations = s.useEventsAsOutlines(changes)
	} else {
		alterations, err = s.readOutlines(ctx, changes)
	}
	if err == nil && s.copied != nil {
		err = s.markUncopied(ctx, changes)
	}
	if err == nil && s.records.OmitShardKey {
		err = s.followShardKeys(ctx, changes)
	}
	if err != nil {
		return nil, err
	}
	found, err := s.gapsOf(ctx, alterations, changes)
	if err == nil && len(s.pending)+len(found) > 0 {
		err = s.completeDeltas(ctx, changes, found)
	}
	return found, err
}

// takeChanges waits for events, and returns those that the server has sent at once.
func (s *source) takeChanges(ctx context.Context, limit clusterTime) (changes []change, reached bool, err error) {
	changes, size := s.changes[:0], 0
	for len(changes) < s.maxBatch && size < maxBatchBytes && (len(changes) == 0 || s.events.buffered()) {
		next, err := s.events.peek(ctx)
		if err != nil {
			return nil, false, err
		}
		if next == nil {
			reached = s.hasScanned(s.events, limit)
			break
		}
		if reached = next.token.time() > limit; reached {
			break
		}
		size += len(next.event)
		changes = append(changes, s.events.take())
	}
	s.changes, s.behind = changes, len(changes) == s.maxBatch || size >= maxBatchBytes/2
	return changes, reached, nil
}

// hasScanned reports whether a cursor that has returned no event has none left up to a time. A mongos may wait for a shard in the
// middle of the events of one time.
func (s *source) hasScanned(c *cursor, limit clusterTime) bool {
	return c.scanned > limit || c.scanned == limit && !s.client.IsSharded()
}

// useEventsAsOutlines is readOutlines without a pipeline.
func (s *source) useEventsAsOutlines(changes []change) (alterations []change) {
	for i := range changes {
		c := &changes[i]
		if c.outline = c.event; c.altersCollection() {
			alterations, c.hidden = append(alterations, *c), !s.expanded && c.is("create")
		}
	}
	return alterations
}

// readOutlines sets the outlines of changes, and returns the events about collections up to the position of the events.
func (s *source) readOutlines(ctx context.Context, changes []change) (alterations []change, err error) {
	end := s.events.position
	for end.after(s.outlines.position) && (s.outlines.buffered() || s.outlines.scanned < end.time() || s.needsAllOutlines() && len(changes) > 0) {
		next, err := s.outlines.peek(ctx)
		if err != nil || next != nil && next.token.after(end) {
			return alterations, err
		}
		if next == nil {
			continue
		}
		o := s.outlines.take()
		o.outline = bytes.Clone(o.event) // few are kept of a large response
		for len(changes) > 0 && !changes[0].token.after(o.token) {
			if !o.token.after(changes[0].token) {
				changes[0].outline = o.outline
			}
			changes = changes[1:]
		}
		if o.altersCollection() {
			alterations = append(alterations, o)
		}
	}
	return alterations, nil
}

func (s *source) sendEvent(event []byte) {
	if usesImages(s.postImages) {
		event = s.postImageRepair.apply(event)
	}
	if !s.expanded {
		s.scratch = appendUnexpanded(s.scratch[:0], event)
		event = s.scratch
	} else if string(bsonjson.Text(bsonjson.Field(event, "operationType"))) == "invalidate" {
		return // it has no namespace, and so no topic
	}
	r := s.send(event)
	if r != nil && !s.deltaTopics[r.Topic] && s.isDelta(event) {
		s.deltaTopics[r.Topic] = true
	}
	if r != nil && s.announcesRepair(event) {
		r.Headers = append(r.Headers, plugin.Header{Name: bsondelta.RepairHeader, Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: "true"}})
	}
}

// announcesRepair reports whether an event is the drop or the rename of a collection whose documents get deletes, if copies have any.
func (s *source) announcesRepair(event []byte) bool {
	if operation := bsonjson.Text(bsonjson.Field(event, "operationType")); string(operation) != "drop" && string(operation) != "rename" {
		return false
	}
	name := namespaceIn(event, "ns")
	return !temporary.MatchString(name) && s.refusalFor(name) == ""
}
