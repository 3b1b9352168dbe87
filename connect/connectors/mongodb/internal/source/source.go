// Package source reads MongoDB's change streams. The main files are:
//
//	source.go      the lifecycle of a task
//	offset.go      the state that a task stores
//	start.go       settings that have changed since
//	stream.go      batches of events
//	snapshot.go    the copy of the existing documents, which alternates with the stream
//	omitted.go     documents that are deleted before the snapshot reaches them
//	continuity.go  lost history and restored servers
//	lastevent.go   the search for an event by which to recognize the server
//	gaps.go        drops, renames and clones
//	repair.go      the repair of their topics, which also alternates with the stream
//	conditions.go  what the status may say
//	doctor.go      the checks of the server and the user
package source

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// Connector returns the source connector.
func Connector() plugin.Connector {
	return plugin.Connector{
		Class:   "com.mongodb.kafka.connect.MongoSourceConnector",
		Aliases: []string{"mongodb-cdc"},
		Doc:     "Copies MongoDB collections, then streams their changes.",
		Keys:    keys(), Conditions: conditionTypes(),
		Files: client.Files, Check: check, CheckOffset: checkOffset,
		Source: open,
	}
}

const (
	// maxBatchBytes limits the size of the events in a batch.
	maxBatchBytes = 1 << 20
	// saveInterval is how often a position is stored that has moved without records, so that it stays in the oplog.
	saveInterval = time.Second
)

// source is one task.
type source struct {
	*settings
	state
	task       plugin.Task
	conditions conditions.Set
	// The context of a Read may end with each batch, and canceling a request would close its cursor.
	lifetime context.Context //nolint:containedctx // see above
	client   *client.Client

	events, outlines *cursor
	copier           copier
	mender           mender
	hurried          bool // the streams were opened for a repair, and hardly wait
	postImageRepair  postImageRepair
	changes          []change // reused
	scratch          []byte
	marked           []byte          // the field ns of the last record
	deltaTopics      map[string]bool // those that have received an update without its document
	changedValues    map[string]bool // the namespaces for which this task has raised value_changed

	out     []*plugin.Record // the next batch
	behind  bool
	failure error // sticky, because the worker takes an error after its deadline for an interruption, and the cursors have moved
	partial bool  // the worker has a part of a chunk
	missing bool  // the status says that the scope has no collection

	failedAt   place // of the last error that was retried
	waits      bool  // the position may be in the future
	verifiable bool  // the task has found a way to detect a restore
	unverified bool  // it had none when it started

	unsaved     bool // the offset is to be stored without waiting for a record
	large       *largeFields
	saved       token
	savedAt     time.Time
	heartbeatAt time.Time
}

func open(ctx context.Context, t plugin.Task) (plugin.Source, error) {
	settings, err := newSettings(t.Config)
	if err != nil {
		return nil, err
	}
	s := &source{
		settings: settings, task: t, lifetime: ctx, unsaved: true, large: newLargeFields(), deltaTopics: map[string]bool{},
		conditions: conditions.Set{Conditions: t.Conditions}, waits: true, changedValues: map[string]bool{},
	}
	if s.client, err = client.Connect(ctx, t.Config, t.Log); err != nil {
		return nil, err
	}
	s.adaptTo(s.client.Hello)
	if err = checkServer(s.client.Hello); err == nil {
		err = s.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(s.explain(err), s.Close())
	}
	return s, nil
}

// start continues from the stored state, if there is one.
func (s *source) start(ctx context.Context) error {
	if cause, err := s.findMissing(ctx, s.client); err != nil {
		return err
	} else if s.missing = cause.Text != ""; s.missing {
		stall.Report(ctx, cause)
	}
	s.reportSettings(ctx)
	former := s.chooseOffset()
	stored, err := former.loadState(s.task)
	if err != nil {
		return err
	}
	if stored == nil {
		return s.begin(ctx, s.startAt)
	}
	s.state = *stored
	return s.handleLoss(ctx, s.follow(ctx, former))
}

