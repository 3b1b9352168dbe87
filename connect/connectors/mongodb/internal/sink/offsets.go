package sink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// claimTimeout is how long the transaction of a partition's previous owner may take before it is aborted.
const claimTimeout = time.Second

// offsetID is the _id of a [position].
type offsetID struct {
	Connector string `bson:"connector"`
	Topic     string `bson:"topic"`
	Partition int32  `bson:"partition"`
}

// position is the stored state of one partition.
type position struct {
	ID   offsetID `bson:"_id"`
	Next *int64   `bson:"next"` // nil before the first write, and after a reset
	// Attempted is above every offset that may have been written. It outlasts a reset.
	Attempted int64 `bson:"attempted"`
	// Completed is above every offset that was written or failed for certain. It outlasts a reset too.
	Completed int64    `bson:"completed"`
	Log       string   `bson:"log"`
	Anchor    string   `bson:"anchor"`
	Session   bson.Raw `bson:"session"` // of the task that has claimed the partition last
	Writer    bson.Raw `bson:"writer"`  // the session of a batch that has begun and is not complete
	Progress  progress `bson:",inline"`

	marked bool // the connector's state says that the partition has had an offset
	checks int  // the calls of Kept that have found the same Progress.Sent
}

// offsets keeps the positions of a connector in a collection.
type offsets struct {
	sinkstate.NextAnchors

	collection *mongo.Collection
	connector  string
	session    bson.Raw
	retryTopic string
	inserts    func(topic string) bool // writing the topic again could add documents
	log        *slog.Logger
	state      sinkstate.Store
	conditions conditions.Set

	mu      sync.Mutex // partitions are assigned while others are written
	claimed map[plugin.Place]position
	topics  map[string]moves
}

func byID(connector string, p plugin.Place) bson.M {
	return bson.M{"_id": offsetID{connector, p.Topic, p.Partition}}
}

// byConnector selects a range of the index, since the collection may also have a log for each document; see changelog.go.
func byConnector(connector string) bson.M {
	from := bson.D{{Key: "connector", Value: connector}}
	return bson.M{"_id": bson.M{"$gte": from, "$lt": append(from, bson.E{Key: "topic", Value: bson.MaxKey{}})}, "_id.connector": connector}
}

func byTopic(connector, topic string) bson.M {
	filter := byConnector(connector)
	filter["_id.topic"] = topic
	return filter
}

func (o *offsets) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("offsets in %s.%s: %w", o.collection.Database().Name(), o.collection.Name(), client.Explain(err))
}

// all returns the stored positions of the connector.
func (o *offsets) all(ctx context.Context) (map[plugin.Place]position, error) {
	var list []position
	cursor, err := o.collection.Find(ctx, byConnector(o.connector))
	if err == nil {
		err = cursor.All(ctx, &list)
	}
	stored := map[plugin.Place]position{}
	for _, p := range list {
		stored[plugin.Place{Topic: p.ID.Topic, Partition: p.ID.Partition}] = p
	}
	return stored, o.explain(err)
}

// Kept implements plugin.Keeper.
func (o *offsets) Kept(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]int64, error) {
	stored, err := o.all(ctx)
	if err != nil {
		return nil, err
	}
	next := map[plugin.Place]int64{}
	if err := o.claimAll(ctx, partitions, stored, next); err != nil {
		return nil, err
	}
	if err := o.followMoves(ctx, stored); err != nil {
		return nil, err
	}
	return next, o.passIdle(ctx, stored)
}

// claimAll claims the partitions that do not have the task's session yet, and adds the offsets of all to next.
func (o *offsets) claimAll(ctx context.Context, partitions []plugin.Place, stored map[plugin.Place]position, next map[plugin.Place]int64) (err error) {
	for _, p := range partitions {
		at := stored[p]
		if string(at.Session) != string(o.session) {
			if at, err = o.claim(ctx, p, at); err != nil {
				return o.explain(err)
			}
		}
		o.update(p, func(known *position) {
			known.Next, known.Attempted, known.Completed, known.Session = at.Next, at.Attempted, at.Completed, at.Session
		})
		if at.Next != nil {
			next[p] = *at.Next
		}
	}
	return nil
}

