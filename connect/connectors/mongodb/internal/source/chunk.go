package source

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

const maxSpan = 1 << 20

// chunk is a range of ids, which is sent in one transaction. Its end is found first, because a pipeline may hide the ids.
type chunk struct {
	cursor        *mongo.Cursor
	close         func() error
	end           bsoncore.Value // its Type is 0 for the rest of the collection
	began         time.Time
	records, size int
}

func rawValue(v bsoncore.Value) bson.RawValue {
	return bson.RawValue{Type: bson.Type(v.Type), Value: v.Data}
}

// idRange returns the stages that read the ids in (after, end] in order. A bound without a Type is open. Unlike a plain query,
// $expr compares ids of different types.
func idRange(after, end bsoncore.Value) []any {
	var stages []any
	for i, bound := range []bsoncore.Value{after, end} {
		if bound.Type != 0 {
			stages = append(stages, stage("$match", stage("$expr", stage([]string{"$gt", "$lte"}[i], bson.A{"$_id", literal(rawValue(bound))}))))
		}
	}
	return append(stages, stage("$sort", stage("_id", 1)))
}

// aggregate runs a pipeline on a namespace as it was at a time.
func (s *source) aggregate(ctx context.Context, name string, at clusterTime, pipeline []any) (*mongo.Cursor, error) {
	database, collection, _ := strings.Cut(name, ".")
	command := bson.D{
		{Key: "aggregate", Value: collection},
		{Key: "pipeline", Value: pipeline},
		{Key: "cursor", Value: stage("batchSize", s.maxBatch+1)},
		{Key: "allowDiskUse", Value: s.Flag(copyKey + ".allow.disk.use")},
	}
	server := s.client.CommandOptions()
	read := func(concern bson.M) (*mongo.Cursor, error) {
		return s.client.Database(database).RunCommandCursor(ctx, append(command, bson.E{Key: "readConcern", Value: concern}), server)
	}
	if at == latest {
		server.SetReadPreference(readpref.Primary())
		return read(bson.M{"level": "majority"})
	}
	found, err := read(bson.M{"level": "snapshot", "atClusterTime": at.timestamp()})
	if client.Code(err) == snapshotUnavailable && strings.Contains(err.Error(), "capped") {
		s.reportRepeats(name, isCapped+"which this server cannot read at a past time, so changes during its snapshot may be sent twice.")
		return read(bson.M{"level": "majority", "afterClusterTime": at.timestamp()})
	}
	return found, err
}

