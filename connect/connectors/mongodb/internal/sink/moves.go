package sink

import (
	"context"
	"maps"
	"math"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// The worker merges the partitions of a topic, so a document's records come in order also when its key has moved. But stored offsets may
// have a time until which keys move, from a release that read partitions in any order. Documents may then be ahead of the offsets of other
// partitions, which merging cannot undo. Until all partitions have passed that time, each task continues the logs of the documents that it
// writes (changelog.go). Nothing begins such logs.
const (
	// A partition without a record for idleChecks calls of Kept, which are ten seconds apart, has none left that is older than idleTime.
	idleChecks = 12
	idleTime   = 2 * time.Minute
	// maxDisorder is how far the timestamps of a partition may go back before they are not trusted.
	maxDisorder = time.Second
)

// progress is the part of a [position] that follows the timestamps of the records, in milliseconds.
type progress struct {
	MovesUntil int64 `bson:"moves_until"` // 0 unless partitions were added after this one
	Added      bool  `bson:"added"`
	Sent       int64 `bson:"sent"`     // the latest of all records
	Unlogged   int64 `bson:"unlogged"` // the latest of those that were written without logs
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

// isLate reports whether a record from the time of the moves is older than its partition was known to be.
func (m moves) isLate(partition int32, millis int64) bool {
	return m.until != 0 && millis <= m.until && millis < m.partitions[partition].Sent-maxDisorder.Milliseconds()
}

// movesOf returns the state of a topic when the task last read it.
func (o *offsets) movesOf(topic string) moves {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.topics[topic]
}

// followMoves remembers the stored progress of the topics, and deletes the logs that are no longer needed.
func (o *offsets) followMoves(ctx context.Context, stored map[plugin.Place]position) error {
	for topic, m := range movesByTopic(stored) {
		known := o.movesOf(topic)
		if m.until > known.until || known.needLogs() {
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
	return o.deleteLogs(ctx, logs)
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
	last int64 // the latest of their timestamps
}

// stretchesOf returns the stretches of a batch. It keeps to them, whatever an assignment finds out meanwhile.
func (o *offsets) stretchesOf(records []*plugin.Record) map[plugin.Place]*stretch {
	all := map[plugin.Place]*stretch{}
	var s *stretch
	for i, r := range records {
		millis := r.Time.UnixMilli()
		if p := r.Origin.Place; i == 0 || p != records[i-1].Origin.Place {
			if s = all[p]; s == nil {
				s = &stretch{o.movesOf(p.Topic), millis}
				all[p] = s
			}
		}
		s.last = max(s.last, millis)
	}
	return all
}

func unorderedTopic(topic string) plugin.TaskCondition {
	return plugin.TaskCondition{
		Code: partitionsAdded, Table: topic, Text: "The topic " + topic + " has new partitions, and the order of some records across them is unknown.",
	}
}
