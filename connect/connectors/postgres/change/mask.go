package change

import (
	"errors"
	"fmt"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
)

// masks reports whether an edit hides values, as opposed to shortening them.
func (e *Edit) masks() bool { return e != nil && e.Params["masked"] == "true" && e.Apply != nil }

// apply returns the form of a column whose values are edited. Editing the form, and not the records, leaves no way
// around it: defaults, elements of arrays and errors all come from the form.
func (e *Edit) apply(x form) form {
	if e == nil {
		return x
	}
	if e.Apply != nil {
		x = e.values(x)
	}
	params := map[string]string{}
	maps.Copy(params, x.schema.Params)
	maps.Copy(params, e.Params)
	x.schema.Params = params
	return x
}

func (e *Edit) values(x form) form {
	read, each := x.read, e.Apply
	if x.schema.Kind == plugin.List {
		each = e.elements
	}
	x.read = func(text string) (any, error) {
		value, err := read(text)
		if err != nil {
			return nil, errEdited
		}
		return each(value), nil
	}
	if !e.masks() {
		return x
	}
	// A masked value is not valid JSON, a UUID or an enum label, so its schema loses the name.
	switch {
	case x.schema.Kind == plugin.String:
		x.schema, x.zero = plugin.Schema{Kind: plugin.String, Optional: x.schema.Optional}, e.Apply("")
		if stars := e.Apply(nil); stars != nil {
			x.same = stars
		}
	case x.schema.Kind == plugin.List && x.schema.Elem.Kind == plugin.String:
		x.schema.Elem = text(true)
	default: // no mask fits the type
		x.schema.Optional, x.zero, x.same, x.read = true, nil, nil, nil
	}
	return x
}

func (e *Edit) elements(value any) any {
	list, ok := value.([]any)
	if !ok {
		return value
	}
	for i := range list {
		list[i] = e.Apply(list[i])
	}
	return list
}

// editOf returns the edit of a column, nil for none.
func (m *Maker) editOf(t *Table, c *Column) *Edit {
	if m.Edit == nil {
		return nil
	}
	return m.Edit(t, c)
}

// keyMask returns the mask of a column of the key, nil for none. Only a hash of text keeps different rows apart.
func (m *Maker) keyMask(t *Table, c *Column) (*Edit, error) {
	e := m.editOf(t, &Column{Name: c.Name, Type: &Type{Name: "text"}, Modifier: -1}) // a hash that is cut might not be unique
	if !e.masks() {
		return nil, nil
	}
	if x, ok := m.form(c.Type, c.Modifier); ok && (x.schema.Kind != plugin.String || e.Apply(nil) != nil) {
		return nil, fmt.Errorf("%s.%s is masked, but the key of each record would show it: name other columns in message.key.columns, "+
			"or, for text, use column.mask.hash.v2.SHA-256.with.salt.SALT, which hashes the key too", t, c.Name)
	}
	return e, nil
}

// failed returns the record of a row that cannot be read. It has the server's text of the columns that a record would
// have had, edited in the same way.
func (s *Shape) failed(cells []Cell, err error) *plugin.Record {
	shown := map[string]any{}
	for i := range s.fields {
		f := &s.fields[i]
		switch {
		case cells == nil || cells[f.at].Kind != Text || f.read == nil:
		case f.edit != nil:
			shown[f.name] = f.edit(cells[f.at].Text)
		default:
			shown[f.name] = cells[f.at].Text
		}
	}
	return &plugin.Record{
		Topic: s.Topic, Partition: plugin.AnyPartition, Value: plugin.Value{Data: shown}, Failed: fmt.Errorf("%s: %w", s.Table, err),
	}
}

// errEdited stands for an error whose text might quote the value.
var errEdited = errors.New("the value does not fit its schema, and is not shown because it is masked or truncated; " +
	"column.exclude.list leaves the column out")
