package mongodb

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// keyDocument is a key as it is written.
type keyDocument[K any] struct {
	ID K `bson:"_id"`
}

var errResumeToken = errors.New("the key is a resume token, not the _id of a document. If all keys are, set output.format.key=json and " +
	"change.stream.document.key.as.key=true on the connector. If this record is a tombstone, it stands for an event of the collection, " +
	"such as a drop; filter those out with the connector's pipeline")

// readKey decodes the _id in the key of a record.
func readKey[K any](c *coder, record []byte, key *K) error {
	id, err := idOf(record)
	if err != nil {
		return err
	}
	kind := reflect.TypeFor[K]().Kind()
	switch {
	case id.Type == bsoncore.TypeNull && kind != reflect.Pointer && kind != reflect.Interface:
		return errors.New("the _id is null") // it would share its row with the zero key
	case id.Type == bsoncore.TypeInt32 && kind == reflect.Interface: // to MongoDB, it is the same id as the int64
		id = bsoncore.Value{Type: bsoncore.TypeInt64, Data: bsoncore.AppendInt64(nil, int64(id.Int32()))}
	}
	if err := c.decodeValue(id, key); err != nil {
		return err
	}
	compound, _ := asDocument(id)
	if compound == nil || kind == reflect.String {
		return nil
	}
	return c.encode(&keyDocument[K]{*key}, func(encoded []byte) error {
		return checkKept(bsoncore.Value{Type: bsoncore.TypeEmbeddedDocument, Data: compound}, bsonjson.Field(encoded, "_id"))
	})
}

// idOf returns the _id in a key. A key with a schema takes it from a part of the event.
func idOf(key []byte) (bsoncore.Value, error) {
	for _, part := range []string{"documentKey", "fullDocument"} {
		if id := bsonjson.Field(key, part+"._id"); id.Type != 0 {
			return id, nil
		}
		document, _ := asDocument(bsonjson.Field(key, part)) // else it is a field of the shard key
		if id := bsonjson.Field(document, "_id"); id.Type != 0 {
			return id, nil
		}
	}
	id := bsonjson.Field(key, "_id")
	switch {
	case id.Type == 0:
		return id, errors.New("the key has no _id")
	case isResumeToken(id):
		return id, errResumeToken
	}
	return id, nil
}

// checkKept returns an error unless the key's type has kept the fields of a compound _id. MongoDB tells ids apart by the order of
// their fields too, and a missing field from a null and a zero.
func checkKept(id, kept bsoncore.Value) error {
	if kept.Type != bsoncore.TypeEmbeddedDocument { // such as an ObjectId that arrived as JSON in a string
		return nil
	}
	if sameLayout(id, kept, func(a, b bsoncore.Value) bool { return (a.Type == bsoncore.TypeNull) == (b.Type == bsoncore.TypeNull) }) {
		return nil
	}
	return fmt.Errorf("the _id %.200s would become %.200s, which is another one. Give the key's type the same fields in the same order, "+
		"with a pointer and omitempty for one that may be missing, or use bson.D", jsonOf(id), jsonOf(kept))
}

// checkSameID returns an error if two documents with equal keys have ids of different types, such as an ObjectId and its digits in
// a string. A key cannot show that, since some formats have strings for all ids.
func checkSameID(stored, inserted []byte) error {
	a, b := bsonjson.Field(stored, "_id"), bsonjson.Field(inserted, "_id")
	if a.Type == 0 || b.Type == 0 || sameLayout(a, b, func(a, b bsoncore.Value) bool { return a.Type == b.Type || a.IsNumber() && b.IsNumber() }) {
		return nil
	}
	return fmt.Errorf("the documents with the _id %.200s and %.200s have the same key; use the key type any. "+
		"If they are one document, and the connector's format has changed, copy the collection again", jsonOf(a), jsonOf(b))
}

// sameLayout reports whether two values have the same fields in the same order at every level, and whether the rest of them match.
func sameLayout(a, b bsoncore.Value, match func(a, b bsoncore.Value) bool) bool {
	if a.Type != b.Type || a.Type != bsoncore.TypeEmbeddedDocument && a.Type != bsoncore.TypeArray {
		return match(a, b)
	}
	rest := b.Data[4:] // after the length
	for name, v := range bsonjson.Elements(a.Data) {
		other, after, ok := bsoncore.ReadElement(rest)
		if !ok || !bytes.Equal(name, other.KeyBytes()) || !sameLayout(v, other.Value(), match) {
			return false
		}
		rest = after
	}
	return len(rest) == 1 // the terminator
}

func jsonOf(v bsoncore.Value) []byte { return bsonjson.Legacy.AppendValue(nil, v) }