func (s *source) startChunk(ctx context.Context) (err error) {
	c, name := &s.copier, s.copier.namespaces[0]
	if name != s.copied.namespace {
		s.copied.namespace, s.copied.lastID, c.span = name, bsoncore.Value{}, 0
	}
	if c.span == 0 {
		c.span, c.done = min(firstBatch, s.maxBatch), 0
		if c.estimated, err = s.collectionOf(name).EstimatedDocumentCount(ctx); err != nil {
			return fmt.Errorf("count %s: %w", name, err)
		}
	}
	next := &chunk{began: time.Now()}
	if s.copyPipeline.isPerDocument() {
		next.end, err = s.firstID(ctx, name, c.at, append(idRange(s.copied.lastID, bsoncore.Value{}), stage("$skip", c.span-1))...)
	}
	if err == nil {
		next.cursor, err = s.aggregate(ctx, name, c.at, slices.Concat(idRange(s.copied.lastID, next.end), s.copyPipeline, s.asInsert(name)))
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	c.chunk, next.close = next, client.Closer(ctx, next.cursor.Close)
	return s.readChunk(ctx)
}

// first returns the first result of some stages, or nil.
func (s *source) first(ctx context.Context, name string, at clusterTime, stages ...any) ([]byte, error) {
	found, err := s.aggregate(ctx, name, at, append(stages, stage("$limit", 1)))
	if err != nil {
		return nil, err
	}
	defer func() { _ = found.Close(ctx) }() // the server has closed it already, unless it failed
	if !found.Next(ctx) {
		return nil, found.Err()
	}
	return bytes.Clone(found.Current), nil
}

// firstID returns the _id of the first document that passes some stages. Its Type is 0 if there is none.
func (s *source) firstID(ctx context.Context, name string, at clusterTime, stages ...any) (bsoncore.Value, error) {
	document, err := s.first(ctx, name, at, append(stages, stage("$project", stage("_id", 1)))...)
	return bsonjson.Field(document, "_id"), err
}

// asInsert returns the stages that turn a document into an event, and apply the pipeline to it. MongoDB's connector has ns last.
func (s *settings) asInsert(name string) []any {
	database, collection, _ := strings.Cut(name, ".")
	ns := bson.E{Key: "ns", Value: literal(bson.D{{Key: "db", Value: database}, {Key: "coll", Value: collection}})}
	insert := bson.D{
		{Key: "_id", Value: bson.D{{Key: "_id", Value: "$_id"}, {Key: "copyingData", Value: true}}},
		{Key: "operationType", Value: "insert"},
		{Key: "documentKey", Value: stage("_id", "$_id")},
		{Key: "fullDocument", Value: "$$ROOT"},
	}
	if len(s.pipeline) == 0 {
		return []any{stage("$replaceWith", append(insert, ns))}
	}
	moveNamespace := stage("$mergeObjects", bson.A{stage("$unsetField", bson.M{"field": "ns", "input": "$$ROOT"}), stage("ns", "$ns")})
	return slices.Concat([]any{stage("$replaceWith", slices.Insert(insert, 2, ns))}, s.pipeline, []any{stage("$replaceWith", moveNamespace)})
}

// readChunk adds a batch of the chunk to the records, and advances the snapshot if that was the last.
func (s *source) readChunk(ctx context.Context) error {
	c, size := s.copier.chunk, 0
	for c.cursor.Next(ctx) {
		s.send(c.cursor.Current)
		c.records, c.size, size = c.records+1, c.size+len(c.cursor.Current), size+len(c.cursor.Current)
		if (len(s.out) >= s.maxBatch || size >= maxBatchBytes) && (c.cursor.RemainingBatchLength() > 0 || c.cursor.ID() != 0) {
			return nil
		}
	}
	if err := c.cursor.Err(); err != nil {
		return fmt.Errorf("read %s: %w", s.copied.namespace, err)
	}
	s.endChunk()
	return nil
}

func (s *source) endChunk() {
	c, name := &s.copier, s.copied.namespace
	ended := c.chunk
	c.closeChunk()
	s.lastRead, s.unsaved, s.behind = c.at, true, true
	c.done += int64(c.span)
	total := max(c.estimated, c.done+1)
	if s.copied.lastID = ended.end; ended.end.Type == 0 {
		c.namespaces, c.done = c.namespaces[1:], total
		if len(c.namespaces) > 0 {
			s.copied.namespace, c.span = c.namespaces[0], 0
		} else {
			s.endSnapshot()
		}
	}
	if s.task.Progress != nil {
		s.task.Progress("snapshot of "+name, c.done, total)
	}
	// A chunk should fill about one batch, however large the documents are, and however many the pipeline omits.
	switch {
	case c.span == 0:
	case ended.size > maxBatchBytes || ended.records > s.maxBatch:
		c.span = max(c.span/max(2, ended.size/maxBatchBytes), 1)
	case ended.size < maxBatchBytes/2 && time.Since(ended.began) < minCopyInterval/4:
		c.span = max(c.span, min(2*c.span, maxSpan, c.span*s.maxBatch/max(ended.records, 1)))
	}
}

func (c *copier) closeChunk() {
	if c.chunk != nil {
		_ = c.chunk.close() // the server closes an abandoned cursor by itself
		c.chunk = nil
	}
}
