package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/internal/sourcestate"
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
// a new replica set even from times before it. scope is that of the last event.
func (s *source) checkContinuity(ctx context.Context, scope *settings) error {
	if s.lastEvent != 0 {
		switch err := s.findLastEvent(ctx, scope); {
		case client.Code(err) == historyLost: // the position may be much later
		case client.Code(err) == client.Unauthorized && scope != s.settings: // the user has been narrowed with the scope
			s.unverified = true
		case err != nil:
			return err
		}
	}
	if s.lastRead <= s.lastEvent {
		return nil
	}
	if err := s.findReads(ctx); err == nil {
		s.conditions.Clear(plugin.TaskCondition{Code: restoreUnverified})
		return nil
	} else if !errors.Is(err, errNoOplog) {
		return err
	}
	if s.lastEvent == 0 && s.hasCopied() {
		s.verifiable, s.unverified = false, true
		s.raise(restoreUnverified, "The task cannot tell whether the server was restored from a backup since the snapshot, because it knows of no change to look for.")
	}
	return nil
}

// newTokenCursor returns a stream of all events of the scope, with nothing but their tokens.
func (s *settings) newTokenCursor(cl *client.Client, from clusterTime, wait time.Duration) *cursor {
	return s.newCursor(cl, markAt(from), wait, stage("$project", stage("_id", 1)))
}

// findLastEvent looks for an event of the last one's time and collection, and notes the collection if that is unknown.
func (s *source) findLastEvent(ctx context.Context, scope *settings) error {
	const patience = 30 * time.Second // an idle server advances its time every 10 s
	c := scope.newTokenCursor(s.client, s.lastEvent, idleWait)
	defer c.close()
	c.maxBatch = firstBatch
	for began := time.Now(); time.Since(began) < patience; {
		first, err := c.peek(ctx)
		switch {
		case err != nil:
			return err
		case first != nil && first.token.time() == s.lastEvent: // a transaction may have several collections
			found := c.take().token.collection()
			if s.lastCollection = cmp.Or(s.lastCollection, found); found == s.lastCollection {
				return nil
			}
			began = time.Now()
		case first != nil || c.scanned > s.lastEvent:
			return fmt.Errorf("%w: its oplog lacks the last event that was read, of %s", errRestored, s.lastEvent)
		}
	}
	return fmt.Errorf("the server has not reached the last event that was read, of %s; check that a majority of its members run, "+
		"and that their clocks are right", s.lastEvent)
}

// errNoOplog means that the oplog cannot be read. That is an optional privilege, and a mongos has none.
var errNoOplog = errors.New("the oplog cannot be read")

// oplogEntry identifies an entry of the oplog.
type oplogEntry struct {
	time   clusterTime
	millis int64 // by the clock of the primary that wrote it
}

// findReads verifies the times at which the snapshot was read, and notes the entry of the first.
func (s *source) findReads(ctx context.Context) error {
	last, err := s.findEntry(ctx, s.lastRead)
	if err != nil {
		return err
	}
	if s.firstRead.time == 0 {
		s.firstRead = last
		return nil
	}
	first, err := s.findEntry(ctx, s.firstRead.time)
	if err == nil && first.time != 0 && first != s.firstRead {
		return fmt.Errorf("%w: its oplog has another entry at the time of the snapshot, %s", errRestored, first.time)
	}
	return err
}

// findEntry returns the oplog's entry of a time. That is zero if it has aged out.
func (s *source) findEntry(ctx context.Context, at clusterTime) (oplogEntry, error) {
	if s.client.IsSharded() {
		return oplogEntry{}, errNoOplog
	}
	oplog := s.client.Database("local", options.Database().SetReadPreference(readpref.Primary())).Collection("oplog.rs") // a secondary may lag
	fields := options.FindOne().SetProjection(bson.M{"ts": 1, "wall": 1, "o.msg": 1})
	var entry struct {
		TS   bson.Timestamp
		Wall bson.DateTime
		O    struct{ Msg any }
	}
	switch err := oplog.FindOne(ctx, stage("ts", at.timestamp()), fields).Decode(&entry); {
	case client.Code(err) == client.Unauthorized || client.Code(err) == atlasError:
		return oplogEntry{}, errNoOplog
	case !errors.Is(err, mongo.ErrNoDocuments):
		return oplogEntry{at, int64(entry.Wall)}, err
	}
	if err := oplog.FindOne(ctx, bson.D{}, fields).Decode(&entry); err != nil {
		return oplogEntry{}, err
	}
	if timeOf(entry.TS) < at || entry.O.Msg == "initiating set" {
		return oplogEntry{}, fmt.Errorf("%w: its oplog lacks the time at which the snapshot was read, %s", errRestored, at)
	}
	return oplogEntry{}, nil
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
		remedy := "to make the topics equal to this server, deletes included, set " + sourcestate.ModeKey + "=when_needed"
		if !s.canRecover() {
			remedy = "to rebuild the copies, " + howToCopyAgain(s.task.Connector)
		}
		return &plugin.TaskError{
			Code: "changes_lost", Position: s.position.time().format(), Cause: errors.New(loss), Repair: plugin.Configure,
			Remedy: remedy + ". To go on with copies that differ, set mongo.errors.tolerance=all. The oplog must outlast the longest stop; see replSetResizeOplog",
		}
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
