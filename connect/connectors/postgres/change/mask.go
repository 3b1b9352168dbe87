package change

import (
	"errors"
	"fmt"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
)

// masks reports whether an edit hides values, as opposed to shortening them.
func (e *Edit) masks() bool { return e != nil && e.Params["masked"] == "true" && e.Apply != nil }

// apply returns the codec of a column whose values are edited. Editing the codec rather than the records means that
// nothing bypasses the edit: defaults, array elements and errors all come from the codec.
func (e *Edit) apply(x codec) codec {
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

func (e *Edit) values(x codec) codec {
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
			x.placeholder = stars
		}
	case x.schema.Kind == plugin.List && x.schema.Elem.Kind == plugin.String:
		x.schema.Elem = text(true)
	default: // no mask fits the type
		x.schema.Optional, x.zero, x.placeholder, x.read = true, nil, nil, nil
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

// keyMask returns the mask for a key column, or nil. Only a hash of text keeps keys distinct.
func (m *Maker) keyMask(t *Table, c *Column) (*Edit, error) {
	e := m.editOf(t, &Column{Name: c.Name, Type: &Type{Name: "text"}, Modifier: -1}) // a truncated hash might not be unique
	if !e.masks() {
		return nil, nil
	}
	if x, ok := m.codec(c.Type, c.Modifier); ok && (x.schema.Kind != plugin.String || e.Apply(nil) != nil) {
		return nil, fmt.Errorf("%s.%s is masked, but the key of each record would show it: name other columns in message.key.columns, "+
			"or, for text, use column.mask.hash.v2.SHA-256.with.salt.SALT, which hashes the key too", t, c.Name)
	}
	return e, nil
}

// failed returns the record for a row that cannot be converted. It holds the server's text for the included columns,
// with the same edits applied.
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

// errEdited replaces an error whose text might quote the value.
var errEdited = errors.New("the value does not fit its schema, and is not shown because it is masked or truncated; " +
	"omit the column with column.exclude.list")
