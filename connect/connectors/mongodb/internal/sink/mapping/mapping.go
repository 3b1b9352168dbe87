// Package mapping turns records into writes, with the configuration of MongoDB's sink connector. It does no I/O, and a record gives
// the same write whenever it is read.
package mapping

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

const idName = "_id"

// Kind is the effect of a write.
type Kind int8

// The kinds of writes. Replace, Update and Complete insert a missing document.
const (
	Replace  Kind = iota
	Insert        // fails if the _id exists
	Update        // sets the top-level fields of Document
	Delete        // deletes one document
	Complete      // replaces, but keeps the stored values of the unchanged fields
	Patch         // applies Delta. A Document replaces that if it proves to be the whole one.
	Truncate      // deletes all documents
	Skip          // changes nothing
	Drop          // changes nothing, but the source has dropped or renamed the collection
)

// Write is the effect of one record.
type Write struct {
	Kind        Kind
	Namespace   Namespace
	Rules       *Rules
	ID          bsoncore.Value // the zero value if Filter selects the document
	Filter      []byte
	Document    []byte
	OnInsert    []byte // the fields that an Update sets only in a new document; may be nil
	Delta       bsondelta.Delta
	Description []byte // the updateDescription of Delta
	eventID     bsoncore.Value
	// LookupFailed marks a Patch whose document updateLookup did not find. The stored one may be newer, and a delete follows.
	LookupFailed bool
	Creates      bool   // it is the event of an insert
	Table        *Table // nil unless it is a row with a schema
	Note         string // why the collection may differ from its source; the same for all records with that cause
}

// Mapper maps the records of one task. It is not safe for concurrent use.
type Mapper struct {
	// Default applies to the topics that are not in Overrides.
	Default   *Rules
	Overrides map[string]*Rules

	connector         string
	reserved, checked Namespace
	hashed            plugin.Origin
	hash              []byte
	idName            []byte
	tables            map[tableKey]*Table
	buffer            []byte // has the bytes of the writes; it only grows until Reset, so slices of it stay valid

	// The current record.
	record                 *plugin.Record
	rules                  *Rules
	parsedKey, value       document.Value
	keyErr                 error
	missingName            string // a field that names the namespace, and that other records of the document may have
	keyFields, valueFields document.Fields
}

// New returns the mapper of a connector. No record is written to reserved. An error in the configuration is a [KeyError].
func New(connector string, c plugin.Config, reserved Namespace) (*Mapper, error) {
	values := c.All()
	overrides, err := splitOverrides(values)
	if err != nil {
		return nil, err
	}
	m := &Mapper{connector: connector, reserved: reserved, Overrides: map[string]*Rules{}, idName: []byte(idName)}
	m.checked, m.tables = Namespace{"any", "valid"}, map[tableKey]*Table{}
	if m.Default, err = newRules(values, nil); err != nil {
		return nil, err
	}
	for topic, own := range overrides {
		if m.Overrides[topic], err = newRules(values, own); err != nil {
			if failed, ok := errors.AsType[*KeyError](err); ok {
				failed.Key = overridePrefix + topic + "." + failed.Key
			}
			return nil, err
		}
	}
	return m, nil
}

// For returns the rules for a topic.
func (m *Mapper) For(topic string) *Rules {
	if r := m.Overrides[topic]; r != nil {
		return r
	}
	return m.Default
}

// Reset reuses the memory of all earlier writes.
func (m *Mapper) Reset() { m.buffer = m.buffer[:0] }

// Map returns the write for a record. Any error is the record's.
func (m *Mapper) Map(r *plugin.Record) (w Write, err error) {
	m.record, m.rules, m.parsedKey, m.value, m.keyErr = r, m.For(r.Topic), document.Value{}, document.Value{}, nil
	w.Rules = m.rules
	if r.Value.IsNull() && m.rules.handler != "" {
		return m.mapTombstone()
	}
	if err := m.parseValue(); err != nil {
		return w, fmt.Errorf("value: %w", err)
	}
	if m.isMetadata() {
		return Write{Kind: Skip}, nil
	}
	if w.Namespace, err = m.namespace(); err != nil {
		return w, err
	}
	switch m.rules.handler {
	case "":
		err = m.mapDocument(&w)
	case changeStreamHandler:
		err = m.mapChangeStream(&w)
	default:
		err = m.mapRow(&w)
	}
	if err == nil {
		err = m.checkTarget(&w)
	}
	return w, err
}

