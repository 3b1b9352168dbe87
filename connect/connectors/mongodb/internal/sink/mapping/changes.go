package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// mapChangeStream maps an event of a MongoDB change stream.
func (m *Mapper) mapChangeStream(w *Write) error {
	operation := m.value.Get("operationType")
	if operation.Type != bsoncore.TypeString {
		return errors.New("the value has no operationType, so it is not a change event; remove " + handlerKey +
			", or publish.full.document.only in the source")
	}
	switch name := bsonjson.Text(operation.Value); string(name) {
	case "insert", "replace", "update", "delete":
		return m.mapDocumentChange(w, string(name))
	case "drop", "rename": // dropDatabase follows the drops of its collections
		if slices.ContainsFunc(m.record.Headers, func(h plugin.Header) bool { return h.Name == bsondelta.RepairHeader }) {
			break
		}
		w.Kind, w.Note = Drop, "keeps documents that the source has lost in a "+string(name)
		return nil
	}
	w.Kind = Skip
	return nil
}

func (m *Mapper) mapDocumentChange(w *Write, operation string) error {
	key, err := eventPart(m.value.Get("documentKey"))
	// The other fields of the key are those of the source's shard key, whose names are paths.
	if w.ID = key.Get(idName).Value; err != nil || w.ID.Type == 0 {
		return errors.New("the event has no documentKey with an _id")
	}
	if w.eventID = m.value.Get(idName).Value; operation == "delete" {
		w.Kind = Delete
		return nil
	}
	switch full, err := eventPart(m.value.Get("fullDocument")); {
	case err != nil:
		return fmt.Errorf("fullDocument: %w", err)
	case full.IsDocument() && (operation != "update" || !hasOtherID(full, w.ID)):
		// A pipeline may have removed the _id from the server's document, or have made one up with only the fields that it sets.
		if w.Document, w.Creates = full.Data, operation == "insert"; operation != "update" || !m.mayBePart(full) {
			return nil
		}
	case operation != "update" || !full.IsNull() && !full.IsDocument():
		return errors.New("the event has no document in fullDocument")
	default:
		w.LookupFailed = full.IsDocument() // it has found a successor
	}
	return m.mapDelta(w)
}

// Token returns the resume token of a change event, or "". Tokens have the order of their events. A snapshot has none.
func (w *Write) Token() string {
	id, err := bsondelta.Part(w.eventID)
	if err != nil || id.Type != bsoncore.TypeEmbeddedDocument {
		return ""
	}
	return string(bsonjson.Text(bsonjson.Field(id.Data, "_data")))
}

func (m *Mapper) mayBePart(full document.Value) bool {
	description := m.value.Get("updateDescription")
	return full.Get(idName).Type == 0 && !description.IsNull()
}

func (m *Mapper) mapDelta(w *Write) error {
	var lookup string
	for _, h := range m.record.Headers {
		if h.Name == schemaformat.LookupHeader {
			lookup, _ = h.Value.Data.(string)
		}
	}
	w.LookupFailed = w.LookupFailed || bsondelta.LookupFailed(lookup, m.value.Get("fullDocument").Type, m.value.Get("documentKey").Type)
	description, err := eventPart(m.value.Get("updateDescription"))
	switch {
	case err != nil:
	case description.IsDocument():
		w.Description = description.Data
		w.Delta, err = bsondelta.Parse(description.Data)
	case w.LookupFailed:
		w.Kind = Skip
		return nil
	default:
		err = errors.New("it is missing, and so is fullDocument")
	}
	if w.Kind = Patch; err != nil {
		return fmt.Errorf("updateDescription: %w", err)
	}
	return nil
}

// eventPart returns a part of a change event, also if it is JSON text.
func eventPart(v document.Value) (document.Value, error) {
	parsed, err := bsondelta.Part(v.Value)
	if err == nil && v.Type == bsoncore.TypeString && parsed.Type == bsoncore.TypeEmbeddedDocument {
		err = document.Validate(parsed.Data)
	}
	return document.Value{Value: parsed}, err
}

