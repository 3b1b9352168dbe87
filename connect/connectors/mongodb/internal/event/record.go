// Package event turns MongoDB's change events into the records that MongoDB's own connector makes of them.
package event

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsondelta"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Builder makes the records of one task.
type Builder struct {
	// OmitShardKey reduces a record's key to the _id. The events of a sharded collection also have the shard key, which a snapshot
	// does not know and an update may change. The records of one document would then be in several partitions, and out of order.
	OmitShardKey bool
	// LooksUp says that the stream has the option updateLookup.
	LooksUp bool

	topics                                *topicNames
	key, value                            encoder
	documentOnly, tombstones, documentKey bool
	keyFromEvent                          bool
	writesJSON                            bool // values are JSON that is meant to be read back with all types
	json                                  bsonjson.Format
	text, bytes                           *plugin.Schema
	keySchema                             *plugin.Schema
	valueSchema                           *plugin.Schema // nil unless all values have it
	scratch, keyScratch, arena            []byte
	records                               []plugin.Record // allocated together
}

// encoder converts a document to a key or a value, which does not refer to the document.
type encoder func(document []byte) (plugin.Value, error)

// NewBuilder returns the builder of a configuration.
func NewBuilder(c plugin.Config) (b *Builder, err error) {
	b = &Builder{
		documentOnly: c.Flag(FullDocumentOnlyKey), documentKey: c.Flag("change.stream.document.key.as.key"),
		keyFromEvent: c.String("output.format.key") == "schema",
		text:         &plugin.Schema{Kind: plugin.String}, bytes: &plugin.Schema{Kind: plugin.Bytes},
	}
	b.tombstones = b.documentOnly && c.Flag(FullDocumentOnlyKey+".tombstone.on.delete")
	switch strings.TrimPrefix(c.String("output.json.formatter"), formatters) {
	case "ExtendedJson":
		b.json = bsonjson.Canonical
	case "SimplifiedJson":
		b.json = bsonjson.Simplified
	}
	b.writesJSON = c.String("output.format.value") == "json" && b.json != bsonjson.Simplified
	if b.topics, err = newTopicNames(c); err != nil {
		return nil, fmt.Errorf("topic.namespace.map: %w", err)
	}
	if b.keySchema = b.text; c.String("output.format.key") == "bson" {
		b.keySchema = b.bytes
	}
	if b.key, err = b.newEncoder(c, "key", defaultKeySchema); err != nil {
		return nil, err
	}
	b.value, err = b.newEncoder(c, "value", defaultValueSchema)
	return b, err
}

func (b *Builder) newEncoder(c plugin.Config, part, defaultSchema string) (encoder, error) {
	switch format := c.String("output.format." + part); {
	case format == "bson":
		return func(document []byte) (plugin.Value, error) {
			return plugin.Value{Schema: b.bytes, Data: b.keep(document)}, nil
		}, nil
	case format != "schema":
		return func(document []byte) (plugin.Value, error) {
			b.scratch = b.json.AppendDocument(b.scratch[:0], document)
			return plugin.Value{Schema: b.text, Data: b.keepText(b.scratch)}, nil
		}, nil
	case part == "value" && c.Flag("output.schema.infer.value"):
		var schemas inference
		return func(document []byte) (plugin.Value, error) { return b.toStruct(schemas.of(document), document) }, nil
	}
	schema, err := b.parseSchema(cmp.Or(c.String("output.schema."+part), defaultSchema))
	if err != nil {
		return nil, fmt.Errorf("output.schema.%s: %w", part, err)
	}
	if part == "value" {
		b.valueSchema = schema
	} else {
		b.keySchema = schema
	}
	return func(document []byte) (plugin.Value, error) { return b.toStruct(schema, document) }, nil
}

// keep returns a copy of data. Small copies share an allocation.
func (b *Builder) keep(data []byte) []byte {
	const arenaSize = 64 << 10
	if len(data) > arenaSize/8 {
		return bytes.Clone(data)
	}
	if b.arena == nil || len(b.arena)+len(data) > cap(b.arena) {
		b.arena = make([]byte, 0, arenaSize)
	}
	start := len(b.arena)
	b.arena = append(b.arena, data...)
	return b.arena[start:len(b.arena):len(b.arena)]
}

func (b *Builder) keepText(text []byte) string {
	kept := b.keep(text)
	return unsafe.String(unsafe.SliceData(kept), len(kept)) //nolint:gosec // nothing else refers to these bytes
}

var errNoNamespace = errors.New("the event has no ns.db, from which its topic is named; let the pipeline keep the field ns")

// parts are the fields of an event that choose its topic, key, value and headers.
type parts struct{ id, operation, namespace, key, document bsoncore.Value }

