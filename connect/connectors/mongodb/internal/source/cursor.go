package source

import (
	"context"
	"errors"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// watcher is a collection, a database or a client.
type watcher interface {
	Watch(ctx context.Context, pipeline any, opts ...options.Lister[options.ChangeStreamOptions]) (*mongo.ChangeStream, error)
}

// cursor reads a change stream from a position.
//
// It starts at the position's time and skips what it has seen, instead of giving the server the token. The server would fail if
// it did not find that event again, as after a change of the pipeline.
type cursor struct {
	scope    watcher
	pipeline []any
	options  *options.ChangeStreamOptionsBuilder
	position token // all events up to it were taken
	maxBatch int   // events in a response

	stream      *mongo.ChangeStream // nil before the first read, and after an invalidation
	closeStream func() error
	id          int64
	head        change // the next event, if it has a token
	// scanned is the time up to which the server had no more events when it last returned none.
	scanned      clusterTime
	events, size int // of the current response
}

// firstBatch is the number of events or documents to ask for while their size is unknown.
const firstBatch = 100

// errResumed means that the driver has reconnected by itself, perhaps to a server with another history.
var errResumed = errors.New("the change stream was interrupted")

// peek returns the next event, or nil if none arrives within the cursor's await time.
func (c *cursor) peek(ctx context.Context) (*change, error) {
	for c.head.token == "" {
		event, err := c.next(ctx)
		if err != nil || event == nil {
			return nil, err
		}
		id, _ := bsonjson.Field(event, "_id").DocumentOK()
		t, err := tokenIn(id)
		if err == nil && fragmentsOf(event) > 0 {
			t = t.unsplit()
			event, err = c.join(ctx, t, event)
		}
		if err != nil {
			return nil, err
		}
		if t.after(c.position) {
			c.head = change{token: t, event: event}
		}
	}
	return &c.head, nil
}

// take removes the event that peek has returned.
func (c *cursor) take() change {
	taken := c.head
	c.position, c.head = taken.token, change{}
	return taken
}

// buffered reports whether peek would return without a request.
func (c *cursor) buffered() bool {
	return c.head.token != "" || c.stream != nil && c.stream.RemainingBatchLength() > 0
}

// next returns the next document of the stream, or nil.
func (c *cursor) next(ctx context.Context) (_ []byte, err error) {
	if c.stream == nil {
		start := c.position.time().timestamp()
		own := options.ChangeStream().SetStartAtOperationTime(&start).SetBatchSize(int32(min(firstBatch, c.maxBatch)))
		if c.stream, err = c.scope.Watch(ctx, c.pipeline, c.options, own); err != nil {
			return nil, err
		}
		c.id, c.closeStream = c.stream.ID(), client.Closer(ctx, c.stream.Close)
	}
	found := c.stream.TryNext(ctx)
	switch id := c.stream.ID(); {
	case c.stream.Err() != nil:
		return nil, c.stream.Err()
	case id != c.id && id != 0:
		return nil, errResumed
	case found:
		c.adaptBatchSize()
		return c.stream.Current, nil
	}
	mark, err := tokenIn(c.stream.ResumeToken())
	if err != nil {
		return nil, err
	}
	if c.stream.ID() == 0 { // a drop or a rename has invalidated the stream; no other event has the same time
		mark = markAt(mark.time() + 1)
		c.close()
	}
	c.position, c.scanned = later(c.position, mark), mark.time()
	return nil, nil
}

// adaptBatchSize counts the current event, and after a response asks for about maxBatchBytes of such events. The server would send 16 MB.
func (c *cursor) adaptBatchSize() {
	c.events, c.size = c.events+1, c.size+len(c.stream.Current)
	if c.stream.RemainingBatchLength() == 0 {
		c.stream.SetBatchSize(int32(min(1+maxBatchBytes/(c.size/c.events), c.maxBatch)))
		c.events, c.size = 0, 0
	}
}

// splitStage makes the server split an event above 16 MB into fragments, each with some of its fields.
const splitStage = "$changeStreamSplitLargeEvent"

// fragmentsOf returns the number of fragments of a split event, and otherwise 0.
func fragmentsOf(event []byte) int64 {
	split, _ := bsonjson.Field(event, "splitEvent").DocumentOK()
	count, _ := bsonjson.Field(split, "of").AsInt64OK()
	return count
}

// join reads the remaining fragments of an event, and returns the whole event.
func (c *cursor) join(ctx context.Context, t token, fragment []byte) (_ []byte, err error) {
	before := c.position
	event := bsoncore.AppendDocumentElement(make([]byte, 4), "_id", bsoncore.NewDocumentBuilder().AppendString("_data", string(t)).Build())
	for missing := fragmentsOf(fragment); ; {
		for name, v := range bsonjson.Elements(fragment) {
			if string(name) != "_id" && string(name) != "splitEvent" {
				event = appendElement(event, name, v)
			}
		}
		if missing--; missing == 0 {
			c.position = before // an empty response between the fragments has moved it
			return bsonjson.EndDocument(event, 0), nil
		}
		for fragment = nil; fragment == nil; {
			if fragment, err = c.next(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// close may be called on nil.
func (c *cursor) close() {
	if c != nil && c.stream != nil {
		_ = c.closeStream() // the server closes an abandoned cursor by itself
		c.stream = nil
	}
}

// stage returns a document with one field.
func stage(name string, value any) bson.D { return bson.D{{Key: name, Value: value}} }
