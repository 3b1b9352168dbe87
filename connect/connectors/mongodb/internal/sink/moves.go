package sink

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// When a topic gets more partitions, keys move between them, so a document's later records may be read before its earlier ones. The task
// that first sees an added partition stores with the topic's offsets until when keys may move. Until all partitions have passed that time,
// each task keeps a log of the documents that it writes (changelog.go). No task misses that: a batch without logs is fenced by that field.
//
// Holding records back instead would need the ends of the other partitions, which a sink does not know.
const (
	// moveTime is how long producers may take to notice added partitions: twice the default of metadata.max.age.ms.
	moveTime = 10 * time.Minute
	// startTime is how long the first tasks of a connector may take to claim the partitions that exist.
	startTime = 10 * time.Second
	// A partition without a record for idleChecks calls of Kept, which are ten seconds apart, has none left that is older than idleTime.
	idleChecks = 12
	idleTime   = 2 * time.Minute
	// noticeTime is how long keys may have moved before the sink sees an added partition, or a record in one.
	noticeTime = time.Minute
	// maxDisorder is how far the timestamps of a partition may go back before they are not trusted.
	maxDisorder = time.Second
)

// progress is the part of a [position] that follows the timestamps of the records, in milliseconds.
type progress struct {
	MovesUntil int64 `bson:"moves_until"` // 0 unless partitions were added after this one
	Added      bool  `bson:"added"`
	Sent       int64 `bson:"sent"`     // the latest of all records
	Unlogged   int64 `bson:"unlogged"` // the latest of those that were written without logs
	First      int64 `bson:"first"`    // the earliest of those that were written with logs
}

// isNew reports whether a partition has only records from after the last move.
func (p progress) isNew() bool { return p.Added && p.Unlogged == 0 }

// moves is the progress of a topic's partitions. It is not changed once it is made.
type moves struct {
	until      int64 // 0 if no partitions were added
	passed     int64 // no partition has an older record left
	partitions map[int32]progress
}

func (m moves) needLogs() bool { return m.until != 0 && m.passed <= m.until }

// movesByTopic leaves out the partitions that only an earlier topic of the same name had.
func movesByTopic(stored map[plugin.Place]position) map[string]moves {
	topics := map[string]moves{}
	for p, at := range stored {
		m, known := topics[p.Topic]
		if !known {
			m = moves{passed: math.MaxInt64, partitions: map[int32]progress{}}
		}
		m.until, m.partitions[p.Partition] = max(m.until, at.Progress.MovesUntil), at.Progress
		if at.Log == "" || at.Log == stored[plugin.Place{Topic: p.Topic}].Log {
			m.passed = min(m.passed, at.Progress.Sent)
		}
		topics[p.Topic] = m
	}
	return topics
}

// beganUnlogged reports whether a record may have been written without a log after its key had moved, and ahead of an older one.
func (m moves) beganUnlogged() bool {
	moved := m.until - moveTime.Milliseconds()
	for _, p := range m.partitions {
		if p.isNew() && p.First != 0 {
			moved = min(moved, p.First)
		}
	}
	for i, ahead := range m.partitions {
		if ahead.Unlogged < moved-noticeTime.Milliseconds() {
			continue
		}
		for j, behind := range m.partitions {
			if i != j && !behind.isNew() && behind.First != 0 && behind.First <= min(ahead.Unlogged, m.until) {
				return true
			}
		}
	}
	return false
}

// isLate reports whether a record from the time of the moves is older than its partition was known to be.
func (m moves) isLate(partition int32, millis int64) bool {
	return m.until != 0 && millis <= m.until && millis < m.partitions[partition].Sent-maxDisorder.Milliseconds()
}

// OverwritesByKey implements sinkstate.Overwriter.
func (o *offsets) OverwritesByKey(topic string) (overwrites, followsAdded bool) {
	return !o.inserts(topic), true
}

