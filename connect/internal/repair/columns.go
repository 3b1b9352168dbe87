package repair

import "github.com/weirstream/weir/connect/plugin"

// column is a field with the result of typeOf.
type column struct {
	name string
	kind columnType
}

type columnType struct {
	plain   plugin.Kind
	logical string
}

// typeOf returns the type of a field, without the width of a number.
func typeOf(s *plugin.Schema) columnType {
	t := columnType{s.Kind, logicalType(s)}
	switch s.Kind {
	case plugin.Int8, plugin.Int16, plugin.Int32:
		t.plain = plugin.Int64
	case plugin.Float32:
		t.plain = plugin.Float64
	default:
	}
	return t
}

// absences knows when the records of a table have last lacked each column.
//
// A sink empties a column in all rows when a record lacks it, and may when its type has changed. If the column comes back, as when a user
// takes back column.exclude.list, the records from before are equal to the table, but no longer prove that copies have its values.
type absences struct {
	latest int64 // of any record
	lacked map[column]int64
}

// note takes the schema of a record's row, or nil. The records may come in any order, and their times are positive.
func (a *absences) note(schema *plugin.Schema, at int64) {
	if schema == nil {
		return
	}
	if a.lacked == nil {
		a.lacked = map[column]int64{}
	}
	for _, f := range schema.Fields {
		if _, known := a.lacked[column{f.Name, typeOf(f.Schema)}]; !known {
			a.lacked[column{f.Name, typeOf(f.Schema)}] = a.latest
		}
	}
	if a.latest = max(a.latest, at); len(a.lacked) == len(schema.Fields) {
		return
	}
	for c, before := range a.lacked {
		if i := schema.Index(c.name); at > before && (i < 0 || typeOf(schema.Fields[i].Schema) != c.kind) {
			a.lacked[c] = at
		}
	}
}

// last returns the time of the last record that lacks a column in which a row has a value, or 0.
func (a *absences) last(row plugin.Value) (at int64) {
	values, _ := row.Data.(plugin.Struct)
	for i, value := range values {
		f := row.Schema.Fields[i]
		lacked, known := a.lacked[column{f.Name, typeOf(f.Schema)}]
		if !known {
			lacked = a.latest
		}
		if value != nil {
			at = max(at, lacked)
		}
	}
	return at
}
