package transform

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// The modes for handling a delete, which consists of a change event and a tombstone, and some of Debezium's names.
const (
	dropBoth           = "drop"
	emptyRow           = "tombstone"               // the event with a null value that keeps its schema, as in Debezium
	oldRow             = "rewrite"                 // the old row, marked as deleted
	oldRowAndTombstone = "rewrite-with-tombstone"  // the old row, marked as deleted, and the tombstone
	realTombstone      = "delete-to-tombstone"     // the event converted to a tombstone
	deletedField       = "__deleted"               // marks deleted rows
	envelopeSuffix     = ".Envelope"               // suffix of change event schema names
	debezium           = "io.debezium.transforms." // class name prefix
)

// extractNewRecordState is Debezium's ExtractNewRecordState, which replaces a change event with its new row.
func extractNewRecordState() plugin.Transformation {
	const name = "For example op, source.table, or ts_ms:at to rename."
	return plugin.Transformation{
		Class: debezium + "ExtractNewRecordState",
		Keys: []plugin.Key{
			{
				Name: "delete.tombstone.handling.mode", Default: emptyRow,
				OneOf: []string{dropBoth, emptyRow, oldRow, oldRowAndTombstone, realTombstone},
				Doc: "What a delete produces: nothing, a null value, the old row with __deleted=true, " +
					"that row and a tombstone, or a tombstone.",
			},
			{Name: "route.by.field", Importance: plugin.Low, Doc: "Column that holds the name of the topic."},
			{Name: "add.fields", Type: plugin.Items, Importance: plugin.Low, Doc: "Change event fields to add to the row. " + name},
			{Name: "add.fields.prefix", Default: "__", Importance: plugin.Low, Doc: "Prefix for the added fields."},
			{Name: "add.headers", Type: plugin.Items, Importance: plugin.Low, Doc: "Change event fields to add as headers. " + name},
			{Name: "add.headers.prefix", Default: "__", Importance: plugin.Low, Doc: "Prefix for the added headers."},
			{Name: "drop.fields.header.name", Importance: plugin.Low, Doc: "Header that lists columns to drop."},
			{
				Name: "drop.fields.from.key", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
				Doc: "Whether to drop these columns from the key too.",
			},
			{
				Name: "drop.fields.keep.schema.compatible", Type: plugin.Flag, Default: "true", Importance: plugin.Low,
				Doc: "Whether to drop only optional columns.",
			},
			replaceNullKey(),
			// Debezium has removed these two keys. Supporting them would change the output of existing connectors.
			{
				Name: "delete.handling.mode", Importance: plugin.Low, Doc: "Former key for how deletes are handled.",
				Ignored: "Debezium has removed it; set delete.tombstone.handling.mode to drop, rewrite or (for none) tombstone",
			},
			{
				Name: "drop.tombstones", Importance: plugin.Low, Doc: "Former key for whether tombstones are dropped.",
				Ignored: "Debezium has removed it; a delete produces one tombstone unless delete.tombstone.handling.mode says otherwise",
			},
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			x := rowExtractor{
				mode: c.String("delete.tombstone.handling.mode"), route: c.String("route.by.field"),
				defaults: c.Flag("replace.null.with.default"),
				dropper: columnDropper{
					header: c.String("drop.fields.header.name"), key: c.Flag("drop.fields.from.key"),
					optional: c.Flag("drop.fields.keep.schema.compatible"),
				},
				shapes: map[*plugin.Schema]*changeShape{},
			}
			var err error
			if x.fields, err = references(c.List("add.fields"), c.String("add.fields.prefix")); err != nil {
				return nil, fmt.Errorf("add.fields: %w", err)
			}
			if x.headers, err = references(c.List("add.headers"), c.String("add.headers.prefix")); err != nil {
				return nil, fmt.Errorf("add.headers: %w", err)
			}
			return func(r *plugin.Record) (*plugin.Record, error) {
				next, err := x.apply(r)
				if err != nil {
					return nil, fmt.Errorf("ExtractNewRecordState: %w", err)
				}
				return next, nil
			}, nil
		},
	}
}

// isChange reports whether a value is a Debezium change event. Heartbeats, logical messages and schemaless values
// are not.
func isChange(v plugin.Value) bool {
	return v.Schema != nil && v.Schema.Kind == plugin.Object && strings.HasSuffix(v.Schema.Name, envelopeSuffix)
}

type rowExtractor struct {
	mode, route     string
	defaults        bool
	fields, headers []reference
	dropper         columnDropper
	shapes          map[*plugin.Schema]*changeShape
}

