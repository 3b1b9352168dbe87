package debezium

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

// The operations.
const (
	Read     = 'r' // a row of a snapshot
	Create   = 'c'
	Update   = 'u'
	Delete   = 'd'
	Truncate = 't'
)

// contextHeaders is the number of headers that extended.headers.enabled adds.
const contextHeaders = 3

// Events holds the settings that all records of a connector share.
type Events struct {
	Server     string          // topic.prefix
	Delimiter  string          // topic.delimiter
	Escapes    bool            // see [Naming]
	Headers    []plugin.Header // added to every change event
	Tombstones bool            // emit a tombstone after each delete
	Skip       string          // the letters of the operations to skip
	NameMode   string          // schema.name.adjustment.mode: none, avro or avro_unicode
	FieldMode  string          // field.name.adjustment.mode
	Clock      *Clock          // of all tables
	Values     *slab.Values    // makes the values of envelopes; may be nil
}

// Clock gives events their times. Sinks order the events of different partitions by those, so each must be later than the last.
type Clock struct{ newest time.Time }

func (c *Clock) next(now time.Time) time.Time {
	if now = now.Round(0); now.After(c.newest) { // Round drops the monotonic reading
		c.newest = now
	} else {
		c.newest = c.newest.Add(time.Nanosecond)
	}
	return c.newest
}

// NewEvents reads the settings of a task. connector is Debezium's name for the database, such as "mysql".
func NewEvents(c plugin.Config, connector string, task int) *Events {
	e := &Events{
		Server: c.String("topic.prefix"), Delimiter: c.String("topic.delimiter"), Tombstones: c.Flag("tombstones.on.delete"),
		NameMode: c.String("schema.name.adjustment.mode"), FieldMode: c.String("field.name.adjustment.mode"), Clock: new(Clock),
	}
	if skipped := c.List("skipped.operations"); !slices.Contains(skipped, "none") {
		e.Skip = strings.Join(skipped, "")
	}
	if c.Flag("extended.headers.enabled") {
		header := func(name, value string) plugin.Header {
			return plugin.Header{Name: "__debezium.context." + name, Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: value}}
		}
		e.Headers = []plugin.Header{
			header("connectorLogicalName", e.Server), header("taskId", strconv.Itoa(task)), header("connectorName", connector),
		}
	}
	return e
}

// Skips reports whether skipped.operations has an operation.
func (e *Events) Skips(op byte) bool { return strings.IndexByte(e.Skip, op) >= 0 }

// Heartbeat returns a heartbeat record.
func (e *Events) Heartbeat(topic string, now time.Time) *plugin.Record {
	key := Object("io.debezium.connector.common.ServerNameKey", Required("serverName", plugin.String))
	value := Object("io.debezium.connector.common.Heartbeat", Required("ts_ms", plugin.Int64))
	return &plugin.Record{
		Topic: topic,
		Key:   plugin.Value{Schema: key, Data: plugin.Struct{e.Server}},
		Value: plugin.Value{Schema: value, Data: plugin.Struct{now.UnixMilli()}},
	}
}

// Layout is the topic and the schemas of a table's records.
type Layout struct {
	Topic    string
	Key      *plugin.Schema // nil if the records have no key
	Envelope *plugin.Schema
	events   *Events
}

// Layout returns the layout for a table in a schema or database. The fields of key and row have their columns' names.
func (e *Events) Layout(namespace, table string, source *plugin.Schema, key, row []plugin.Field) *Layout {
	l := &Layout{Topic: e.TableTopic(namespace, table), events: e}
	object := func(suffix string, fields []plugin.Field) *plugin.Schema {
		s := &plugin.Schema{Kind: plugin.Object, Name: adjust(l.Topic+suffix, e.NameMode, true)}
		for _, f := range fields {
			s.Fields = append(s.Fields, plugin.Field{Name: adjust(f.Name, e.FieldMode, false), Schema: f.Schema})
		}
		return s
	}
	if len(key) > 0 {
		l.Key = object(".Key", key)
	}
	value := object(".Value", row).OrNull()
	l.Envelope = object(".Envelope", nil)
	l.Envelope.Version = 2
	l.Envelope.Fields = []plugin.Field{
		{Name: "before", Schema: value},
		{Name: "after", Schema: value},
		{Name: "source", Schema: source},
		{Name: "transaction", Schema: TransactionSchema()},
		Required("op", plugin.String),
		Optional("ts_ms", plugin.Int64),
		Optional("ts_us", plugin.Int64),
		Optional("ts_ns", plugin.Int64),
	}
	return l
}

