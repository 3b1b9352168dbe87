package catalog

import (
	"maps"
	"reflect"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// ProcessExact is Process for a record that may have exact values. One stays only while its field is unchanged: otherwise it would undo the transform in a sink,
// or reveal what a mask hides. Transforms need not know of it, so the rule also holds for those of users.
func (s *Stage) ProcessExact(r *plugin.Record) (*plugin.Record, error) {
	row, before := r.Exact()
	if row == nil && before == nil {
		return s.Process(r)
	}
	oldRow, oldBefore := rowsOf(r.Value)
	oldKey := fieldsOf(r.Key)
	r, err := s.Process(r)
	if r == nil {
		return nil, err
	}
	row, before = r.Exact() // DropHeaders may have removed them
	newRow, newBefore := rowsOf(r.Value)
	newKey := fieldsOf(r.Key)
	maps.DeleteFunc(row, func(name, _ string) bool { return oldKey.differs(newKey, name) })
	r.SetExact(follow(row, oldRow.with(oldKey), newRow.with(newKey)), follow(before, oldBefore, newBefore))
	return r, err
}

// fields is a copy of the fields of a struct or a map.
type fields struct {
	values map[string]any
	order  []string // of a struct
}

func fieldsOf(v plugin.Value) fields {
	f := fields{values: map[string]any{}}
	switch data := v.Data.(type) {
	case plugin.Struct:
		for i, field := range v.Schema.Fields {
			f.values[field.Name], f.order = data[i], append(f.order, field.Name)
		}
	case map[string]any:
		maps.Copy(f.values, data)
	}
	return f
}

// rowsOf returns the rows that [plugin.Record.Exact] is about.
func rowsOf(v plugin.Value) (row, before fields) {
	after, hasAfter := v.Field("after")
	old, hasBefore := v.Field("before")
	switch _, hasOp := v.Field("op"); {
	case !hasOp || !hasAfter && !hasBefore:
		return fieldsOf(v), fields{}
	case after.IsNull():
		return fieldsOf(old), fields{}
	}
	return fieldsOf(after), fieldsOf(old)
}

// with adds the fields of a key that a row lacks.
func (f fields) with(key fields) fields {
	values := maps.Clone(key.values)
	maps.Copy(values, f.values)
	return fields{values, f.order}
}

// differs reports whether both have a field, with different values.
func (f fields) differs(other fields, name string) bool {
	a, inF := f.values[name]
	b, inOther := other.values[name]
	return inF && inOther && !reflect.DeepEqual(a, b)
}

// only returns the names of the fields with a value that other lacks, in the order of the struct. The fields of a map have no order,
// so it returns none if there are several.
func (f fields) only(other fields, value any) (names []string) {
	for name, v := range f.values {
		if _, shared := other.values[name]; !shared && reflect.DeepEqual(v, value) {
			names = append(names, name)
		}
	}
	if len(names) > 1 && f.order == nil {
		return nil
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Index(f.order, a) - slices.Index(f.order, b) })
	return names
}

// follow returns the exact values of the fields that are unchanged, under their new names. Fields count as renamed if as many with
// their value have appeared as have gone.
func follow(values map[string]string, from, to fields) map[string]string {
	kept := map[string]string{}
	for name, text := range values {
		value, had := from.values[name]
		if _, has := to.values[name]; had && has && !from.differs(to, name) {
			kept[name] = text
		}
		if gone, added := from.only(to, value), to.only(from, value); len(gone) == len(added) && slices.Contains(gone, name) {
			kept[added[slices.Index(gone, name)]] = text
		}
	}
	return kept
}