// claim stores the task's session with a partition, and ends what the previous owner has left running on the server.
//
// The server keeps the transaction of a killed worker open for a minute, during which nobody can write its documents. Each transaction
// begins with the offsets, so a claim that has to wait has met one. Without a transaction, the server goes on with the command of a
// worker that has stopped, which would overwrite the later records.
func (o *offsets) claim(ctx context.Context, p plugin.Place, previous position) (at position, err error) {
	set := bson.M{"session": o.session}
	interrupt := func(session bson.Raw) {
		// A user may always end its own sessions. After a change of the user, the claim has to do without.
		_ = o.collection.Database().Client().Database("admin").RunCommand(ctx, bson.M{"killSessions": bson.A{session}}).Err()
	}
	if previous.Writer != nil {
		interrupt(previous.Writer)
	}
	if previous.Session != nil {
		defer time.AfterFunc(claimTimeout, func() { interrupt(previous.Session) }).Stop()
	}
	err = o.collection.FindOneAndUpdate(ctx, byID(o.connector, p), bson.M{"$set": set, "$unset": bson.M{"writer": ""}},
		options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)).Decode(&at)
	return at, err
}

func (o *offsets) update(p plugin.Place, change func(*position)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.claimed[p]
	change(&at)
	o.claimed[p] = at
}

func (o *offsets) known(p plugin.Place) position {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.claimed[p]
}

// claimNew claims the partitions for which Kept was not called.
func (o *offsets) claimNew(ctx context.Context, spans []plugin.Span) error {
	for _, span := range spans {
		if o.known(span.Place).Session == nil {
			if _, err := o.Kept(ctx, []plugin.Place{span.Place}); err != nil {
				return err
			}
		}
	}
	return nil
}

// advance checks that each stored offset is at the start of its span, and notes that the span may be written. With complete, it moves the
// offset to the end. It always changes the document, so two transactions for one partition conflict.
func (o *offsets) advance(ctx context.Context, spans []plugin.Span, stretches map[plugin.Place]*stretch, complete bool) error {
	if len(spans) == 0 {
		return nil
	}
	var updates []mongo.WriteModel
	for _, span := range spans {
		filter, set := byID(o.connector, span.Place), bson.M{"next": span.From}
		if filter["next"] = span.From; o.known(span.Place).Next == nil {
			filter["next"] = bson.M{"$in": bson.A{span.From, nil}}
		}
		update, greatest := bson.M{"$set": set, "$inc": bson.M{"writes": int64(1)}}, bson.M{}
		if complete {
			set["next"], set["anchor"], update["$unset"] = span.Next, o.NextAnchor(span.Place), bson.M{"writer": ""}
		} else {
			set["writer"] = o.session
		}
		if span.Next < span.From { // the topic was re-created
			set["attempted"], set["completed"] = span.Next, span.Next
		} else if complete {
			greatest["attempted"], greatest["completed"] = span.Next, span.Next
		} else {
			greatest["attempted"] = span.Next
		}
		if s := stretches[span.Place]; s != nil && complete {
			greatest["sent"] = s.last
		}
		update["$max"] = greatest // MongoDB 5.0 accepts an empty one
		updates = append(updates, mongo.NewUpdateOneModel().SetFilter(filter).SetUpdate(update))
	}
	result, err := o.collection.BulkWrite(ctx, updates)
	if err == nil && int(result.MatchedCount) < len(spans) {
		err = fmt.Errorf("the task restarts, because MongoDB has lost data, or %w", plugin.ErrMoved)
	}
	return o.explain(err)
}

func markKey(p plugin.Place) string {
	return fmt.Sprintf("mongodb has stored %s:%d", p.Topic, p.Partition)
}