// movesOf returns the state of a topic when the task last read it.
func (o *offsets) movesOf(topic string) moves {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.topics[topic]
}

// markAdded starts the logs of the topics of new partitions. It precedes the claims of those partitions, so that a crash cannot hide them.
func (o *offsets) markAdded(ctx context.Context, added []plugin.Place) error {
	until := bson.M{"$max": bson.M{"moves_until": time.Now().Add(moveTime).UnixMilli()}}
	for _, p := range added {
		if _, err := o.collection.UpdateMany(ctx, byTopic(o.connector, p.Topic), until); err != nil {
			return o.explain(err)
		}
		if _, err := o.collection.UpdateOne(ctx, byID(o.connector, p), bson.M{"$set": bson.M{"added": true}}, options.UpdateOne().SetUpsert(true)); err != nil {
			return o.explain(err)
		}
	}
	return nil
}

// findAdded returns the new partitions of each topic of which the task has gained a partition. It includes those of other tasks, unless they
// are marked: such a task may start later, and until then this one would write its backlog without logs.
func (o *offsets) findAdded(ctx context.Context, own []plugin.Place, stored map[plugin.Place]position) (added []plugin.Place, _ error) {
	old, gained := oldTopics(stored), map[string]bool{}
	for _, p := range own {
		if !old[p.Topic] || o.inserts(p.Topic) || p.Topic == o.retryTopic {
			continue
		}
		if stored[p].Session == nil {
			added = append(added, p)
		}
		if o.known(p).gained || string(stored[p].Session) != string(o.session) {
			gained[p.Topic] = true
		}
	}
	for topic := range gained {
		count, err := o.partitionCount(ctx, topic)
		if err != nil {
			return nil, err
		}
		for i := range count {
			if p := (plugin.Place{Topic: topic, Partition: i}); stored[p].Session == nil && !stored[p].Progress.Added && !slices.Contains(added, p) {
				added = append(added, p)
			}
		}
	}
	return added, nil
}

// oldTopics returns the topics whose first tasks have had the time to claim all partitions.
func oldTopics(stored map[plugin.Place]position) map[string]bool {
	old := map[string]bool{}
	for p, at := range stored {
		old[p.Topic] = old[p.Topic] || at.Session != nil && time.Since(at.Since) > startTime
	}
	return old
}

// partitionCount returns how many partitions a topic has, or 0 if that is unknown. The worker stores the count in the connector's state
// before it assigns a partition; see topicState in package task.
func (o *offsets) partitionCount(ctx context.Context, topic string) (int32, error) {
	if o.state == nil {
		return 0, nil
	}
	var state struct {
		Partitions int32 `json:"partitions"`
	}
	value, err := o.state.Get(ctx, "topic "+topic)
	_ = json.Unmarshal([]byte(value), &state) // without a value, the count stays 0
	return state.Partitions, err
}

// followMoves remembers the stored progress of the topics, and deletes the logs that are no longer needed.
func (o *offsets) followMoves(ctx context.Context, stored map[plugin.Place]position) error {
	for topic, m := range movesByTopic(stored) {
		known := o.movesOf(topic)
		if m.until > known.until || known.needLogs() {
			if m.beganUnlogged() {
				o.conditions.Raise(unorderedTopic(topic))
			}
			if err := o.endLogs(ctx, topic, m); err != nil {
				return o.explain(err)
			}
		}
		o.mu.Lock()
		if m.until >= o.topics[topic].until { // an assignment may have read later positions meanwhile
			o.topics[topic] = m
		}
		o.mu.Unlock()
	}
	return nil
}

// readMoves is followMoves for the current positions.
func (o *offsets) readMoves(ctx context.Context) error {
	stored, err := o.all(ctx)
	if err != nil {
		return err
	}
	return o.followMoves(ctx, stored)
}

