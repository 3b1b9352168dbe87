package transform

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/schema/retype"
)

// eventRouter is Debezium's outbox EventRouter. It turns each row that is inserted into an outbox table into an
// event, and routes it to the topic that the row names.
func eventRouter() plugin.Transformation {
	const untraced = "the transform copies the span context to the headers, and creates no span"
	return plugin.Transformation{
		Class: debezium + "outbox.EventRouter",
		Keys: []plugin.Key{
			{
				Name: "table.field.event.id", Default: "id", Importance: plugin.Low,
				Doc: "Column with the event ID, which becomes the id header.",
			},
			{
				Name: "table.field.event.key", Default: "aggregateid", Importance: plugin.Low,
				Doc: "Column with the record key. Events with the same key keep their order.",
			},
			{
				Name: "table.field.event.type", Default: "type", Importance: plugin.Low,
				Doc: "Column with the event type. It is sent only if table.fields.additional.placement names it.",
			},
			{Name: "table.field.event.payload", Default: "payload", Importance: plugin.Low, Doc: "Column with the event payload."},
			{Name: "table.field.event.timestamp", Doc: "Column with the record timestamp. Defaults to the time of the change."},
			{
				Name: "table.fields.additional.placement", Type: plugin.Items, Importance: plugin.High,
				Doc:    "Additional columns to send, such as type:header, type:envelope:eventType or number:partition.",
				Refuse: func(v string) string { return errText(parsePlacements(config.SplitList(v))) },
			},
			{
				Name: "table.field.additional.missing", Default: "error", OneOf: []string{"error", "ignore"},
				Doc: "Whether a record fails when one of these columns is missing.",
			},
			{
				Name: "table.field.event.schema.version", Importance: plugin.Low,
				Doc: "Column with the schema version, for events with an envelope.",
			},
			{
				Name: "table.op.invalid.behavior", Default: "warn", OneOf: []string{"warn", "error", "fatal"},
				Doc: "How to handle an update to the outbox table: log a warning, log an error, or fail the record.",
			},
			{
				Name: "table.expand.json.payload", Type: plugin.Flag, Default: "false",
				Doc: "Whether to expand a JSON string payload into a struct with a schema.",
			},
			{
				Name: "table.json.payload.null.behavior", Default: "ignore", OneOf: []string{"ignore", "optional_bytes"},
				Doc: "Whether a null in that JSON is omitted or becomes an optional bytes field.",
			},
			{
				Name: "table.json.payload.empty.array.behavior", Default: "ignore", OneOf: []string{"ignore", "optional_string"},
				Doc: "Whether an empty array in that JSON is omitted or becomes an array of strings.",
			},
			{Name: "route.by.field", Default: "aggregatetype", Importance: plugin.High, Doc: "Column that determines the topic."},
			{
				Name: "route.topic.regex", Default: "(?<routedByValue>.*)", Importance: plugin.Low,
				Doc:    "Regular expression that must match that column's entire value.",
				Refuse: func(v string) string { return errText(compile(v)) },
			},
			{
				Name: "route.topic.replacement", Default: "outbox.event.${routedByValue}", Importance: plugin.High,
				Doc: "Topic name; $1 is the first capture group.",
			},
			{
				Name: "route.tombstone.on.empty.payload", Type: plugin.Flag, Default: "false", Importance: plugin.High,
				Doc: "Whether an event without a payload is a tombstone, which deletes its key from compacted topics.",
			},
			{
				Name: "table.field.event.payload.id", Importance: plugin.Low, Doc: "Former name of table.field.event.key.",
				Ignored: "Debezium has removed it; set table.field.event.key",
			},
			{
				Name: "tracing.span.context.field", Default: "tracingspancontext", Importance: plugin.Low,
				Doc: "Column with the span context, as Java properties. Its traceparent, tracestate and baggage become headers. It may be missing.",
			},
			{Name: "tracing.operation.name", Default: "debezium-read", Importance: plugin.Low, Doc: "Name of the span.", Ignored: untraced},
			{
				Name: "tracing.with.context.field.only", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
				Doc: "Whether to trace only rows that have a span context.", Ignored: untraced,
			},
		},
		New: newEventRouter,
	}
}

