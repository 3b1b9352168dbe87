package mongodb

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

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
		return checkKept(compound, bsonjson.Field(encoded, "_id"))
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

// checkKept returns an error if a compound _id has a field that the key's type has dropped, since different ids would be equal.
func checkKept(id []byte, kept bsoncore.Value) error {
	if kept.Type != bsoncore.TypeEmbeddedDocument { // such as an ObjectId that arrived as JSON in a string
		return nil
	}
	for name, v := range bsonjson.Elements(id) {
		field := bsonjson.Field(kept.Data, string(name))
		if field.Type == 0 && !isEmpty(v) {
			return fmt.Errorf("the _id has the field %q, which the key's type lacks", name)
		}
		if v.Type == bsoncore.TypeEmbeddedDocument {
			if err := checkKept(v.Data, field); err != nil {
				return err
			}
		}
	}
	return nil
}

// isEmpty reports whether the tag omitempty may leave a value out.
func isEmpty(v bsoncore.Value) bool {
	if v.Type == bsoncore.TypeString {
		return len(bsonjson.Text(v)) == 0
	}
	return !slices.ContainsFunc(v.Data, func(b byte) bool { return b != 0 })
}
