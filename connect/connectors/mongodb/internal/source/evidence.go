package source

import (
	"context"
	"errors"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// wasEmpty reports whether a collection is known to have had no documents just before a time.
func (s *source) wasEmpty(ctx context.Context, name string, at clusterTime) bool {
	return s.countBefore(ctx, name, at, 1) == 0
}

// countBefore counts the documents that a collection had just before a time, up to a limit. It returns -1 if that is not known: the
// server keeps that state for a few minutes, and a mongos forgets it with the database.
func (s *source) countBefore(ctx context.Context, name string, at clusterTime, limit int64) int64 {
	database, collection, _ := strings.Cut(name, ".")
	var response struct {
		Cursor struct {
			Batch []struct{ N int64 } `bson:"firstBatch"`
		}
	}
	switch {
	case s.client.IsSharded() || s.client.Run(ctx, database, bson.D{
		{Key: "aggregate", Value: collection},
		{Key: "pipeline", Value: bson.A{stage("$limit", limit), stage("$count", "n")}},
		{Key: "cursor", Value: bson.D{}},
		{Key: "maxTimeMS", Value: 10_000}, // the stream waits for this
		{Key: "readConcern", Value: bson.M{"level": "snapshot", "atClusterTime": (at - 1).timestamp()}},
	}, &response) != nil:
		return -1
	case len(response.Cursor.Batch) == 0:
		return 0
	}
	return response.Cursor.Batch[0].N
}

// oldestID returns the _id of the first document of a capped collection. Its Type is 0 if there is none.
func (s *source) oldestID(ctx context.Context, name string) (bson.RawValue, error) {
	document, err := s.collectionOf(name).FindOne(ctx, bson.D{}, options.FindOne().SetProjection(stage("_id", 1)).SetHint(stage("$natural", 1))).Raw()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return bson.RawValue{}, nil
	}
	return document.Lookup("_id"), err
}

// isIn is a filter for the events that have a namespace in the field ns or to.
func isIn(field, namespace string) bson.M {
	database, collection, _ := strings.Cut(namespace, ".")
	return bson.M{field + ".db": database, field + ".coll": collection}
}

// nextEvent returns the token of the first event after a position that matches a filter, or "" if there is none up to a time.
func (s *source) nextEvent(ctx context.Context, after token, limit clusterTime, filter bson.D) (token, error) {
	c := s.newCursor(s.client, after, idleWait, stage("$match", filter), stage("$project", stage("_id", 1)))
	defer c.close()
	for !s.hasScanned(c, limit) {
		if next, err := c.peek(ctx); err != nil {
			return "", err
		} else if next != nil {
			return next.token, nil
		}
	}
	return "", nil
}

// wouldSend reports whether the pipeline lets through the insert of one of the first documents of a namespace.
func (s *source) wouldSend(ctx context.Context, namespace string) (bool, error) {
	const sample = 1000
	insert, err := s.first(ctx, namespace, latest, slices.Insert(s.asInsert(namespace), 0, any(stage("$limit", sample)))...)
	return insert != nil, err
}
