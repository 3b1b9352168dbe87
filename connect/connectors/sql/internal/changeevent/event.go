// Package changeevent reads Debezium's records for the JDBC sink: the envelope of a change, the logical types of its
// fields, and the placeholder that stands for an unchanged value. It does no I/O.
package changeevent

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// SinkClass is the connector class that reads change events.
const SinkClass = "io.debezium.connector.jdbc.JdbcSinkConnector"

// Op is the operation that a record applies to a table.
type Op int8

// The operations.
const (
	Write     Op = iota // Row is inserted or updated
	Delete              // Row is the old row, as far as the source knows it
	Tombstone           // the record has no value
	Truncate
	Metadata // a heartbeat, schema change, transaction boundary or message: it changes no table
)

// Event is a parsed change record.
type Event struct {
	Op       Op
	Row      plugin.Value
	Source   plugin.Value // the envelope's source field
	Envelope bool         // false for a record that is the row itself
	IsRead   bool         // the row is from a snapshot

	value plugin.Value // the envelope
}

// Reader reads records. It is not safe for concurrent use.
type Reader struct {
	// CloudEvents matches the schema names of values that have the change in their field "data". It may be nil.
	CloudEvents *regexp.Regexp

	last    *plugin.Schema // consecutive records usually share a schema, so the match is cached
	wrapped bool
}

// Read parses a record. Any error is a record error.
func (x *Reader) Read(r *plugin.Record) (Event, error) {
	v := x.unwrap(r.Value)
	switch {
	case v.IsNull():
		return Event{Op: Tombstone}, nil
	case isMetadata(r.Topic, v):
		return Event{Op: Metadata}, nil
	case !isEnvelope(v):
		return Event{Row: v}, nil
	}
	e := Event{Source: field(v, "source"), Envelope: true, value: v}
	switch op := field(v, "op").Data; op {
	case "c", "r", "u":
		e.IsRead = op == "r"
		if e.Row = field(v, "after"); !HasFields(e.Row) {
			return e, fmt.Errorf("the change event has op=%v, but no row in its field after", op)
		}
	case "d":
		e.Op, e.Row = Delete, field(v, "before")
	case "t":
		e.Op = Truncate
	case "m":
		e.Op = Metadata
	default:
		return e, fmt.Errorf("the change event has the unknown op %.20v", op)
	}
	return e, nil
}

func (x *Reader) unwrap(v plugin.Value) plugin.Value {
	if v.Schema == nil || x.CloudEvents == nil {
		return v
	}
	if v.Schema != x.last {
		x.last, x.wrapped = v.Schema, x.CloudEvents.MatchString(v.Schema.Name)
	}
	if data := field(v, "data"); x.wrapped && HasFields(data) {
		return data
	}
	return v
}

// isEnvelope reports whether a value is a change event. Without a schema name the shape decides, and it has to be
// unmistakable, because a table may have columns named op, source or after.
func isEnvelope(v plugin.Value) bool {
	op, ok := field(v, "op").Data.(string)
	if !ok {
		return false
	}
	if v.Schema != nil && v.Schema.Name != "" {
		return strings.HasSuffix(v.Schema.Name, ".Envelope")
	}
	return len(op) == 1 && (HasFields(field(v, "after")) || HasFields(field(v, "before")) || isSource(field(v, "source")))
}

func isSource(v plugin.Value) bool { return has(v, "connector") || has(v, "table") }

func isMetadata(topic string, v plugin.Value) bool {
	if v.Schema == nil || v.Schema.Name == "" {
		return strings.HasPrefix(topic, "__debezium-heartbeat") ||
			(has(v, "ddl") || has(v, "tableChanges")) && isSource(field(v, "source")) ||
			has(v, "data_collections") && has(v, "event_count") && has(v, "status")
	}
	if !strings.HasPrefix(v.Schema.Name, "io.debezium.") {
		return false
	}
	switch v.Schema.Name[strings.LastIndexByte(v.Schema.Name, '.')+1:] {
	case "Heartbeat", "SchemaChangeValue", "TransactionMetadataValue", "MessageValue":
		return true
	}
	return false
}

// field returns a field of a value, or null.
func field(v plugin.Value, name string) plugin.Value {
	f, _ := v.Field(name)
	return f
}

func has(v plugin.Value, name string) bool {
	_, ok := v.Field(name)
	return ok
}

// HasFields reports whether a value is a struct or a JSON object.
func HasFields(v plugin.Value) bool {
	switch v.Data.(type) {
	case plugin.Struct, map[string]any:
		return true
	}
	return false
}

// IsCaptured reports whether the event comes from change capture. Its row keeps the name of its schema when it is flattened.
func (e *Event) IsCaptured() bool {
	return e.Envelope || e.Row.Schema != nil && strings.HasSuffix(e.Row.Schema.Name, ".Value")
}

// AppendTable appends the full name of the source's table: the connector's topic prefix, the database, the schema and the table.
func (e *Event) AppendTable(out []byte) []byte {
	start := len(out)
	for _, name := range [...]string{"name", "db", "schema", "table"} {
		if part, _ := field(e.Source, name).Data.(string); part != "" {
			if len(out) > start {
				out = append(out, '/')
			}
			out = append(out, part...)
		}
	}
	return out
}

// AppendSource appends what tells the source table of a captured row from others, or nothing for a tombstone. A flattened row has
// the name of its schema, and a field in its key if ByLogicalTableRouter has merged the tables.
func (e *Event) AppendSource(out []byte, from *plugin.Record) []byte {
	if e.Envelope {
		return e.AppendTable(append(out, '/'))
	}
	if e.Row.Schema == nil {
		return out
	}
	shard, _ := field(from.Key, "__dbz__physicalTableIdentifier").Data.(string)
	return append(append(out, e.Row.Schema.Name...), shard...)
}

// Created returns when the source connector created the event, in nanoseconds since 1970, or 0 if that is not known. Older versions of
// Debezium have only milliseconds; their events also get their position in the database's log.
func (e *Event) Created() (nanos, log int64) {
	if nanos, ok := Integer(field(e.value, "ts_ns").Data); ok {
		return nanos, 0
	}
	millis, _ := Integer(field(e.value, "ts_ms").Data)
	log, ok := Integer(field(e.Source, "lsn").Data)
	if !ok {
		log, _ = Integer(field(e.Source, "pos").Data)
	}
	return millis * 1e6, log
}

// IsFromBinlog reports whether the event comes from MySQL or MariaDB, whose log lacks the changes that foreign keys have caused.
func (e *Event) IsFromBinlog() bool { return has(e.Source, "server_id") }

// MovedKey returns the other key of a delete or create event that stands for an update of the key, or a null value.
func (e *Event) MovedKey(from *plugin.Record) plugin.Value {
	name := "__debezium.newkey"
	if e.Op == Write {
		name = "__debezium.oldkey"
	}
	for _, h := range from.Headers {
		if h.Name == name {
			return h.Value
		}
	}
	return plugin.Value{}
}

// UsualFor returns an event with the source that a topic such as prefix.schema.table is named after. For other names it has none.
func UsualFor(topic string) *Event {
	parts := strings.Split(topic, ".")
	if len(parts) < 3 {
		return &Event{}
	}
	return Of(parts[len(parts)-2], parts[len(parts)-1])
}

// Of returns an event that only names its source table. schema is the database in MySQL.
func Of(schema, table string) *Event {
	return &Event{Source: plugin.Value{Data: map[string]any{"db": schema, "schema": schema, "table": table}}}
}
