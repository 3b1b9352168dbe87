package sink

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// Twins are documents whose ids are equal for MongoDB, but not as keys, such as 7 and NumberLong(7). If a migration deletes one and inserts
// the other, their records are in different partitions, and may be read in any order. The events of each twin are in order, and all but one
// twin end in a delete. So the sink follows each by itself: an insert displaces the stored twin to the collection of the offsets, and a
// delete brings one back. Comparing the types in the delete alone is not enough, since the older twin's insert may come last too.
//
// That needs a read before each write, so it begins only when a collection has had ids of several types, from several partitions.

// idTypesID is the _id of a document with the types and the partitions of a collection's ids.
type idTypesID struct {
	Connector string `bson:"observer"`
	Namespace string `bson:"namespace"`
}

// sighting says that a partition has had an id with some types of numbers.
type sighting struct {
	place plugin.Place
	types int32
}

// twinsID is the _id of [twins].
type twinsID struct {
	Connector string `bson:"displacer"`
	Namespace string `bson:"namespace"`
	Identity  []byte `bson:"identity"`
}

// twins are the displaced documents of one identity.
type twins struct {
	ID        twinsID  `bson:"_id"`
	Documents [][]byte `bson:"documents"`
}

const twinsNote = "has ids that MongoDB takes for equal, such as 7 and NumberLong(7), whose records come from several partitions in an unknown order"

// storeIDTypes marks the writes that may have twins, and stores their new sightings. Rows have [batch.followKey] instead.
func (b *batch) storeIDTypes(ctx context.Context) error {
	for i := range b.writes {
		w := &b.writes[i]
		if !w.Rules.Deletes || w.Rules.TakesRows() {
			continue
		}
		seen := sighting{w.record.Origin.Place, document.NumberTypes(w.ID)}
		w.numeric = seen.types != 0
		if !w.numeric || !w.showsIDType() || w.target.sightings[seen] {
			continue
		}
		add := bson.M{"$addToSet": bson.M{"types": seen.types, "partitions": fmt.Sprintf("%s:%d", seen.place.Topic, seen.place.Partition)}}
		if _, err := b.collection.UpdateOne(ctx, bson.M{"_id": idTypesID{b.connector, w.Namespace.String()}}, add, options.UpdateOne().SetUpsert(true)); err != nil {
			return b.explain(err)
		}
		w.target.sightings[seen] = true
	}
	return nil
}

// showsIDType reports whether the id of a write may be a new sighting. That of a tombstone is from the key, whose format may have other
// types than the value's.
func (w *write) showsIDType() bool {
	return !w.target.mixed && !w.record.Origin.Replay && (w.Kind != mapping.Delete || w.Rules.TakesEvents())
}

// readIDTypes finds out whether the ids of a collection are mixed. It runs in the transaction, which conflicts with that of another task
// if that has found it out since, and has displaced one of its documents.
func (b *batch) readIDTypes(ctx context.Context, writes []write) error {
	t := writes[0].target
	if t.mixed || !slices.ContainsFunc(writes, func(w write) bool { return w.numeric }) {
		return nil
	}
	var stored struct {
		Types      []int32
		Partitions []string
	}
	if err := b.collection.FindOne(ctx, bson.M{"_id": idTypesID{b.connector, t.name.String()}}).Decode(&stored); err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
		return b.explain(err)
	}
	t.mixed = len(stored.Types) > 1 && len(stored.Partitions) > 1
	return nil
}

func (w *write) mayHaveTwin() bool { return w.numeric && w.target.mixed }

// readTwins gives the versions their displaced twins. Those of a missing document are from a collection that was dropped.
func (b *batch) readTwins(ctx context.Context, t *target, versions map[string]*version) error {
	if !t.mixed || !b.atomic {
		return nil
	}
	var ids []twinsID
	for identity := range versions {
		ids = append(ids, twinsID{b.connector, t.name.String(), []byte(identity)})
	}
	var found []twins
	cursor, err := b.collection.Find(ctx, bson.M{"_id": bson.M{"$in": ids}})
	if err == nil {
		err = cursor.All(ctx, &found)
	}
	for _, f := range found {
		v := versions[string(f.ID.Identity)]
		if v.storedTwins = f.Documents; v.stored != nil {
			v.twins = slices.Clone(f.Documents)
		}
	}
	return b.explain(err)
}

// writeTwins stores the displaced twins that have changed.
func (b *batch) writeTwins(ctx context.Context, t *target, versions map[string]*version) error {
	var changes []mongo.WriteModel
	for identity, v := range versions {
		if slices.EqualFunc(v.twins, v.storedTwins, bytes.Equal) {
			continue
		}
		id := twinsID{b.connector, t.name.String(), []byte(identity)}
		if filter := (bson.M{"_id": id}); len(v.twins) == 0 {
			changes = append(changes, mongo.NewDeleteOneModel().SetFilter(filter))
		} else {
			changes = append(changes, mongo.NewReplaceOneModel().SetFilter(filter).SetReplacement(twins{id, v.twins}).SetUpsert(true))
		}
	}
	if changes == nil {
		return nil
	}
	_, err := b.collection.BulkWrite(ctx, changes)
	return b.explain(err)
}

// chooseTwin makes the write's own twin the current document, and reports whether the order of the twins is irrelevant. It matters if a
// replacement changes the id's type, if the records are not events, and without a transaction, which must displace the document.
func (b *batch) chooseTwin(w *write, v *version) (certain bool) {
	isOwn := func(raw []byte) bool { return bsonjson.Field(raw, "_id").Equal(w.ID) }
	switch i := slices.IndexFunc(v.twins, isOwn); {
	case v.current == nil || isOwn(v.current):
	case i >= 0:
		v.current, v.twins[i] = v.twins[i], v.current
	case w.Creates && b.atomic:
		v.current, v.twins = nil, append(v.twins, v.current)
	default:
		if w.Kind == mapping.Delete && w.Rules.TakesEvents() {
			w.Kind = mapping.Skip
		}
		return false
	}
	id := bsonjson.Field(w.Document, "_id")
	return id.Type == 0 || id.Equal(w.ID)
}

// restoreTwin turns a delete into the replacement with a displaced twin, if there is one.
func restoreTwin(w *write, v *version) {
	if last := len(v.twins) - 1; w.Kind == mapping.Delete && last >= 0 {
		w.Kind, w.Document, v.twins = mapping.Replace, v.twins[last], v.twins[:last]
	}
}