func newEventRouter(c plugin.Config) (plugin.Transform, error) {
	x := router{
		config: c, failOnMissing: c.String("table.field.additional.missing") == "error",
		tombstones:  c.Flag("route.tombstone.on.empty.payload"),
		replacement: c.String("route.topic.replacement"), outboxes: map[*plugin.Schema]*outbox{},
		envelopes: map[envelopeKey]*plugin.Schema{},
	}
	var err error
	if x.placements, err = parsePlacements(c.List("table.fields.additional.placement")); err != nil {
		return nil, fmt.Errorf("table.fields.additional.placement: %w", err)
	}
	x.enveloped = slices.ContainsFunc(x.placements, func(p placement) bool { return p.to == toEnvelope })
	if x.regex, err = compile(c.String("route.topic.regex")); err != nil {
		return nil, fmt.Errorf("route.topic.regex: %w", err)
	}
	if c.Flag("table.expand.json.payload") {
		x.expand = &expander{
			nulls:   c.String("table.json.payload.null.behavior") == "optional_bytes",
			lists:   c.String("table.json.payload.empty.array.behavior") == "optional_string",
			schemas: map[string]*plugin.Schema{},
		}
	}
	return func(r *plugin.Record) (*plugin.Record, error) {
		next, err := x.apply(r)
		if err != nil {
			return next, fmt.Errorf("EventRouter: %w", err)
		}
		return next, nil
	}, nil
}

// The destinations of an additional column.
const (
	toHeader    = "header"
	toEnvelope  = "envelope"
	toPartition = "partition"
)

// placement is an additional column that is sent with the payload.
type placement struct{ column, to, name string }

func parsePlacements(items []string) ([]placement, error) {
	all := make([]placement, 0, len(items))
	for _, item := range items {
		parts := strings.Split(item, ":")
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		if len(parts) == 2 {
			parts = append(parts, parts[0])
		}
		if len(parts) != 3 || parts[0] == "" || parts[2] == "" || !slices.Contains([]string{toHeader, toEnvelope, toPartition}, parts[1]) {
			return nil, fmt.Errorf("%q is not a valid placement; want column:header, column:envelope or column:partition, "+
				"optionally followed by :alias", item)
		}
		all = append(all, placement{parts[0], parts[1], parts[2]})
	}
	return all, nil
}

type router struct {
	config        plugin.Config
	placements    []placement
	failOnMissing bool // a missing placement column is an error
	enveloped     bool // the value is a struct that wraps the payload
	tombstones    bool
	regex         *regexp.Regexp
	replacement   string
	expand        *expander // nil if payloads are not expanded
	outboxes      map[*plugin.Schema]*outbox
	envelopes     map[envelopeKey]*plugin.Schema
}

// outbox holds the field indexes in the change events of an outbox table. Columns that are not configured are -1.
type outbox struct {
	after, time                                   int
	row                                           *plugin.Schema
	id, key, payload, timestamp, version, routeBy int
	spanContext                                   int
	placements                                    []int
}

func (x *router) apply(r *plugin.Record) (*plugin.Record, error) {
	if r.Value.IsNull() {
		return nil, nil
	}
	if !isChange(r.Value) {
		return r, nil
	}
	op, ok := r.Value.Field("op")
	if !ok {
		return nil, fmt.Errorf("schema %s has no field op", r.Value.Schema.Name)
	}
	if op.Data != "c" && op.Data != "r" {
		return nil, x.handleNonInsert(r, op.Data)
	}
	table, err := x.table(r.Value.Schema)
	if err != nil {
		return nil, err
	}
	change, _ := r.Value.Data.(plugin.Struct)
	row, ok := change[table.after].(plugin.Struct)
	if !ok {
		return nil, errors.New("the change event has no after row")
	}
	r, err = x.event(r, table, change, row)
	if r != nil && table.spanContext >= 0 {
		err = cmp.Or(err, addSpanContext(r, row[table.spanContext]))
	}
	return r, err
}