func (x *rowExtractor) apply(r *plugin.Record) (*plugin.Record, error) {
	if r.Value.IsNull() {
		return x.tombstone(r), nil
	}
	if !isChange(r.Value) {
		return r, nil
	}
	shape, err := x.shape(r.Value.Schema)
	if err != nil {
		return nil, err
	}
	change, _ := r.Value.Data.(plugin.Struct)
	before, _ := change[shape.before].(plugin.Struct)
	after, _ := change[shape.after].(plugin.Struct)
	if before == nil && after == nil {
		return nil, droppedTruncation(r, change)
	}
	row, from, deleted := after, shape.rowAfter, "false"
	if after == nil {
		row, from, deleted = before, shape.rowBefore, "true"
		if x.mode == dropBoth {
			return nil, nil
		}
	}
	if r.Topic, err = x.topic(r.Topic, from, row); err != nil {
		return nil, err
	}
	if len(x.headers) > 0 {
		r.Headers = slices.Clone(r.Headers)
		for _, f := range shape.headers {
			r.Headers = append(r.Headers, plugin.Header{Name: f.name, Value: plugin.Value{Schema: f.schema, Data: f.valueIn(change)}})
		}
	}
	switch {
	case after != nil, x.mode == oldRow, x.mode == oldRowAndTombstone:
		r.Value = x.value(shape, from, row, change, deleted)
		return r, x.dropper.drop(r)
	case x.mode == realTombstone:
		r.Value = plugin.Value{}
	default:
		r.Value = plugin.Value{Schema: shape.rowAfter}
	}
	return r, nil
}

// droppedTruncation returns the remark for an event without rows, or nil unless it is a truncation.
func droppedTruncation(r *plugin.Record, change plugin.Struct) error {
	if op := r.Value.Schema.Index("op"); op < 0 || change[op] != "t" {
		return nil
	}
	text := "The table of topic " + r.Topic + " was truncated, and ExtractNewRecordState has dropped that event, so copies keep the old rows."
	return conditions.RemarkError{
		RemarkError: plugin.RemarkError{Level: slog.LevelWarn, Text: text},
		Condition:   plugin.TaskCondition{Code: conditions.TruncationDropped, Table: r.Topic, Text: text},
	}
}

// tombstone handles the tombstone that follows a delete event. Only the op header can be derived for it.
func (x *rowExtractor) tombstone(r *plugin.Record) *plugin.Record {
	if x.mode != oldRowAndTombstone {
		return nil
	}
	for _, f := range x.headers {
		if f.field == "op" {
			op := plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: "d"}
			r.Headers = append(slices.Clone(r.Headers), plugin.Header{Name: f.name, Value: op})
		}
	}
	return r
}

// topic returns the value of the routing column, or fallback if that is unset or empty.
func (x *rowExtractor) topic(fallback string, s *plugin.Schema, row plugin.Struct) (string, error) {
	if x.route == "" {
		return fallback, nil
	}
	at := s.Index(x.route)
	if at < 0 {
		return "", fmt.Errorf("route.by.field: there is no column %s", x.route)
	}
	switch name := fieldOf(s, row, at, true).(type) {
	case nil:
		return fallback, nil
	case string:
		if strings.TrimSpace(name) == "" {
			return fallback, nil
		}
		return name, nil
	}
	return "", fmt.Errorf("route.by.field: column %s is not a string", x.route)
}

func (x *rowExtractor) marksDeleted() bool { return x.mode == oldRow || x.mode == oldRowAndTombstone }

// value returns the row with the added fields.
func (x *rowExtractor) value(shape *changeShape, from *plugin.Schema, row, change plugin.Struct, deleted string) plugin.Value {
	s := shape.resultAfter
	if from != shape.rowAfter {
		s = shape.resultBefore
	}
	data := make(plugin.Struct, 0, len(s.Fields))
	if x.marksDeleted() {
		for i := range row {
			data = append(data, fieldOf(from, row, i, x.defaults))
		}
		data = append(data, deleted)
	} else {
		data = append(data, row...)
	}
	for _, f := range shape.fields {
		data = append(data, f.valueIn(change))
	}
	return plugin.Value{Schema: s, Data: data}
}

// changeShape holds the field indexes and derived schemas for one change event schema.
type changeShape struct {
	before, after             int
	rowBefore, rowAfter       *plugin.Schema
	resultBefore, resultAfter *plugin.Schema // schemas of the output rows
	fields, headers           []resolvedField
}

func (x *rowExtractor) shape(s *plugin.Schema) (*changeShape, error) {
	if known := x.shapes[s]; known != nil {
		return known, nil
	}
	c := &changeShape{before: s.Index("before"), after: s.Index("after")}
	if c.before < 0 || c.after < 0 {
		return nil, fmt.Errorf("schema %s has no fields before and after", s.Name)
	}
	c.rowBefore, c.rowAfter = s.Fields[c.before].Schema, s.Fields[c.after].Schema
	if c.rowBefore.Kind != plugin.Object || c.rowAfter.Kind != plugin.Object {
		return nil, fmt.Errorf("before and after of schema %s are not structs", s.Name)
	}
	c.fields, c.headers = resolveAll(x.fields, s), resolveAll(x.headers, s)
	c.resultBefore, c.resultAfter = x.result(c.rowBefore, c.fields), x.result(c.rowAfter, c.fields)
	if len(x.shapes) >= maxCachedSchemas {
		clear(x.shapes)
	}
	x.shapes[s] = c
	return c, nil
}