// checkTarget returns an error if a write may not find its document.
func (m *Mapper) checkTarget(w *Write) error {
	switch {
	case w.ID.Type == bsoncore.TypeUndefined || document.IsUnchanged(w.ID):
		return errors.New("the _id is undefined, or the placeholder for an unchanged value")
	case m.missingName != "" && (w.Kind == Delete || w.Kind == Truncate || w.Kind == Patch):
		return fmt.Errorf("the record deletes or updates, but has no string at %s to tell in which collection; "+
			"name the collection by a field of the key, or by the topic", m.missingName)
	}
	return nil
}

func (m *Mapper) parseValue() (err error) {
	if m.record.Value.IsNull() {
		return nil
	}
	e, from := &m.rules.values, len(m.buffer)
	if e.Omit, e.Rounded = "", false; e.RowDepth == 2 && !m.record.Key.IsNull() && m.rules.fields == nil {
		e.Omit = "before" // an old value that does not fit must not fail the update that corrects it
	}
	if m.buffer, err = e.Append(m.buffer, m.record.Value); err != nil {
		return err
	}
	m.value = document.Of(m.buffer[from:])
	if m.value.OpenIn(&m.valueFields); e.RowDepth == 1 {
		m.markUnchanged(&m.valueFields)
		m.setExact(&m.valueFields)
	}
	return nil
}

// markUnchanged finds the placeholders in a row that came as JSON text. The encoder finds those in structs and maps.
func (m *Mapper) markUnchanged(row *document.Fields) {
	if _, isText := m.record.Value.Data.(string); !isText {
		return
	}
	for i := range row.List {
		if f := &row.List[i]; f.Type == bsoncore.TypeString && m.rules.values.Placeholder.MatchesRaw(bsonjson.Text(f.Value.Value)) {
			f.Value = document.Unchanged()
		}
	}
}

// setExact stores intervals and zero dates as their text, since BSON has no type for them, and their fields have other values. The other
// exact values only refine a form that the source's user has chosen.
func (m *Mapper) setExact(row *document.Fields) {
	exact, _ := m.record.Exact()
	for name, text := range exact {
		if i := row.Index(name); i >= 0 && (strings.HasPrefix(text, "P") || strings.Contains(text[:min(len(text), len(time.DateOnly))], "-00")) {
			row.List[i].Value = document.String(text)
		}
	}
}

// key converts the key on first use, since most configurations do not need it to be valid. After an error, which is in m.keyErr,
// and for a null key, it returns the zero Value.
func (m *Mapper) key() document.Value {
	key := m.record.Key
	if m.parsedKey.Type != 0 || m.keyErr != nil || key.IsNull() {
		return m.parsedKey
	}
	from, t, err := len(m.buffer), bsoncore.TypeEmbeddedDocument, error(nil)
	if isDocument(key) {
		m.buffer, err = m.rules.keys.Append(m.buffer, key)
	} else {
		m.buffer, t, err = m.rules.keys.Scalar(m.buffer, key)
	}
	if err != nil {
		m.keyErr = fmt.Errorf("key: %w", err)
	} else if m.parsedKey = document.New(t, m.buffer[from:]); m.parsedKey.IsDocument() {
		m.parsedKey.OpenIn(&m.keyFields)
	}
	return m.parsedKey
}

func isDocument(key plugin.Value) bool {
	switch x := key.Data.(type) {
	case string:
		return strings.HasPrefix(strings.TrimSpace(x), "{") && !document.IsBinary(x)
	case []byte:
		return document.Validate(x) == nil
	case plugin.Struct, map[string]any, []plugin.Entry:
		return true
	}
	return false
}

// store returns the bytes of a value with its edits.
func (m *Mapper) store(v document.Value) bsoncore.Value {
	from := len(m.buffer)
	m.buffer = v.Append(m.buffer)
	return bsoncore.Value{Type: v.Type, Data: m.buffer[from:]}
}

