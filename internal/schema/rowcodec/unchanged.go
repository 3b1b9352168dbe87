package rowcodec

import (
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/weirstream/weir/schema/data"
)

// columnsOf returns the fields of a struct or the entries of a map with string keys, and nothing for other values.
func columnsOf(v data.Value) iter.Seq2[string, data.Value] {
	return func(yield func(string, data.Value) bool) {
		switch x := v.Data.(type) {
		case data.Struct:
			for i, f := range v.Schema.Fields {
				if !yield(f.Name, data.Value{Schema: f.Schema, Data: x[i]}) {
					return
				}
			}
		case map[string]any:
			for name := range x {
				if column, _ := v.Field(name); !yield(name, column) {
					return
				}
			}
		}
	}
}

// refuseUnchanged returns an error if a value for a field of type any has a placeholder at any depth.
func (p *Plan) refuseUnchanged(v data.Value) error {
	for name, column := range columnsOf(v) {
		if err := p.refuseUnchanged(column); err != nil {
			return fmt.Errorf("column %s: %w", name, err)
		}
	}
	if p.toast.Matches(v.Schema, v.Data) {
		return ErrUnchanged
	}
	return nil
}

// dropUnchanged removes the placeholders from a row of an event that is read into a map.
func (p *Plan) dropUnchanged(row any, unchanged *[]string) {
	for name, column := range columnsOf(data.Value{Schema: p.Schema, Data: row}) {
		if !p.toast.Matches(column.Schema, column.Data) {
			continue
		}
		switch x := row.(type) {
		case data.Struct:
			x[p.Schema.Index(name)] = nil
		case map[string]any:
			delete(x, name)
		}
		if p.side == after {
			*unchanged = append(*unchanged, name)
			slices.Sort(*unchanged)
		}
	}
}

// copyEntries is CopyFields for maps with string keys. It replaces dst's map, which the event shares.
func copyEntries(dst, src reflect.Value, names []string) error {
	to, from := dst, src
	if isAny(dst.Type()) {
		to, from = dst.Elem(), src.Elem()
	}
	if to.Kind() != reflect.Map || from.Kind() != reflect.Map || to.Type() != from.Type() || to.Type().Key().Kind() != reflect.String {
		return fmt.Errorf("%v has no fields", dst.Type())
	}
	row := reflect.MakeMap(to.Type())
	for key, value := range to.Seq2() {
		row.SetMapIndex(key, value)
	}
	for _, name := range names {
		key := reflect.ValueOf(name).Convert(to.Type().Key())
		row.SetMapIndex(key, from.MapIndex(key))
	}
	dst.Set(row)
	return nil
}

// restoreEntries puts the placeholder back into a row that is written from a map.
func (c *Codec) restoreEntries(row map[string]any, elem *data.Schema, unchanged []string) error {
	for _, name := range unchanged {
		if row[name] = c.target.toast.For(elem); row[name] == nil {
			return fmt.Errorf("column %s: %w", name, ErrUnchanged)
		}
	}
	return nil
}