// handleNonInsert returns the error for a change that is not an insert. Deletes are normal outbox cleanup and are
// dropped silently; updates are unexpected.
func (x *router) handleNonInsert(r *plugin.Record, op any) error {
	if op != "u" {
		return nil
	}
	const text = "a row of the outbox table was updated, which does not produce an event; insert a row for each event"
	switch x.config.String("table.op.invalid.behavior") {
	case "fatal":
		return errors.New(text)
	case "error":
		return plugin.RemarkError{Level: slog.LevelError, Text: text + ": " + r.Topic}
	}
	return plugin.RemarkError{Level: slog.LevelWarn, Text: text + ": " + r.Topic}
}

func (x *router) event(r *plugin.Record, t *outbox, change, row plugin.Struct) (*plugin.Record, error) {
	column := func(at int) plugin.Value {
		return plugin.Value{Schema: t.row.Fields[at].Schema, Data: fieldOf(t.row, row, at, true)}
	}
	routed, ok := column(t.routeBy).Data.(string)
	if !ok {
		return nil, fmt.Errorf("column %s does not hold a string to route by (route.by.field)", t.row.Fields[t.routeBy].Name)
	}
	var err error
	if r.Time, err = eventTime(change[t.time], t, row); err != nil {
		return nil, err
	}
	payload, warning := column(t.payload), error(nil)
	if x.expand != nil {
		payload, warning = x.expand.value(x.config.String("table.field.event.payload"), payload)
	}
	r.Headers = append(slices.Clone(r.Headers), plugin.Header{Name: "id", Value: column(t.id)})
	r.Partition = plugin.AnyPartition
	value := plugin.Struct{payload.Data}
	for i, p := range x.placements {
		if t.placements[i] < 0 {
			continue
		}
		switch v := column(t.placements[i]); p.to {
		case toHeader:
			r.Headers = append(r.Headers, plugin.Header{Name: p.name, Value: v})
		case toEnvelope:
			value = append(value, v.Data)
		default:
			if r.Partition, ok = toInt32(v.Data, plugin.AnyPartition); !ok {
				return nil, fmt.Errorf("column %s holds %v, which is not a partition number", p.column, v.Data)
			}
		}
	}
	r.Key = plugin.Value{}
	if t.key >= 0 {
		r.Key = column(t.key)
	}
	switch {
	case x.tombstones && isEmpty(payload.Data):
		r.Value = plugin.Value{}
	case x.enveloped:
		s, err := x.envelope(t, row, payload.Schema, routed)
		if err != nil {
			return nil, err
		}
		r.Value = plugin.Value{Schema: s, Data: value}
	default:
		r.Value = payload
	}
	if r.Topic, err = x.topic(routed); err != nil {
		return nil, err
	}
	return r, warning
}

func (x *router) topic(routed string) (string, error) {
	groups := x.regex.FindStringSubmatch(routed)
	if groups == nil {
		return routed, nil
	}
	return expand(x.replacement, x.regex, groups)
}

func isEmpty(payload any) bool {
	switch p := payload.(type) {
	case nil:
		return true
	case string:
		return strings.TrimSpace(p) == ""
	case []byte:
		return len(p) == 0
	}
	return false
}

// toInt32 converts an integer that fits in 32 bits. It returns fallback for null.
func toInt32(data any, fallback int32) (n int32, ok bool) {
	switch n := data.(type) {
	case nil:
		return fallback, true
	case int16:
		return int32(n), true
	case int32:
		return n, true
	case int64:
		return int32(n), int64(int32(n)) == n
	}
	return 0, false
}