func (m *Mapper) mapDocument(w *Write) error {
	model, isTombstone := m.rules.model, m.value.Type == 0
	if isTombstone {
		if m.rules.tombstones == nil {
			return errors.New("the record is a tombstone; set " + deleteKey + "=true with an " + idKey + " that uses the key, or filter such records out")
		}
		// The processors may edit the _id, so they run on an empty value to give that of the document.
		model, m.value = *m.rules.tombstones, document.Of([]byte{5, 0, 0, 0, 0})
	}
	for _, process := range m.rules.chain {
		if err := process(m); err != nil {
			return err
		}
	}
	id, err := m.chooseID(model, isTombstone)
	if err != nil {
		return err
	}
	if w.Kind = model.kind; model.byFields {
		w.Filter, err = m.filter(id, m.rules.id.project != nil)
	} else {
		w.ID = m.store(id)
	}
	if err != nil || w.Kind == Delete {
		return err
	}
	fields := m.value.Open()
	if fields.Set(m.idName, id); model.byFields || w.Kind == Update {
		fields.Remove(idName)
	}
	if model.timestamps { // the record's time, since the clock would give a repeated record another document
		at := m.record.Time.UnixMilli()
		fields.Set([]byte("_modifiedTS"), document.Date(at))
		w.OnInsert = bsoncore.BuildDocument(nil, bsoncore.AppendDateTimeElement(nil, "_insertedTS", at))
		fields.Remove("_insertedTS")
	}
	return m.setDocument(w, m.value)
}

func (m *Mapper) chooseID(model model, isTombstone bool) (document.Value, error) {
	switch id := m.value.Get(idName); {
	case isTombstone && id.Type == 0:
		return m.newID()
	case model.fromKey && !isTombstone:
		key := m.key()
		if inKey := key.Get(idName); inKey.Type != 0 {
			return inKey, nil
		} else if key.Type == 0 {
			return key, errors.Join(errors.New(deleteByKey+" needs a key"), m.keyErr)
		}
		return key, nil
	case id.Type != 0:
		return id, nil
	case model.kind == Insert || m.rules.id.class == objectID:
		return m.objectID(), nil
	}
	return document.Value{}, errors.New("a post processor has removed the _id; keep it, or put " + idAdder + " last in " + chainKey)
}

// setDocument gives a write its document, and decides how to keep the fields that the source has left out.
func (m *Mapper) setDocument(w *Write, v document.Value) error {
	fields, unchanged := v.Open(), ""
	fields.MoveFirst(idName) // as the server stores it
	fields.Filter(func(f *document.Field) bool {
		if !document.IsUnchanged(f.Value.Value) {
			return true
		}
		unchanged = string(f.Name)
		return w.Kind == Replace
	})
	switch {
	case unchanged == "" || w.Kind == Update:
	case w.Kind == Insert:
		w.Note = LacksValue
	case w.Filter != nil:
		return fmt.Errorf("field %s has the placeholder for an unchanged long value, and would overwrite that value; set "+
			"%s=UpdateOneBusinessKeyTimestampStrategy to keep it. REPLICA IDENTITY FULL on the source table prevents this", unchanged, modelKey)
	default:
		w.Kind = Complete
	}
	w.Document = m.store(v).Data
	return nil
}

// The notes of writes.
const (
	LacksValue  = "may lack long values: a record omits one that did not change, and a new document, also one whose key changed, does not get it"
	RoundsTimes = "has times that were cut to milliseconds"
)

// filter returns the query for the documents that have the fields of key. With nested, inner documents may have further fields.
func (m *Mapper) filter(key document.Value, nested bool) ([]byte, error) {
	if !key.IsDocument() {
		return nil, errors.New("the _id is not a document with the business key; use " + partialValue + " or " + partialKey +
			", and if the value has an _id, set " + idKey + ".overwrite.existing=true")
	}
	raw := m.store(key).Data
	start, dst := bsoncore.ReserveLength(m.buffer)
	dst, err := appendConditions(dst, "", raw, nested)
	if err == nil && len(dst) == int(start)+4 {
		err = errors.New("the key has no fields, and would match any document")
	}
	m.buffer = bsonjson.EndDocument(dst, start)
	return m.buffer[start:], err
}

func appendConditions(dst []byte, parent string, key []byte, nested bool) (_ []byte, err error) {
	for name, v := range bsonjson.Elements(key) {
		switch {
		case document.IsSpecial(name):
			return dst, fmt.Errorf("the key's field %.60q would be a path or an operator in a query; rename it", name)
		case document.IsUnchanged(v):
			return dst, fmt.Errorf("the key's field %.60q has the placeholder for an unchanged value; set REPLICA IDENTITY FULL on the source table", name)
		case nested && v.Type == bsoncore.TypeEmbeddedDocument && len(v.Data) > 5:
			if dst, err = appendConditions(dst, parent+string(name)+".", v.Data, nested); err != nil {
				return dst, err
			}
		default:
			dst = document.AppendEquals(dst, parent+string(name), v)
		}
	}
	return dst, nil
}
