package mongodb

import (
	"cmp"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// event holds the parts of a change event. A document that it lacks is nil.
type event struct {
	op                         Op
	database, collection       string
	time                       bsoncore.Value
	key, before, after, update []byte
	lookupFailed               bool // the document of an update was deleted before it was looked up
	repaired                   bool // the source sends the deletes of a drop or a rename
	plain                      bool // the record is a document
}

var errDefaultSchema = errors.New("the connector wrote a document with the schema of change events, which drops its fields; " +
	"with publish.full.document.only, set output.schema.value, output.schema.infer.value or output.format.value=json")

// hints are what the headers of a record say.
type hints struct {
	lookup   string // the value of schemaformat.LookupHeader
	repaired bool   // it has bsondelta.RepairHeader
}

// readEvent splits a record. A plain document is a replace, and nil is a delete.
func readEvent(record []byte, h hints) (*event, error) {
	if record == nil {
		return &event{op: Delete}, nil
	}
	op := bsonjson.Field(record, "operationType")
	if op.Type == bsoncore.TypeNull && bsonjson.Field(record, "documentKey").Type == bsoncore.TypeNull {
		return nil, errDefaultSchema
	}
	if !isEvent(record, op) {
		return &event{op: Replace, after: record, plain: true}, nil
	}
	e := &event{op: Op(bsonjson.Text(op)), repaired: h.repaired}
	for name, v := range bsonjson.Elements(record) {
		if err := e.set(name, v); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	if e.op == "" && e.after == nil {
		return nil, errors.New("the event has no operationType; keep that field in the connector's pipeline and schema")
	}
	if e.op = cmp.Or(e.op, Replace); e.op == Update && e.after == nil {
		e.lookupFailed = bsondelta.LookupFailed(h.lookup, bsonjson.Field(record, "fullDocument").Type, bsonjson.Field(record, "documentKey").Type)
	}
	return e, nil
}

func (e *event) set(name []byte, v bsoncore.Value) (err error) {
	switch string(name) {
	case "ns":
		var ns []byte
		ns, err = asDocument(v)
		e.database, e.collection = string(bsonjson.Text(bsonjson.Field(ns, "db"))), string(bsonjson.Text(bsonjson.Field(ns, "coll")))
	case "wallTime":
		if v.Type != bsoncore.TypeNull {
			e.time = v
		}
	case "clusterTime": // has only seconds
		if e.time.Type == 0 {
			e.time = v
		}
	case "documentKey":
		e.key, err = asDocument(v)
	case "fullDocumentBeforeChange":
		e.before, err = asDocument(v)
	case "fullDocument":
		e.after, err = asDocument(v)
	case "updateDescription":
		e.update, err = asDocument(v)
	}
	return err
}

// isEvent tells a change event from a plain document, which may have a field operationType of its own. A pipeline cannot change
// the _id of an event, but a schema can leave it out.
func isEvent(record []byte, op bsoncore.Value) bool {
	has := func(name string) bool { return bsonjson.Field(record, name).Type != 0 }
	if id := bsonjson.Field(record, "_id"); id.Type != 0 {
		return isResumeToken(id)
	}
	return has("fullDocument") || op.Type == bsoncore.TypeString && (has("ns") || has("documentKey"))
}

// isResumeToken reports whether id is the _id of an event, either from the change stream or from the initial copy.
func isResumeToken(id bsoncore.Value) bool {
	if text := bsonjson.Text(id); id.Type != bsoncore.TypeEmbeddedDocument && (len(text) == 0 || text[0] != '{') {
		return false
	}
	token, _ := asDocument(id) // any other string is the id of a document
	return bsonjson.Field(token, "_data").Type != 0 || bsonjson.Field(token, "copyingData").Type != 0
}

// asDocument returns a part of an event, or nil if it is missing. In a schema, the part may be a string that holds JSON.
func asDocument(v bsoncore.Value) ([]byte, error) {
	switch v.Type {
	case 0, bsoncore.TypeNull:
		return nil, nil
	case bsoncore.TypeEmbeddedDocument:
		return v.Data, nil
	case bsoncore.TypeString:
		return bsonjson.Parse(nil, bsonjson.Text(v))
	default:
		return nil, fmt.Errorf("%v is not a document", v.Type)
	}
}
