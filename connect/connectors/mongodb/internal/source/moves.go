package source

import (
	"context"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// followsMoves reports whether the source must handle documents that move to another shard. That is a delete and an insert in one
// transaction, which a mongos may send in either order. They have the same record key, so a late delete would remove the document
// from every copy. The delete is therefore omitted, unless the pipeline may hide the insert.
func (s *source) followsMoves() bool { return s.records.OmitShardKey && s.pipeline.keepsInserts() }

// mayBeMove reports whether a change is a delete in a transaction, with a shard key.
func (c *change) mayBeMove() bool {
	if !c.is("delete") || bsonjson.Field(c.outline, "lsid").Type == 0 {
		return false
	}
	key, _ := bsonjson.Field(c.outline, "documentKey").DocumentOK()
	for name := range bsonjson.Elements(key) {
		if string(name) != "_id" {
			return true
		}
	}
	return false
}

// markMoves marks the deletes whose documents exist after their transaction.
func (s *source) markMoves(ctx context.Context, changes []change) error {
	for i := range changes {
		c := &changes[i]
		if !c.mayBeMove() {
			continue
		}
		name, filter := c.namespace("ns"), stage("_id", stage("$eq", rawValue(c.id())))
		id, err := s.firstID(ctx, name, c.token.time(), stage("$match", filter))
		if c.moved = id.Type != 0; isExpired(err) {
			// If it exists now, a later insert would undo the delete anyway.
			var found bson.Raw
			if found, err = s.committed(name).FindOne(ctx, filter).Raw(); errors.Is(err, mongo.ErrNoDocuments) {
				err = nil
			}
			c.moved = found != nil
		}
		if err != nil {
			return fmt.Errorf("look for a document that %s may have moved to another shard: %w", name, err)
		}
	}
	return nil
}