func (x *rowExtractor) result(row *plugin.Schema, added []resolvedField) *plugin.Schema {
	fields := slices.Clone(row.Fields)
	if x.marksDeleted() {
		fields = append(fields, plugin.Field{Name: deletedField, Schema: &plugin.Schema{Kind: plugin.String, Optional: true}})
	}
	for _, f := range added {
		fields = append(fields, plugin.Field{Name: f.name, Schema: f.schema})
	}
	return withFields(row, fields)
}

// reference names a change event field, and the name under which it is added.
type reference struct{ outer, field, name string }

func references(names []string, prefix string) ([]reference, error) {
	all := make([]reference, 0, len(names))
	for _, item := range names {
		path, name, renamed := strings.Cut(item, ":")
		outer, field, nested := strings.Cut(path, ".")
		switch {
		case strings.ContainsAny(name, ":") || renamed && name == "" || path == "" || nested && field == "" || strings.Contains(field, "."):
			return nil, fmt.Errorf("%q is not a field reference such as op, source.table or source.table:name", item)
		case !nested:
			outer, field = defaultParent(path), path
		}
		switch {
		case renamed:
		case nested:
			name = outer + "_" + field
		default:
			name = field
		}
		all = append(all, reference{outer: outer, field: field, name: prefix + name})
	}
	return all, nil
}

// defaultParent returns the struct that an unqualified field name refers to.
func defaultParent(field string) string {
	switch field {
	case "op", "ts_ms", "ts_us", "ts_ns":
		return ""
	case "id", "total_order", "data_collection_order":
		return "transaction"
	}
	return "source"
}

// resolvedField is a reference resolved against one schema. outer is -1 for top-level fields.
type resolvedField struct {
	name         string
	schema       *plugin.Schema
	outer, inner int
}

// resolveAll resolves references, and skips those that the schema lacks.
func resolveAll(all []reference, s *plugin.Schema) []resolvedField {
	var resolved []resolvedField
	for _, r := range all {
		f := resolvedField{name: r.name, outer: s.Index(r.outer), inner: -1}
		parent := s
		if f.outer >= 0 {
			parent = s.Fields[f.outer].Schema
			f.inner = parent.Index(r.field)
		}
		if f.inner < 0 { // another transform may have moved it to the top level
			parent, f.outer = s, -1
			f.inner = s.Index(r.field)
		}
		if f.inner < 0 {
			continue
		}
		field := *parent.Fields[f.inner].Schema
		field.Optional, field.Default = true, nil
		f.schema = &field
		resolved = append(resolved, f)
	}
	return resolved
}

// valueIn returns the field's value in a change event. The parent may be null, as transaction usually is.
func (f *resolvedField) valueIn(change plugin.Struct) any {
	if f.outer < 0 {
		return change[f.inner]
	}
	if inner, ok := change[f.outer].(plugin.Struct); ok {
		return inner[f.inner]
	}
	return nil
}

// columnDropper drops the columns that a record header lists.
type columnDropper struct {
	header        string
	key, optional bool
	schemas       map[string]schemaCache // keyed by the dropped columns
}

func (u *columnDropper) drop(r *plugin.Record) error {
	if u.header == "" {
		return nil
	}
	at := slices.IndexFunc(r.Headers, func(h plugin.Header) bool { return h.Name == u.header })
	if at < 0 || r.Headers[at].Value.IsNull() {
		return nil
	}
	list, ok := r.Headers[at].Value.Data.([]any)
	if !ok {
		return fmt.Errorf("header %s is not a list of columns", u.header)
	}
	names := make([]string, len(list))
	for i := range list {
		if names[i], ok = list[i].(string); !ok {
			return fmt.Errorf("header %s is not a list of columns", u.header)
		}
	}
	value, err := u.without(r.Value, names)
	if err != nil || !u.key || r.Key.IsNull() {
		r.Value = value
		return err
	}
	r.Value = value
	r.Key, err = u.without(r.Key, names)
	return err
}

func (u *columnDropper) without(v plugin.Value, names []string) (plugin.Value, error) {
	data, ok := v.Data.(plugin.Struct)
	if !ok {
		return v, errors.New("columns can only be dropped from structs")
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		at := v.Schema.Index(name)
		return at < 0 || u.optional && !v.Schema.Fields[at].Schema.Optional
	})
	if len(names) == 0 {
		return v, nil
	}
	all := strings.Join(names, "\x00")
	if u.schemas[all] == nil {
		if u.schemas == nil || len(u.schemas) >= maxCachedSchemas {
			u.schemas = map[string]schemaCache{}
		}
		u.schemas[all] = schemaCache{}
	}
	return without(v, data, names, true, u.schemas[all])
}
