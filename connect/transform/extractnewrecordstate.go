package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// What becomes of the two records of a deletion, the change and the tombstone behind it.
const (
	dropBoth       = "drop"
	emptyRow       = "tombstone"               // the change without a value; it keeps its schema, as Debezium's does
	oldRow         = "rewrite"                 // the old row, marked
	oldRowAndAfter = "rewrite-with-tombstone"  // the old row, marked, and the tombstone
	realTombstone  = "delete-to-tombstone"     // the change as a tombstone
	deletedField   = "__deleted"               // marks old rows
	envelopeSuffix = ".Envelope"               // of the schema names of changes
	debezium       = "io.debezium.transforms." // classes
)

// extractNewRecordState is Debezium's: it leaves the new row of a change.
func extractNewRecordState() plugin.Transformation {
	const name = "Names such as op, source.table or ts_ms:at for another name."
	return plugin.Transformation{
		Class: debezium + "ExtractNewRecordState",
		Keys: []plugin.Key{
			{
				Name: "delete.tombstone.handling.mode", Default: emptyRow, OneOf: []string{dropBoth, emptyRow, oldRow, oldRowAndAfter, realTombstone},
				Doc: "What is left of a deletion: nothing, a record without a value, the old row with __deleted=true, that and a tombstone, or a tombstone.",
			},
			{Name: "route.by.field", Importance: plugin.Low, Doc: "Column that holds the name of the topic."},
			{Name: "add.fields", Type: plugin.Items, Importance: plugin.Low, Doc: "Fields of the change that become fields of the row. " + name},
			{Name: "add.fields.prefix", Default: "__", Importance: plugin.Low, Doc: "Text before the names of these fields."},
			{Name: "add.headers", Type: plugin.Items, Importance: plugin.Low, Doc: "Fields of the change that become headers. " + name},
			{Name: "add.headers.prefix", Default: "__", Importance: plugin.Low, Doc: "Text before the names of these headers."},
			{Name: "drop.fields.header.name", Importance: plugin.Low, Doc: "Header that lists columns to leave out."},
			{Name: "drop.fields.from.key", Type: plugin.Flag, Default: "false", Importance: plugin.Low, Doc: "Whether the key loses these columns too."},
			{Name: "drop.fields.keep.schema.compatible", Type: plugin.Flag, Default: "true", Importance: plugin.Low, Doc: "Whether only columns that may be null are left out."},
			nullsKey(),
			// Debezium has removed these two. To obey them would change the records of connectors that already run.
			{
				Name: "delete.handling.mode", Importance: plugin.Low, Doc: "Former key for what is left of a deletion.",
				Ignored: "Debezium has removed it; set delete.tombstone.handling.mode to drop, rewrite or (for none) tombstone",
			},
			{
				Name: "drop.tombstones", Importance: plugin.Low, Doc: "Former key for whether tombstones are dropped.",
				Ignored: "Debezium has removed it; a deletion leaves one tombstone unless delete.tombstone.handling.mode says otherwise",
			},
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			x := rowExtractor{
				mode: c.String("delete.tombstone.handling.mode"), route: c.String("route.by.field"), defaults: c.Flag("replace.null.with.default"),
				unwanted: unwanted{header: c.String("drop.fields.header.name"), key: c.Flag("drop.fields.from.key"), optional: c.Flag("drop.fields.keep.schema.compatible")},
				known:    map[*plugin.Schema]*changeShape{},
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

// isChange says whether a value is a change as Debezium writes it. Heartbeats, messages and
// values without a schema are none.
func isChange(v plugin.Value) bool {
	return v.Schema != nil && v.Schema.Kind == plugin.Object && strings.HasSuffix(v.Schema.Name, envelopeSuffix)
}

type rowExtractor struct {
	mode, route     string
	defaults        bool
	fields, headers []reference
	unwanted        unwanted
	known           map[*plugin.Schema]*changeShape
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
		return nil, nil // a table was emptied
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
			r.Headers = append(r.Headers, plugin.Header{Name: f.name, Value: plugin.Value{Schema: f.schema, Data: f.of(change)}})
		}
	}
	switch {
	case after != nil, x.mode == oldRow, x.mode == oldRowAndAfter:
		r.Value = x.value(shape, from, row, change, deleted)
		return r, x.unwanted.drop(r)
	case x.mode == realTombstone:
		r.Value = plugin.Value{}
	default:
		r.Value = plugin.Value{Schema: shape.rowAfter}
	}
	return r, nil
}

// tombstone is what becomes of the record behind a deletion. Its only fact is that.
func (x *rowExtractor) tombstone(r *plugin.Record) *plugin.Record {
	if x.mode != oldRowAndAfter {
		return nil
	}
	for _, f := range x.headers {
		if f.field == "op" {
			r.Headers = append(slices.Clone(r.Headers), plugin.Header{Name: f.name, Value: plugin.Value{Schema: &plugin.Schema{Kind: plugin.String}, Data: "d"}})
		}
	}
	return r
}

// topic is the text in the column that routes, where there is some.
func (x *rowExtractor) topic(otherwise string, s *plugin.Schema, row plugin.Struct) (string, error) {
	if x.route == "" {
		return otherwise, nil
	}
	at := s.Index(x.route)
	if at < 0 {
		return "", fmt.Errorf("route.by.field: there is no column %s", x.route)
	}
	switch name := fieldOf(s, row, at, true).(type) {
	case nil:
		return otherwise, nil
	case string:
		if strings.TrimSpace(name) == "" {
			return otherwise, nil
		}
		return name, nil
	}
	return "", fmt.Errorf("route.by.field: column %s is no text", x.route)
}

func (x *rowExtractor) marks() bool { return x.mode == oldRow || x.mode == oldRowAndAfter }

// value is a row with what is added to it.
func (x *rowExtractor) value(shape *changeShape, from *plugin.Schema, row, change plugin.Struct, deleted string) plugin.Value {
	s := shape.resultAfter
	if from != shape.rowAfter {
		s = shape.resultBefore
	}
	data := make(plugin.Struct, 0, len(s.Fields))
	if x.marks() {
		for i := range row {
			data = append(data, fieldOf(from, row, i, x.defaults))
		}
		data = append(data, deleted)
	} else {
		data = append(data, row...)
	}
	for _, f := range shape.fields {
		data = append(data, f.of(change))
	}
	return plugin.Value{Schema: s, Data: data}
}

// changeShape is where things are in the changes of one schema.
type changeShape struct {
	before, after             int
	rowBefore, rowAfter       *plugin.Schema
	resultBefore, resultAfter *plugin.Schema // of the rows that are sent
	fields, headers           []found
}

func (x *rowExtractor) shape(s *plugin.Schema) (*changeShape, error) {
	if known := x.known[s]; known != nil {
		return known, nil
	}
	c := &changeShape{before: s.Index("before"), after: s.Index("after")}
	if c.before < 0 || c.after < 0 {
		return nil, fmt.Errorf("schema %s has no fields before and after", s.Name)
	}
	c.rowBefore, c.rowAfter = s.Fields[c.before].Schema, s.Fields[c.after].Schema
	if c.rowBefore.Kind != plugin.Object || c.rowAfter.Kind != plugin.Object {
		return nil, fmt.Errorf("before and after of schema %s are no rows", s.Name)
	}
	c.fields, c.headers = findAll(x.fields, s), findAll(x.headers, s)
	c.resultBefore, c.resultAfter = x.result(c.rowBefore, c.fields), x.result(c.rowAfter, c.fields)
	if len(x.known) >= remembered {
		clear(x.known)
	}
	x.known[s] = c
	return c, nil
}

func (x *rowExtractor) result(row *plugin.Schema, added []found) *plugin.Schema {
	fields := slices.Clone(row.Fields)
	if x.marks() {
		fields = append(fields, plugin.Field{Name: deletedField, Schema: &plugin.Schema{Kind: plugin.String, Optional: true}})
	}
	for _, f := range added {
		fields = append(fields, plugin.Field{Name: f.name, Schema: f.schema})
	}
	return basics(row, fields)
}

// reference names a field of a change, and what it is called where it is added.
type reference struct{ outer, field, name string }

func references(names []string, prefix string) ([]reference, error) {
	all := make([]reference, 0, len(names))
	for _, item := range names {
		path, name, renamed := strings.Cut(item, ":")
		outer, field, nested := strings.Cut(path, ".")
		switch {
		case strings.ContainsAny(name, ":") || renamed && name == "" || path == "" || nested && field == "" || strings.Contains(field, "."):
			return nil, fmt.Errorf("%q is no field such as op, source.table or source.table:name", item)
		case !nested:
			outer, field = home(path), path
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

// home is the struct that holds a field which is named without one.
func home(field string) string {
	switch field {
	case "op", "ts_ms", "ts_us", "ts_ns":
		return ""
	case "id", "total_order", "data_collection_order":
		return "transaction"
	}
	return "source"
}

// found is a reference in changes of one schema. outer is -1 for fields of the change itself.
type found struct {
	name         string
	schema       *plugin.Schema
	outer, inner int
}

// findAll finds the references that there are.
func findAll(all []reference, s *plugin.Schema) []found {
	var there []found
	for _, r := range all {
		f := found{name: r.name, outer: s.Index(r.outer), inner: -1}
		home := s
		if f.outer >= 0 {
			home = s.Fields[f.outer].Schema
			f.inner = home.Index(r.field)
		}
		if f.inner < 0 { // another transform may have put it beside the struct
			home, f.outer = s, -1
			f.inner = s.Index(r.field)
		}
		if f.inner < 0 {
			continue
		}
		field := *home.Fields[f.inner].Schema
		field.Optional, field.Default = true, nil
		f.schema = &field
		there = append(there, f)
	}
	return there
}

// of returns the data of the field in a change; transaction is null in most.
func (f *found) of(change plugin.Struct) any {
	if f.outer < 0 {
		return change[f.inner]
	}
	if inner, ok := change[f.outer].(plugin.Struct); ok {
		return inner[f.inner]
	}
	return nil
}

// unwanted are columns that a header of the record lists.
type unwanted struct {
	header        string
	key, optional bool
	schemas       map[string]remade // by the columns
}

func (u *unwanted) drop(r *plugin.Record) error {
	if u.header == "" {
		return nil
	}
	at := slices.IndexFunc(r.Headers, func(h plugin.Header) bool { return h.Name == u.header })
	if at < 0 || r.Headers[at].Value.IsNull() {
		return nil
	}
	list, ok := r.Headers[at].Value.Data.([]any)
	if !ok {
		return fmt.Errorf("header %s is no list of columns", u.header)
	}
	names := make([]string, len(list))
	for i := range list {
		if names[i], ok = list[i].(string); !ok {
			return fmt.Errorf("header %s is no list of columns", u.header)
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

func (u *unwanted) without(v plugin.Value, names []string) (plugin.Value, error) {
	data, ok := v.Data.(plugin.Struct)
	if !ok {
		return v, errors.New("columns can be left out of structs only")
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
		if u.schemas == nil || len(u.schemas) >= remembered {
			u.schemas = map[string]remade{}
		}
		u.schemas[all] = remade{}
	}
	return without(v, data, names, true, u.schemas[all])
}