// begin starts at a time, or now if that is 0, as if there were no offset.
func (s *source) begin(ctx context.Context, at clusterTime) error {
	now, err := readClock(ctx, s.client)
	if err != nil {
		return err
	}
	next := state{position: markAt(cmp.Or(at, now.latest+1)), origin: s.newOrigin(), gaps: s.gaps}
	if s.copies {
		if next.copied, err = s.planSnapshot(ctx, now.committed); err != nil {
			return err
		}
		next.position, next.lastRead = markAt(now.committed+1), now.committed
	}
	next.unsent = s.unsent || s.position == ""
	s.copier.closeChunk()
	s.mender.abandon()
	s.state, s.copier, s.unsaved, s.failedAt = next, copier{}, true, place{}
	s.openStreams()
	return nil
}

// resume opens the streams at the position, after a restart or an error. scope is that of the last event.
func (s *source) resume(ctx context.Context, scope *settings) error {
	s.copier.closeChunk()
	s.mender.abandon()
	s.copier.at = 0
	s.openStreams()
	return s.checkContinuity(ctx, scope)
}

// handleLoss starts again if err says that changes are lost, and the configuration accepts that. The server may be older or empty, so
// only repair.mode deletes what it lacks. Unlike MongoDB's connector, errors.tolerance is no consent, since users set that for single records.
func (s *source) handleLoss(ctx context.Context, err error) error {
	loss, repairs := s.lossIn(err), s.repairMode == sourcestate.WhenNeeded && s.canRecover()
	if loss == "" || !repairs && s.String("mongo.errors.tolerance") != "all" || s.partial {
		return err
	}
	if err := s.begin(ctx, 0); err != nil {
		return err
	}
	if !repairs {
		for _, g := range s.pending { // their gaps were on another history
			s.invalidate(g)
		}
		s.pending = nil
		s.raise(copyDiffers, sentence(loss))
		return nil
	}
	s.task.Log.Warn("changes are lost, so all collections are repaired", slog.String("reason", loss))
	if s.repairsAll() {
		s.copied = nil
		s.openStreams()
	}
	return s.addGaps(ctx, strings.TrimSuffix(sentence(loss), "."), func(name string) bool { return s.copied == nil || s.wasSent(name) })
}

// Read implements plugin.Source.
func (s *source) Read(ctx context.Context) (plugin.Batch, error) {
	if ctx.Err() != nil {
		return plugin.Batch{}, ctx.Err()
	}
	return s.nextBatch(s.lifetime) //nolint:contextcheck // see lifetime; a step waits only briefly for events
}

func (s *source) nextBatch(ctx context.Context) (plugin.Batch, error) {
	if s.failure == nil && !s.savedAt.IsZero() { // the first batch only stores where the task has started
		s.failure = s.explain(s.read(ctx))
	}
	if s.failure != nil {
		return plugin.Batch{}, s.failure
	}
	return s.takeBatch(ctx), nil
}

// place is how far a task has come. The stream advances between the reads of a snapshot or a repair, even if those always fail.
type place struct {
	position          token
	namespace, lastID string
	copying           bool
}

func (s *source) place() place {
	if p := s.copied; p != nil {
		return place{namespace: p.namespace, lastID: string(p.lastID.Data), copying: true}
	}
	if s.isRepairing() {
		return place{namespace: s.pending[0].name}
	}
	return place{position: s.position}
}

// read takes one step. It retries once at each place, so that an election does not fail the task. A step that succeeds is not enough
// for another retry: it may only pick a time, or get the empty first response of a mongos.
func (s *source) read(ctx context.Context) error {
	defer stall.Watch(ctx, "a request to MongoDB")()
	err := s.step(ctx)
	if err != nil && ctx.Err() == nil && !s.partial && s.failedAt != s.place() {
		s.failedAt = s.place()
		s.task.Log.Info("reading again after an error", slog.Any("error", client.Explain(err)))
		s.copier.expired = isExpired(err)
		if s.out, err = nil, s.resume(ctx, s.settings); err == nil {
			err = s.step(ctx)
		}
	}
	if err != nil {
		s.out = nil
	}
	return s.handleLoss(ctx, err)
}