// eventTime returns the time in the timestamp column, or else the time of the change.
func eventTime(changed any, t *outbox, row plugin.Struct) (time.Time, error) {
	ms, _ := changed.(int64)
	if t.timestamp < 0 || row[t.timestamp] == nil {
		return time.UnixMilli(ms), nil
	}
	s := t.row.Fields[t.timestamp].Schema
	switch at := row[t.timestamp].(type) {
	case time.Time:
		return at, nil
	case int64:
		if counts, unit := retype.DebeziumUnit(s.Name); counts == "timestamp" && unit < time.Second { // not a date
			return retype.FromEpoch(at, unit), nil
		}
	case string:
		if zoned, err := time.Parse(time.RFC3339Nano, at); err == nil {
			return zoned, nil
		}
	}
	return time.Time{}, fmt.Errorf("column %s does not hold a timestamp (table.field.event.timestamp)", t.row.Fields[t.timestamp].Name)
}

// table returns the field indexes for a change event schema.
func (x *router) table(s *plugin.Schema) (*outbox, error) {
	if known := x.outboxes[s]; known != nil {
		return known, nil
	}
	t := &outbox{after: s.Index("after"), time: s.Index("ts_ms")}
	if t.after < 0 || t.time < 0 || s.Fields[t.after].Schema.Kind != plugin.Object {
		return nil, fmt.Errorf("schema %s lacks an after struct or ts_ms", s.Name)
	}
	t.row = s.Fields[t.after].Schema
	t.spanContext = t.row.Index(x.config.String("tracing.span.context.field"))
	for _, c := range []struct {
		key      string
		at       *int
		required bool
	}{
		{"table.field.event.id", &t.id, true},
		{"table.field.event.key", &t.key, false},
		{"table.field.event.payload", &t.payload, true},
		{"table.field.event.timestamp", &t.timestamp, false},
		{"table.field.event.schema.version", &t.version, false},
		{"route.by.field", &t.routeBy, true},
	} {
		name := x.config.String(c.key)
		if *c.at = t.row.Index(name); *c.at < 0 && (name != "" || c.required) {
			return nil, fmt.Errorf("the outbox table has no column %q; set %s to an existing column", name, c.key)
		}
	}
	for _, p := range x.placements {
		at := t.row.Index(p.column)
		if at < 0 && x.failOnMissing {
			return nil, fmt.Errorf("the outbox table has no column %q (table.fields.additional.placement); "+
				"set table.field.additional.missing=ignore to skip it", p.column)
		}
		t.placements = append(t.placements, at)
	}
	if len(x.outboxes) >= maxCachedSchemas {
		clear(x.outboxes)
	}
	x.outboxes[s] = t
	return t, nil
}

// envelopeKey holds everything that an envelope schema depends on.
type envelopeKey struct {
	row, payload *plugin.Schema
	routed       string
	version      int32
}

// envelope returns the schema of a value that holds the payload and additional columns.
func (x *router) envelope(t *outbox, row plugin.Struct, payload *plugin.Schema, routed string) (*plugin.Schema, error) {
	key := envelopeKey{row: t.row, payload: payload, routed: routed}
	if t.version >= 0 {
		var ok bool
		if key.version, ok = toInt32(fieldOf(t.row, row, t.version, true), 0); !ok {
			return nil, fmt.Errorf("column %s does not hold a schema version (a 32-bit integer)", t.row.Fields[t.version].Name)
		}
	}
	if known := x.envelopes[key]; known != nil {
		return known, nil
	}
	name, before := t.row.Name, ""
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		before, name = name[:dot+1], name[dot+1:]
	}
	s := &plugin.Schema{Kind: plugin.Object, Name: strings.TrimSuffix(before+routed+"."+name, "."), Version: int(key.version)}
	s.Fields = []plugin.Field{{Name: "payload", Schema: payload}}
	for i, p := range x.placements {
		if p.to == toEnvelope && t.placements[i] >= 0 {
			s.Fields = append(s.Fields, plugin.Field{Name: p.name, Schema: t.row.Fields[t.placements[i]].Schema})
		}
	}
	if len(x.envelopes) >= maxCachedSchemas {
		clear(x.envelopes)
	}
	x.envelopes[key] = s
	return s, nil
}