// endLogs deletes the logs of a topic once all its partitions have passed the moves. The changes that still do not fit are reported then.
func (o *offsets) endLogs(ctx context.Context, topic string, m moves) error {
	if m.needLogs() {
		return nil
	}
	logs := bson.M{"_id.recorder": o.connector, "_id.topic": topic}
	for code, text := range misfitTexts() {
		filter := maps.Clone(logs)
		filter["misfit"] = code
		var names []string
		if err := o.collection.Distinct(ctx, "_id.namespace", filter).Decode(&names); err != nil {
			return err
		}
		for _, name := range names {
			o.conditions.Raise(plugin.TaskCondition{Code: misfitCode(code), Table: name, Text: name + " " + text + "."})
		}
	}
	if err := o.deleteLogs(ctx, logs); err != nil {
		return err
	}
	_, err := o.collection.UpdateMany(ctx, byTopic(o.connector, topic), bson.M{"$unset": bson.M{"first": ""}})
	return err
}

// deleteLogs empties the logs instead if the user lacks the privilege remove.
func (o *offsets) deleteLogs(ctx context.Context, filter bson.M) error {
	_, err := o.collection.DeleteMany(ctx, filter)
	if client.Code(err) == client.Unauthorized {
		_, err = o.collection.UpdateMany(ctx, filter, bson.A{bson.M{"$project": bson.M{"_id": 1}}})
	}
	return err
}

// passIdle advances the idle partitions, which would keep the logs for ever. Only its owner can tell that a partition is idle, and not
// waiting for a task that has failed. But a worker does not call Kept in a task that has never written, so any task advances an empty one.
func (o *offsets) passIdle(ctx context.Context, stored map[plugin.Place]position) error {
	for p, at := range stored {
		if !o.movesOf(p.Topic).needLogs() || string(at.Session) != string(o.session) && (!at.Progress.Added || at.Attempted > 0) {
			continue
		}
		idle := false
		o.update(p, func(known *position) {
			if known.checks++; known.Progress.Sent != at.Progress.Sent {
				known.Progress.Sent, known.checks = at.Progress.Sent, 0
			}
			idle = known.checks >= idleChecks
		})
		if !idle {
			continue
		}
		if _, err := o.collection.UpdateOne(ctx, byID(o.connector, p), bson.M{"$max": bson.M{"sent": time.Now().Add(-idleTime).UnixMilli()}}); err != nil {
			return o.explain(err)
		}
	}
	return nil
}

// stretch is the records of one partition in a batch.
type stretch struct {
	moves
	first, last int64 // their timestamps
}

// stretchesOf returns the stretches of a batch. It keeps to them, whatever an assignment finds out meanwhile.
func (o *offsets) stretchesOf(records []*plugin.Record) map[plugin.Place]*stretch {
	all := map[plugin.Place]*stretch{}
	var s *stretch
	for i, r := range records {
		millis := r.Time.UnixMilli()
		if p := r.Origin.Place; i == 0 || p != records[i-1].Origin.Place {
			if s = all[p]; s == nil {
				s = &stretch{o.movesOf(p.Topic), millis, millis}
				all[p] = s
			}
		}
		s.first, s.last = min(s.first, millis), max(s.last, millis)
	}
	return all
}

// track adds a stretch to the update of its position. Without a transaction, a position is updated before the writes and after them.
func (s *stretch) track(partition int32, filter, greatest, update bson.M, begin, complete bool) {
	if complete {
		greatest["sent"] = s.last
	}
	if s.needLogs() {
		update["$min"] = bson.M{"first": s.first}
	} else if begin {
		greatest["unlogged"], filter["moves_until"] = s.last, bson.M{"$in": bson.A{s.partitions[partition].MovesUntil, nil}}
	}
}

func unorderedTopic(topic string) plugin.TaskCondition {
	return plugin.TaskCondition{
		Code: partitionsAdded, Table: topic, Text: "The topic " + topic + " has new partitions, and the order of some records across them is unknown.",
	}
}