func partsOf(event []byte) (p parts) {
	for name, v := range bsonjson.Elements(event) {
		switch string(name) {
		case "_id":
			p.id = v
		case "operationType":
			p.operation = v
		case "ns":
			p.namespace = v
		case "documentKey":
			p.key = v
		case "fullDocument":
			p.document = v
		}
	}
	return p
}

// Record returns the record of an event, or nil if the configuration sends none for it.
func (b *Builder) Record(event []byte) *plugin.Record {
	p, value := partsOf(event), event
	if b.documentOnly {
		if value = documentOf(p.document); value == nil && (!b.tombstones || p.document.Type != 0) {
			return nil
		}
	}
	if len(b.records) == 0 {
		b.records = make([]plugin.Record, 64)
	}
	r, key := &b.records[0], b.keyDocument(event, p)
	b.records = b.records[1:]
	r.Topic, r.Partition = b.topics.of(documentOf(p.namespace)), plugin.AnyPartition
	if r.Key, r.Failed = b.key(key); r.Failed == nil && value != nil {
		r.Value, r.Failed = b.value(value)
	}
	if !b.documentOnly && documentOf(p.document) == nil && string(bsonjson.Text(p.operation)) == "update" {
		r.Headers = b.lookupHeader(p)
	}
	if r.Topic == "" {
		r.Failed = errNoNamespace
	} else if r.Failed != nil && documentOf(p.key) != nil {
		r.Failed = fmt.Errorf("%w (document %.200s)", r.Failed, bsonjson.Legacy.AppendDocument(nil, p.key.Data))
	}
	if r.Failed != nil { // the dead letter gets what the record was made of, with all types
		r.Key = plugin.Value{Schema: b.text, Data: string(bsonjson.Legacy.AppendDocument(nil, key))}
		r.Value = plugin.Value{Schema: b.text, Data: string(bsonjson.Legacy.AppendDocument(nil, value))}
	}
	return r
}

// Loss describes a value of an event that a reader of its record would get changed, or returns "".
func (b *Builder) Loss(event []byte) string {
	if !b.writesJSON {
		return ""
	}
	if b.documentOnly {
		event = documentOf(bsonjson.Field(event, "fullDocument"))
	}
	return bsonjson.Loss(event, b.scratch)
}

// lookupHeader returns the header that an update without a document needs if its value would mislead a reader, and otherwise nil.
func (b *Builder) lookupHeader(p parts) []plugin.Header {
	failed, document, key := b.LooksUp && p.document.Type == bsoncore.TypeNull, p.document.Type, p.key.Type
	if s := b.valueSchema; s != nil {
		if s.Index("fullDocument") < 0 {
			return nil
		}
		document = bsoncore.TypeNull
		if i := s.Index("documentKey"); i >= 0 && s.Fields[i].Schema.Kind == plugin.String {
			key = bsoncore.TypeString
		}
	}
	if failed == bsondelta.LookupFailed("", document, key) {
		return nil
	}
	var value any = bsondelta.NoLookup
	if failed {
		value = bsondelta.FailedLookup
	}
	return []plugin.Header{{Name: schemaformat.LookupHeader, Value: plugin.Value{Schema: b.text, Data: value}}}
}

func (b *Builder) keyDocument(event []byte, p parts) []byte {
	id, key := p.id, documentOf(p.key)
	switch {
	case b.keyFromEvent:
		return event
	case b.documentKey && key != nil:
		if !b.OmitShardKey {
			return key
		}
		id = bsonjson.Field(key, "_id")
	}
	b.keyScratch = append(b.keyScratch[:0], 0, 0, 0, 0)
	if id.Type != 0 {
		b.keyScratch = bsoncore.AppendValueElement(b.keyScratch, "_id", id)
	}
	b.keyScratch = bsonjson.EndDocument(b.keyScratch, 0)
	return b.keyScratch
}

// documentOf returns a value's bytes if it is a document, and otherwise nil.
func documentOf(v bsoncore.Value) []byte {
	if v.Type != bsoncore.TypeEmbeddedDocument {
		return nil
	}
	return v.Data
}

// ParseSetting reads the JSON of a configuration value. Like MongoDB's connector, it takes a backslash literally if it would
// be an invalid escape, since users write regular expressions that way.
func ParseSetting(text string) (bsoncore.Value, error) {
	v, err := bsonjson.ParseValue([]byte(text))
	if err != nil {
		if literal, again := bsonjson.ParseValue([]byte(strings.ReplaceAll(text, `\`, `\\`))); again == nil {
			return literal, nil
		}
	}
	return v, err
}