// hasOtherID reports whether updateLookup has found a successor of the document, whose _id only compares equal: "A" for "a", or 1.0 for 1.
func hasOtherID(full document.Value, id bsoncore.Value) bool {
	own := full.Get(idName)
	return own.Type != 0 && !own.Equal(id)
}

// isMetadata reports whether the record is one of Debezium's heartbeats, schema changes, transaction boundaries or messages.
func (m *Mapper) isMetadata() bool {
	if !m.rules.TakesRows() {
		return false
	}
	if op := m.value.Get("op"); op.Type != 0 {
		return string(bsonjson.Text(op.Value)) == "m"
	}
	return len(m.valueFields.List) == 0 || m.value.Get("ddl").Type != 0 || m.value.Get("data_collections").Type != 0 ||
		strings.HasPrefix(m.record.Topic, "__debezium-heartbeat")
}

// mapTombstone deletes a row once more, since compaction removes the event of the deletion. It skips a tombstone that does not
// tell the row or the collection.
func (m *Mapper) mapTombstone() (w Write, err error) {
	key, inValue := m.key(), func(f nameField) bool { return !f.inKey }
	if !m.rules.TakesRows() || key.Type == 0 || key.IsDocument() && len(key.Open().List) == 0 || slices.ContainsFunc(m.rules.fields, inValue) {
		return Write{Kind: Skip}, nil
	}
	w = Write{Kind: Delete, Rules: m.rules, ID: m.store(key)}
	w.Namespace, err = m.namespace()
	return w, err
}

// mapRow maps one of Debezium's change events. The _id is the key, and the other columns are the fields.
func (m *Mapper) mapRow(w *Write) (err error) {
	op := string(bsonjson.Text(m.value.Get("op").Value))
	switch op {
	case "t":
		if m.record.Origin.Replay {
			return errors.New("a truncation cannot be replayed, since it would delete later rows")
		}
		w.Kind = Truncate
		return nil
	case "d":
		w.Kind = Delete
	case "c", "r", "u":
	default:
		return fmt.Errorf("the value has op=%.20q, so it is not a change event; remove %s, or the transform that unwraps the events", op, handlerKey)
	}
	key := m.key()
	switch {
	case m.keyErr != nil:
		return m.keyErr
	case key.Type != 0 && (!key.IsDocument() || len(key.Open().List) > 0):
		w.ID = m.store(key)
	case op == "c" || op == "r":
		w.ID = m.objectID().Value
	default:
		if w.Filter, err = m.rowFilter(); err != nil {
			return err
		}
	}
	if w.Table = m.table(); w.Kind == Delete {
		return nil
	}
	return m.setRow(w, key)
}

// rowFilter finds the document of a row without a key by its old values.
func (m *Mapper) rowFilter() ([]byte, error) {
	before := m.value.Get("before")
	if !before.IsDocument() {
		return nil, errors.New("the event has neither a key nor the old row; give the table a primary key, or REPLICA IDENTITY FULL")
	}
	return m.filter(before, false)
}

func (m *Mapper) setRow(w *Write, key document.Value) error {
	row := m.value.Get("after")
	if !row.IsDocument() {
		return errors.New("the event has no row in its field after")
	}
	row.OpenIn(&m.valueFields) // the envelope is no longer needed
	fields := row.Open()
	m.markUnchanged(fields)
	m.setExact(fields)
	fields.Filter(func(f *document.Field) bool { return key.Get(string(f.Name)).Type == 0 })
	if fields.Index(idName) >= 0 {
		return errors.New("the row has a column _id that is not in its key; exclude it in the source")
	}
	if w.ID.Type != 0 {
		fields.List = slices.Insert(fields.List, 0, document.Field{Name: m.idName, Value: document.Value{Value: w.ID}})
	}
	if m.rules.values.Rounded {
		w.Note = RoundsTimes
	}
	return m.setDocument(w, row)
}