// Image is a converted row with its key. Each is a plugin.Struct, or nil if there is none.
type Image struct{ Key, Row any }

// Change is one change of a table.
type Change struct {
	Op            byte
	Before, After Image
	KeyChanged    bool      // an update that becomes a delete and a create
	Now           time.Time // when the record is created
}

// Metadata returns the source and transaction fields of an event. It is called once for each event that is not skipped.
type Metadata func() (source plugin.Struct, transaction any)

// Append appends the records for a change to out.
func (l *Layout) Append(out []*plugin.Record, c *Change, metadata Metadata) []*plugin.Record {
	now := l.events.Clock.next(c.Now)
	if !c.KeyChanged {
		return l.appendEvent(out, c, now, metadata)
	}
	header := func(name string, key any) plugin.Header {
		return plugin.Header{Name: name, Value: plugin.Value{Schema: l.Key, Data: key}}
	}
	out = l.appendEvent(out, &Change{Op: Delete, Before: c.Before}, now, metadata, header("__debezium.newkey", c.After.Key))
	return l.appendEvent(out, &Change{Op: Create, After: c.After}, now, metadata, header("__debezium.oldkey", c.Before.Key))
}

func (l *Layout) appendEvent(out []*plugin.Record, c *Change, now time.Time, metadata Metadata, headers ...plugin.Header) []*plugin.Record {
	if l.events.Skips(c.Op) {
		return out
	}
	r := l.newRecord(headers)
	key := c.After.Key
	if c.Op == Delete {
		key = c.Before.Key
	}
	if key != nil {
		r.Key = plugin.Value{Schema: l.Key, Data: key}
	}
	source, transaction := metadata()
	v := l.events.Values
	e := v.Fields(8)
	e[0], e[1], e[2], e[3], e[4] = c.Before.Row, c.After.Row, v.Struct(source), transaction, opName(c.Op)
	e[5], e[6], e[7] = v.Int64(now.UnixMilli()), v.Int64(now.UnixMicro()), v.Int64(now.UnixNano())
	r.Value = plugin.Value{Schema: l.Envelope, Data: v.Struct(e)}
	out = append(out, r)
	if c.Op == Delete && l.events.Tombstones {
		out = append(out, &plugin.Record{Topic: l.Topic, Partition: plugin.AnyPartition, Key: r.Key, Headers: r.Headers})
	}
	return out
}

// newRecord returns a record with the given headers, followed by those that all records have.
func (l *Layout) newRecord(headers []plugin.Header) *plugin.Record {
	if len(headers) > 0 || len(l.events.Headers) != contextHeaders {
		return &plugin.Record{Topic: l.Topic, Partition: plugin.AnyPartition, Headers: append(headers, l.events.Headers...)}
	}
	r := &struct { // one allocation
		plugin.Record
		headers [contextHeaders]plugin.Header
	}{}
	r.Topic, r.Partition, r.Headers = l.Topic, plugin.AnyPartition, append(r.headers[:0], l.events.Headers...)
	return &r.Record
}

// Failed returns the record for a row that cannot be converted. The caller has applied filters and masks to shown.
func (l *Layout) Failed(table string, shown map[string]any, err error) *plugin.Record {
	return &plugin.Record{
		Topic: l.Topic, Partition: plugin.AnyPartition, Value: plugin.Value{Data: shown},
		Failed: &plugin.TaskError{Table: table, Cause: fmt.Errorf("%s: %w", table, err)},
	}
}

// HasNewRow reports whether the records for a change include its new row, possibly as a failed record.
func HasNewRow(records []*plugin.Record) bool {
	return slices.ContainsFunc(records, func(r *plugin.Record) bool {
		after, _ := r.Value.Field("after")
		return r.Failed != nil || !after.IsNull()
	})
}

// opName returns an operation as a value, without allocating for the frequent ones.
func opName(op byte) any {
	switch op {
	case Read:
		return string(Read)
	case Create:
		return string(Create)
	case Update:
		return string(Update)
	}
	return string(rune(op))
}
