package event

import (
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// KeysDocuments reports whether a record's key stands for its document, and is enough to make the record of its delete. A struct does not
// keep the type of an _id, so it is enough only for a tombstone.
func (b *Builder) KeysDocuments() bool {
	if b.keyFromEvent {
		return b.tombstones && len(b.keySchema.Fields) == 1 && b.keySchema.Fields[0].Name == "documentKey"
	}
	return b.documentKey
}

// KeySchema returns the schema of the records' keys.
func (b *Builder) KeySchema() *plugin.Schema { return b.keySchema }

// madeUp returns an event that the server has not sent. Like those of a snapshot, it has no resume token.
func madeUp(operation, database, collection string, id bsoncore.Value) *bsoncore.DocumentBuilder {
	document := bsoncore.NewDocumentBuilder
	return document().
		AppendDocument("_id", document().AppendValue("_id", id).AppendBoolean("copyingData", true).Build()).
		AppendString("operationType", operation).
		AppendDocument("ns", document().AppendString("db", database).AppendString("coll", collection).Build())
}

// Deletion returns the record that deletes the document of a key. It needs [Builder.KeysDocuments].
func (b *Builder) Deletion(database, collection string, key plugin.Value) *plugin.Record {
	if b.tombstones {
		return &plugin.Record{Topic: b.Topic(database, collection), Partition: plugin.AnyPartition, Key: key}
	}
	id := idOf(key)
	if id.Type == 0 { // the worker tries the transforms with any key
		id.Type = bsoncore.TypeNull
	}
	documentKey := bsoncore.NewDocumentBuilder().AppendValue("_id", id).Build()
	return b.Record(madeUp("delete", database, collection, id).AppendDocument("documentKey", documentKey).Build())
}

// Invalidation returns the record which says that a collection has lost documents that have no deletes. Values must be events.
func (b *Builder) Invalidation(database, collection string) *plugin.Record {
	return b.Record(madeUp("invalidate", database, collection, bsoncore.Value{Type: bsoncore.TypeNull}).Build())
}

// idOf returns the _id in a key. Its Type is 0 unless the key is JSON text or BSON.
func idOf(key plugin.Value) bsoncore.Value { return bsonjson.Field(documentIn(key), "_id") }

// documentIn returns the document in JSON text or BSON bytes, and otherwise nil.
func documentIn(v plugin.Value) []byte {
	const maxDepth = 250
	switch data := v.Data.(type) {
	case string:
		if document, err := bsonjson.ParseString(nil, data); err == nil {
			return document
		}
	case []byte:
		if bsonjson.Validate(data, maxDepth) == nil {
			return data
		}
		if document, err := bsonjson.Parse(nil, data); err == nil {
			return document
		}
	}
	return nil
}

// readBack returns the operation and the document of an event that a converter has decoded. Either may be missing.
func readBack(v plugin.Value) (operation string, document plugin.Value) {
	if event := documentIn(v); event != nil {
		if full := documentOf(bsonjson.Field(event, "fullDocument")); full != nil {
			document.Data = full
		}
		return string(bsonjson.Text(bsonjson.Field(event, "operationType"))), document
	}
	field, _ := v.Field("operationType")
	operation, _ = field.Data.(string)
	document, _ = v.Field("fullDocument")
	return operation, document
}

// Content is the function of that name in sourcestate.Table.
func (b *Builder) Content(v plugin.Value) plugin.Value {
	if b.documentOnly {
		return v
	}
	switch operation, document := readBack(v); {
	case operation == "delete":
		return plugin.Value{}
	case document.Data != nil:
		return document
	}
	return v
}

// IsAboutCollection reports whether a record in a topic concerns no document. Its key then has the _id of the event.
func (b *Builder) IsAboutCollection(key, _ plugin.Value) bool {
	id := documentOf(idOf(key))
	return bsonjson.Field(id, "_data").Type == bsoncore.TypeString || bsonjson.Field(id, "copyingData").Type == bsoncore.TypeBoolean
}
