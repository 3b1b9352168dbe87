package change

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/slab"
)

// Table is a table, limited to its published columns. A row's cells are in column order.
type Table struct {
	Schema, Name string
	Columns      []Column
	Key          []string // columns of the record key
	Unique       []string // columns that identify a row, or nil
	Full         bool     // REPLICA IDENTITY FULL: old rows have all columns
}

// String returns the name with its schema.
func (t *Table) String() string { return t.Schema + "." + t.Name }

// field is a column of a schema.
type field struct {
	at          int // index of its cell
	name        string
	read        reader        // nil for a masked column that is always null
	shortcut    shortcut      // tried before read; may be nil
	null        any           // the value for a null
	placeholder any           // the placeholder for an unchanged TOAST value, or nil
	edit        func(any) any // the edit that read applies, or nil
	isEncoded   bool          // see [codec]

	labels []string                 // of an enum that the stream sends
	exact  func(text string) string // see [Format.exact]
}

// Shape is a table's record layout: its topic, schemas and column converters.
type Shape struct {
	Table               *Table
	Topic               string // of the records; it may be changed
	layout              *debezium.Layout
	keys, fields, enums []field
	maker               *Maker
	varbits             varbits
	inexact             bool // a field may need its value in a header
}

// Shape builds the record layout for a table.
func (m *Maker) Shape(t *Table) (*Shape, error) {
	s := &Shape{Table: t, maker: m}
	var key, value plugin.Schema
	for _, name := range t.Key {
		at := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name })
		if at < 0 {
			return nil, fmt.Errorf("%s has no column %s for its key", t, name)
		}
		mask, err := m.keyMask(t, &t.Columns[at])
		if err != nil {
			return nil, err
		}
		s.keys = m.add(s.keys, &key, t, at, mask)
	}
	for at := range t.Columns {
		name := t.Columns[at].Name
		if m.Keep != nil && !m.Keep(t, name) {
			continue
		}
		s.fields = m.add(s.fields, &value, t, at, m.editOf(t, &t.Columns[at]))
	}
	s.enums = slices.DeleteFunc(slices.Clone(s.fields), func(f field) bool { return len(f.labels) == 0 || t.Columns[f.at].Unsent })
	s.inexact = slices.ContainsFunc(s.fields, func(f field) bool { return f.exact != nil })
	s.layout = m.events().Layout(t.Schema, t.Name, m.source, key.Fields, value.Fields)
	s.Topic = s.layout.Topic
	s.findVarbits(key.Fields, value.Fields)
	return s, nil
}

// add adds a column to a schema, unless its type is omitted.
func (m *Maker) add(to []field, schema *plugin.Schema, t *Table, at int, edit *debezium.Edit) []field {
	c := &t.Columns[at]
	x, ok := m.codec(c.Type, c.Modifier)
	if !ok {
		return to
	}
	x = edited(x, edit)
	kind, _ := resolve(c.Type, -1)
	f := field{at: at, name: c.Name, read: x.read, shortcut: m.shortcut(c.Type, c.Modifier, &x.schema), placeholder: x.placeholder, labels: kind.Labels}
	f.isEncoded = x.isEncoded
	s := x.schema
	if s.Optional = s.Optional || !c.Required; !edit.Masks() {
		s.Default = m.defaultValue(c, &x)
	}
	if c.Comment != "" {
		s.Doc = c.Comment
	}
	if c.Required {
		if f.null = s.Default; f.null == nil {
			f.null = x.zero
		}
	}
	if f.exact = m.exact(c.Type, c.Modifier); edit != nil {
		f.edit, f.labels, f.shortcut, f.exact = edit.Apply, nil, nil, nil
		if edit.Masks() && s.Kind == plugin.String && f.null == nil {
			f.null = edit.Apply(nil)
		}
	}
	schema.Fields = append(schema.Fields, plugin.Field{Name: c.Name, Schema: &s})
	return append(to, f)
}

// layoutOf returns the layout for a change with a new row, which may be nil.
func (s *Shape) layoutOf(cells []Cell) *debezium.Layout {
	l := s.varbitLayout(cells)
	if l.Topic != s.Topic {
		l.Topic = s.Topic
	}
	return l
}

// Keyed reports whether the table's records have keys.
func (s *Shape) Keyed() bool { return len(s.keys) > 0 }

// Key returns the schema of the records' keys, or nil.
func (s *Shape) Key() *plugin.Schema { return s.layout.Key }

// ColumnTypes returns the type of each field, as the origin of a topic has them.
func (s *Shape) ColumnTypes() map[string]string {
	types := map[string]string{}
	for i, f := range s.layout.Envelope.Fields[0].Schema.Fields { // as field.name.adjustment.mode has named them
		c := &s.Table.Columns[s.fields[i].at]
		switch name := typeName(c.Type); {
		case s.fields[i].edit != nil && f.Schema.Kind == plugin.String:
			types[f.Name] = "text"
		case s.fields[i].isEncoded || f.Schema.Kind == plugin.Bytes:
			types[f.Name] = retype.AsBytes + name
		case f.Schema.Kind == plugin.Float64 && name != "float8":
			types[f.Name] = "rounded " + name
		case c.Nondeterministic:
			types[f.Name] = "nondeterministic " + name
		default:
			types[f.Name] = name
		}
	}
	return types
}

func typeName(t *Type) string {
	switch t, _ = resolve(t, -1); {
	case t.Element != nil:
		return typeName(t.Element) + "[]"
	case len(t.Labels) > 0:
		return "enum"
	case t.Name == "varchar":
		return "text"
	}
	return t.Name
}

// Stale reports whether a row has an enum label that did not exist when the shape was built.
func (s *Shape) Stale(row []Cell) bool {
	return slices.ContainsFunc(s.enums, func(f field) bool { return row[f.at].Kind == Text && !slices.Contains(f.labels, row[f.at].Text) })
}

// Lacks returns the columns whose values the server omitted from both the new and the old row.
func (s *Shape) Lacks(old, row []Cell) (missing []int) {
	for i := range s.fields {
		f := &s.fields[i]
		if row[f.at].Kind == Same && f.read != nil && (old == nil || old[f.at].Kind != Text) {
			missing = append(missing, f.at)
		}
	}
	return missing
}

// row converts cells to the fields of a schema. Omitted values are taken from the old row if it has them.
func row(v *slab.Values, fields []field, cells, old []Cell) (any, error) {
	values := v.Fields(len(fields))
	for i := range fields {
		f := &fields[i]
		if f.read == nil {
			continue
		}
		c := cells[f.at]
		if c.Kind == Same && old != nil && old[f.at].Kind == Text {
			c = old[f.at]
		}
		var err error
		switch c.Kind {
		case Null:
			values[i] = f.null
		case Same:
			if values[i] = f.placeholder; f.placeholder == nil {
				err = errOmitted
			}
		default:
			if f.shortcut != nil {
				values[i] = f.shortcut(v, c.Text)
			}
			if values[i] == nil {
				values[i], err = f.read(c.Text)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", f.name, err)
		}
	}
	return v.Struct(values), nil
}