// committed remembers that the partitions have offsets. A database that is dropped or restored has none, just as for a new partition,
// and resuming at the group's offsets would leave a silent gap. So the connector's state gets a mark before the group's commit.
func (o *offsets) committed(ctx context.Context, spans []plugin.Span) error {
	for _, span := range spans {
		// Old replays of dead letters are not written again, since they would overwrite newer records.
		if !o.known(span.Place).marked && o.state != nil && span.Topic != o.retryTopic {
			if err := o.state.Set(ctx, markKey(span.Place), "true"); err != nil {
				return err
			}
		}
		o.update(span.Place, func(at *position) {
			if at.Next, at.marked = &span.Next, true; span.Next < span.From {
				at.Attempted, at.Completed = span.Next, span.Next
			}
		})
	}
	return nil
}

// ResolveMissing implements task.LossDetector.
func (o *offsets) ResolveMissing(ctx context.Context, p plugin.Place, committed bool) (rewound bool, err error) {
	o.update(p, func(at *position) { at.marked = false })
	switch mark, err := o.state.Get(ctx, markKey(p)); {
	case err != nil || mark == "":
		return false, err
	case !committed: // a user has reset the partition's offset
		return false, o.state.Set(ctx, markKey(p), "")
	case o.inserts(p.Topic): // someone may have deleted only the offset
		return false, o.explain(fmt.Errorf("the offset of %s-%d is gone, so MongoDB has probably lost documents too. Stop the connector, reset its "+
			"offsets to insert the records again or set them to continue (DELETE or PATCH /connectors/%s/offsets), and resume it",
			p.Topic, p.Partition, o.connector))
	}
	o.log.Warn("MongoDB has lost the offset of a partition, so the sink writes it again from its start",
		slog.String("topic", p.Topic), slog.Int("partition", int(p.Partition)))
	_, err = o.collection.UpdateOne(ctx, byID(o.connector, p), bson.M{"$max": bson.M{"next": int64(0)}})
	return err == nil, o.explain(err)
}

// Logs implements task.LogStore.
func (o *offsets) Logs(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]string, error) {
	stored, err := o.all(ctx)
	logs := map[plugin.Place]string{}
	for _, p := range partitions {
		if log := stored[p].Log; log != "" {
			logs[p] = log
		}
	}
	return logs, err
}

// Anchors implements sinkstate.AnchorStore.
func (o *offsets) Anchors(ctx context.Context, logs map[plugin.Place]string) (map[plugin.Place]string, error) {
	stored, err := o.all(ctx)
	anchors := map[plugin.Place]string{}
	for p := range logs {
		anchors[p] = stored[p].Anchor
	}
	return anchors, err
}

// SetLogs implements task.LogStore.
func (o *offsets) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
	for p, log := range logs {
		if _, err := o.collection.UpdateOne(ctx, byID(o.connector, p), bson.M{"$set": bson.M{"log": log}}, options.UpdateOne().SetUpsert(true)); err != nil {
			return o.explain(err)
		}
	}
	return nil
}

// moveOffsets implements plugin.Connector.Move. A user's offset refers to the current log. It may be from before partitions were added,
// so the partition's progress is unknown again.
func moveOffsets(ctx context.Context, name string, c plugin.Config, next map[plugin.Place]int64) error {
	s, err := connect(ctx, c, nil)
	if err != nil {
		return err
	}
	o := &offsets{collection: s.collection(offsetsNamespace(c))}
	reset := bson.M{"$unset": bson.M{"next": "", "log": "", "anchor": "", "sent": "", "unlogged": ""}}
	if next == nil {
		_, err = o.collection.UpdateMany(ctx, byConnector(name), reset)
	}
	for p, offset := range next {
		update := bson.M{"$set": bson.M{"next": offset}, "$unset": bson.M{"log": "", "anchor": "", "sent": "", "unlogged": ""}}
		if offset < 0 {
			update = reset
		}
		if err == nil {
			_, err = o.collection.UpdateOne(ctx, byID(name, p), update, options.UpdateOne().SetUpsert(true))
		}
	}
	if err == nil && next == nil {
		err = o.deleteLogs(ctx, bson.M{"_id.recorder": name})
	}
	return errors.Join(o.explain(err), s.Close())
}
