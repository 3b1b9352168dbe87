package source

import (
	"bytes"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// change is an event of a change stream.
type change struct {
	token token
	event []byte // as the pipeline has left it
	// outline has the event's operationType, ns, to, documentKey, lsid and operationDescription.capped as they were before the pipeline.
	// It is nil if they are not needed.
	outline  []byte
	uncopied bool // the snapshot is yet to read the document
	moved    bool // the event is an insert in place of the delete from the old shard
	hidden   bool // the event is not sent
}

func (c *change) is(operation string) bool {
	return string(bsonjson.Text(bsonjson.Field(c.outline, "operationType"))) == operation
}

// altersCollection reports whether the event is one that can add or remove documents without further events.
func (c *change) altersCollection() bool {
	operation := bsonjson.Text(bsonjson.Field(c.outline, "operationType"))
	return string(operation) == "drop" || string(operation) == "rename" || string(operation) == "create"
}

func (c *change) isCapped() bool {
	description, _ := bsonjson.Field(c.outline, "operationDescription").DocumentOK()
	capped, _ := bsonjson.Field(description, "capped").BooleanOK()
	return capped
}

// namespace returns the namespace in the field ns or to.
func (c *change) namespace(field string) string { return namespaceIn(c.outline, field) }

func namespaceIn(event []byte, field string) string {
	ns, _ := bsonjson.Field(event, field).DocumentOK()
	return namespace(string(bsonjson.Text(bsonjson.Field(ns, "db"))), string(bsonjson.Text(bsonjson.Field(ns, "coll"))))
}

// id returns the _id of the document that has changed. Its Type is 0 for an event about a collection.
func (c *change) id() bsoncore.Value {
	key, _ := bsonjson.Field(c.outline, "documentKey").DocumentOK()
	return bsonjson.Field(key, "_id")
}

func appendElement(dst, name []byte, v bsoncore.Value) []byte {
	return append(append(append(append(dst, byte(v.Type)), name...), 0), v.Data...)
}

// withFullDocument returns a copy of an event with a value in its field fullDocument, which it may lack.
func withFullDocument(event []byte, document bsoncore.Value) []byte {
	out := make([]byte, 4, len(event))
	for name, v := range bsonjson.Elements(event) {
		if string(name) == "fullDocument" {
			v = document
		}
		out = appendElement(out, name, v)
	}
	if bsonjson.Field(event, "fullDocument").Type == 0 {
		out = appendElement(out, []byte("fullDocument"), document)
	}
	return bsonjson.EndDocument(out, 0)
}

// appendUnexpanded appends an event without the fields that showExpandedEvents adds. The connector always asks for them, since only
// they tell the field "a.b" from b inside a. An update keeps disambiguatedPaths if it cannot be applied without.
func appendUnexpanded(dst, event []byte) []byte {
	start, dst := bsoncore.ReserveLength(dst)
	for name, v := range bsonjson.Elements(event) {
		switch string(name) {
		case "collectionUUID", "operationDescription", "commitTimestamp":
		case "updateDescription":
			if v.Type != bsoncore.TypeEmbeddedDocument || hasDottedName(v.Data) && bsonjson.Field(event, "fullDocument").Type != v.Type {
				dst = appendElement(dst, name, v)
			} else {
				dst = appendWithout(appendElement(dst, name, bsoncore.Value{Type: v.Type}), v.Data, "disambiguatedPaths")
			}
		default:
			dst = appendElement(dst, name, v)
		}
	}
	return bsonjson.EndDocument(dst, start)
}

func appendWithout(dst, document []byte, omitted string) []byte {
	start, dst := bsoncore.ReserveLength(dst)
	for name, v := range bsonjson.Elements(document) {
		if string(name) != omitted {
			dst = appendElement(dst, name, v)
		}
	}
	return bsonjson.EndDocument(dst, start)
}

func hasDottedName(description []byte) bool {
	paths, _ := bsonjson.Field(description, "disambiguatedPaths").DocumentOK()
	for _, path := range bsonjson.Elements(paths) {
		names, _ := path.ArrayOK()
		for _, name := range bsonjson.Elements(names) {
			if bytes.IndexByte(bsonjson.Text(name), '.') >= 0 {
				return true
			}
		}
	}
	return false
}