func (s *source) step(ctx context.Context) (err error) {
	if s.copied != nil {
		return s.readSnapshot(ctx)
	}
	if s.hurried != s.isRepairing() {
		s.openStreams()
	}
	if s.hurried && s.mender.due {
		return s.mend(ctx)
	}
	s.mender.due = true
	_, err = s.readChanges(ctx, latest)
	return err
}

// send adds the record of an event to the batch, and returns it. It returns nil if the event has none.
func (s *source) send(event []byte) *plugin.Record {
	r := s.records.Record(event)
	if r == nil {
		return nil
	}
	s.out, s.unsent = append(s.out, r), false
	if what := s.records.Loss(event); what != "" {
		if name := namespaceIn(event, "ns"); !s.changedValues[name] {
			s.changedValues[name] = true
			s.conditions.Raise(plugin.TaskCondition{Code: lossy.ValueChanged, Table: name, Text: name + " has " + what + "."})
		}
	}
	if ns := bsonjson.Field(event, "ns").Data; !bytes.Equal(ns, s.marked) {
		s.marked = append(s.marked[:0], ns...)
		name := namespaceIn(event, "ns")
		s.markSent(name)
		s.mender.sent = s.mender.sent || s.mender.running != nil && name == s.pending[0].name
	}
	return r
}

// isDelta reports whether an event has only the changed fields of its document. If updateLookup finds none, a delete follows.
func (s *source) isDelta(event []byte) bool {
	document := bsonjson.Field(event, "fullDocument").Type
	lacks := document == 0 || s.sendsDeltas() || document == bsoncore.TypeNull && s.postImages == "whenAvailable"
	return lacks && bsonjson.Field(event, "updateDescription").Type != 0
}

// DeltaAdvice implements sourcestate.DeltaSender.
func (s *source) DeltaAdvice(topic string) string {
	if !s.deltaTopics[topic] {
		return ""
	}
	return "send fullDocument in each update with " + postImagesKey + "=updateLookup"
}

// takeBatch returns the records read so far, with the offset after them.
func (s *source) takeBatch(ctx context.Context) plugin.Batch {
	batch := plugin.Batch{Records: s.out, More: s.copier.chunk != nil, Behind: s.behind}
	s.out, s.partial, s.behind = make([]*plugin.Record, 0, len(s.out)), batch.More, false
	if s.missing && len(batch.Records) > 0 {
		s.missing = false
		stall.Report(ctx, stall.Cause{Kind: stall.MissingSource})
	}
	if batch.More || len(batch.Records) == 0 && !s.unsaved && (s.position == s.saved || time.Since(s.savedAt) < saveInterval) {
		return batch
	}
	if interval := s.Duration("heartbeat.interval.ms"); interval > 0 && len(batch.Records) == 0 && s.copied == nil && time.Since(s.heartbeatAt) >= interval {
		s.heartbeatAt, batch.Records = time.Now(), []*plugin.Record{s.heartbeat()}
	}
	s.reportStart()
	if s.savedAt.IsZero() && !s.Has("offset.partition.name") {
		batch.Positions = append(batch.Positions, s.scopePosition(), s.lastScopePosition())
	}
	batch.Positions = append(batch.Positions, plugin.Position{Partition: map[string]any{"ns": s.partitionName()}, Offset: s.offset()})
	for i := range s.large {
		batch.Positions = s.large[i].Split(batch.Positions)
	}
	s.unsaved, s.saved, s.savedAt = false, s.position, time.Now()
	return batch
}

func (s *source) heartbeat() *plugin.Record {
	return &plugin.Record{
		Topic: s.String("heartbeat.topic.name"), Partition: plugin.AnyPartition,
		Key:   plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: s.position.json()},
		Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.Bytes, Optional: true}},
	}
}

// Close implements plugin.Source.
func (s *source) Close() error {
	s.copier.closeChunk()
	s.closeStreams()
	return s.client.Close()
}
