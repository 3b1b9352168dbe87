package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// The server's error codes.
const (
	noMatchingDocument  = 47
	snapshotTooOld      = 239
	snapshotUnavailable = 246
	historyLost         = 286
	atlasError          = 8000 // a shared cluster of Atlas denies a command
	documentTooLarge    = 10334
	fragmentTooLarge    = 7182500
)

// isExpired reports whether the server can no longer read at a past time.
func isExpired(err error) bool {
	return client.Code(err) == snapshotTooOld || client.Code(err) == snapshotUnavailable
}

// clock is the server's time.
type clock struct {
	latest    clusterTime
	committed clusterTime // by a majority
}

func readClock(ctx context.Context, cl *client.Client) (clock, error) {
	var hello struct {
		OperationTime bson.Timestamp `bson:"operationTime"`
		LastWrite     struct {
			Majority struct{ TS bson.Timestamp } `bson:"majorityOpTime"`
		} `bson:"lastWrite"`
	}
	if err := cl.Run(ctx, "admin", stage("hello", 1), &hello); err != nil {
		return clock{}, err
	}
	now := clock{timeOf(hello.OperationTime), timeOf(hello.LastWrite.Majority.TS)}
	if now.committed == 0 { // on a mongos, and just after a start; a read at this time waits until it is committed
		now.committed = now.latest
	}
	return now, nil
}

// errRestored means that the server lacks changes that were sent.
var errRestored = errors.New("the server was restored from a backup, or is another one")

// checkContinuity verifies that the server's history includes what was sent. MongoDB itself resumes from any time in its oplog, and
// a new replica set even from times before it.
func (s *source) checkContinuity(ctx context.Context) error {
	if s.lastEvent != 0 {
		if err := s.findLastEvent(ctx); err != nil && client.Code(err) != historyLost { // the position may be much later
			return err
		}
	}
	if s.lastRead <= s.lastEvent {
		return nil
	}
	if err := s.findLastRead(ctx); err == nil {
		s.conditions.Clear(plugin.TaskCondition{Code: restoreUnverified})
		return nil
	} else if !errors.Is(err, errNoOplog) {
		return err
	}
	if s.lastEvent == 0 && s.hasCopied() {
		s.verifiable = false
		s.raise(restoreUnverified, "The task cannot tell whether the server was restored from a backup since the snapshot, because it knows of no change to look for.")
	}
	return nil
}

// newTokenCursor returns a stream of all events of the scope, with nothing but their tokens.
func (s *source) newTokenCursor(from clusterTime, wait time.Duration) *cursor {
	return s.newCursor(s.client, markAt(from), wait, stage("$project", stage("_id", 1)))
}

func (s *source) findLastEvent(ctx context.Context) error {
	const patience = 30 * time.Second // an idle server advances its time every 10 s
	c := s.newTokenCursor(s.lastEvent, idleWait)
	defer c.close()
	c.maxBatch = 1
	for began := time.Now(); time.Since(began) < patience; {
		first, err := c.peek(ctx)
		switch {
		case err != nil || first != nil && first.token.time() == s.lastEvent:
			return err
		case first != nil || c.scanned > s.lastEvent:
			return fmt.Errorf("%w: its oplog lacks the last event that was read, of %s", errRestored, s.lastEvent)
		}
	}
	return fmt.Errorf("the server has not reached the last event that was read, of %s; check that a majority of its members run, "+
		"and that their clocks are right", s.lastEvent)
}

// errNoOplog means that the oplog cannot be read. That is an optional privilege, and a mongos has none.
var errNoOplog = errors.New("the oplog cannot be read")

func (s *source) findLastRead(ctx context.Context) error {
	if s.client.IsSharded() {
		return errNoOplog
	}
	oplog := s.client.Database("local", options.Database().SetReadPreference(readpref.Primary())).Collection("oplog.rs") // a secondary may lag
	fields := options.FindOne().SetProjection(bson.M{"ts": 1, "o.msg": 1})
	switch err := oplog.FindOne(ctx, stage("ts", s.lastRead.timestamp()), fields).Err(); {
	case client.Code(err) == client.Unauthorized || client.Code(err) == atlasError:
		return errNoOplog
	case !errors.Is(err, mongo.ErrNoDocuments):
		return err
	}
	var first struct {
		TS bson.Timestamp
		O  struct{ Msg any }
	}
	if err := oplog.FindOne(ctx, bson.D{}, fields).Decode(&first); err != nil {
		return err
	}
	if timeOf(first.TS) < s.lastRead || first.O.Msg == "initiating set" {
		return fmt.Errorf("%w: its oplog lacks the time at which the snapshot was read, %s", errRestored, s.lastRead)
	}
	return nil
}

// lossIn describes the loss of changes that an error stands for, or returns "".
func (s *source) lossIn(err error) string {
	switch {
	case errors.Is(err, errRestored):
		return err.Error()
	case client.Code(err) == historyLost:
		return fmt.Sprintf("the resume token of %s has left the oplog, so the changes after it are lost", s.position.time())
	}
	return ""
}

// explain adds the way past an error.
func (s *source) explain(err error) error {
	advice := ""
	switch loss := s.lossIn(err); {
	case loss != "":
		return fmt.Errorf("%s. To rebuild the copies, %s. To go on with copies that differ, set mongo.errors.tolerance=all. "+
			"The oplog must outlast the longest stop; see replSetResizeOplog", loss, howToCopyAgain(s.task.Connector))
	case client.Code(err) == noMatchingDocument:
		advice = "the event has no pre- or post-image; enable changeStreamPreAndPostImages with collMod, and use whenAvailable " +
			"instead of required until the connector has passed the changes before that"
	case client.Code(err) == documentTooLarge || client.Code(err) == fragmentTooLarge:
		advice = "an event is above 16 MB, and the server cannot split it; let the pipeline remove a part of it, " +
			`as in [{"$unset": "updateDescription"}] with change.stream.full.document=updateLookup`
	case client.Code(err) == snapshotTooOld:
		advice = "raise the server's minSnapshotHistoryWindowInSeconds, or remove stages such as $sort from " + copyKey + ".pipeline"
	default:
		return client.Explain(err)
	}
	return fmt.Errorf("%w; %s", err, advice)
}
