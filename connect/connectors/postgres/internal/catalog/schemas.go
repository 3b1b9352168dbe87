package catalog

import (
	"fmt"
	"math"
	"regexp"
	"slices"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/fill"
)

// Amend adds to the schemas of a new shape what only the table's layout knows: the first defaults of the key, and the fills of added
// columns. columns has an entry for each of the shape's, which may be nil. Amend returns those whose fill a schema cannot hold.
//
// Package change knows no layouts, so its schemas and values are reached through a record.
func Amend(m *change.Maker, shape *change.Shape, columns []*continuity.Column) (unfit []*continuity.Column) {
	keepKeyDefaults(m, shape, columns)
	for i, f := range columns {
		if f != nil && f.Added && !stateFill(m, shape, i, f) && f.Fill != nil {
			unfit = append(unfit, f)
		}
	}
	return unfit
}

// recordOf returns the record of a row that is null but for its first cell. It is empty if that cannot be converted.
func recordOf(shape *change.Shape, first *string) *plugin.Record {
	cells := slices.Repeat([]change.Cell{{Kind: change.Null}}, len(shape.Table.Columns))
	if first != nil {
		cells[0] = change.Cell{Kind: change.Text, Text: *first}
	}
	if all := shape.Append(nil, &change.Moment{}, change.Read, nil, cells); len(all) > 0 && all[0].Failed == nil {
		return all[0]
	}
	return &plugin.Record{}
}

func keepKeyDefaults(m *change.Maker, shape *change.Shape, columns []*continuity.Column) {
	first := *shape.Table
	first.Columns = slices.Clone(first.Columns)
	for i, f := range columns {
		if f != nil && f.KeyDefault != nil {
			first.Columns[i].Default = *f.KeyDefault
		}
	}
	if !shape.Keyed() || slices.Equal(first.Columns, shape.Table.Columns) {
		return
	}
	if former, err := m.Shape(&first); err == nil { // no default makes it fail
		copy(recordOf(shape, nil).Key.Schema.Fields, recordOf(former, nil).Key.Schema.Fields)
	}
}

// convert returns a column's value as the only field of a row. The row has no field if records omit the column, and is null if the text
// does not fit.
func convert(m *change.Maker, t *change.Table, i int, text *string) (row plugin.Value) {
	column := t.Columns[i]
	column.Required = false
	if shape, err := m.Shape(&change.Table{Schema: t.Schema, Name: t.Name, Columns: []change.Column{column}}); err == nil {
		row, _ = recordOf(shape, text).Value.Field("after")
	}
	return row
}

var substituteDefault = regexp.MustCompile(`^(1970-01-01[ 0:+]*|0{8}-[0-]+)$`)

// stateFill states the fill of a column if a sink would take another from the schema. It reports whether the schema can hold it.
func stateFill(m *change.Maker, shape *change.Shape, i int, f *continuity.Column) bool {
	row := convert(m, shape.Table, i, f.Fill)
	values, ok := row.Data.(plugin.Struct)
	if len(values) == 0 {
		return ok
	}
	field := row.Schema.Fields[0]
	if field.Schema.Name == change.ZonedTimeName && f.Fill != nil && change.ExactZonedClock(*f.Fill) != "" {
		values[0] = change.ExactZonedClock(*f.Fill) // the older rows have no records whose headers could carry the offset
	}
	after, _ := recordOf(shape, nil).Value.Field("after")
	zero, _ := after.Field(field.Name)
	s := zero.Schema
	if f.Fill == nil && f.Unfilled { // as for a computed default
		allowAbsence(s, zero.Data)
	}
	return field.Schema.Params["leading.zeros"] == "" && (impliesFill(s, values[0], f.Fill) || setFill(s, values[0]))
}

// impliesFill reports whether a sink takes the right fill from a schema's default. It ignores the epoch and the zero UUID, which stand
// for computed defaults.
func impliesFill(s *plugin.Schema, value any, text *string) bool {
	if value == nil || s.Default == nil {
		return value == nil && s.Default == nil
	}
	isSubstitute := text != nil && substituteDefault.MatchString(*text)
	return !isSubstitute && fmt.Sprint(value) == fmt.Sprint(s.Default)
}

// setFill states a fill.
func setFill(s *plugin.Schema, value any) bool {
	if !fill.Set(s, value) {
		return false
	}
	allowAbsence(s, value)
	return true
}

// allowAbsence gives a new field a default or makes it optional. Otherwise the schema could not read older records, and a registry would
// refuse it.
func allowAbsence(s *plugin.Schema, value any) {
	if value != nil && !s.Optional && s.Default == nil {
		if s.Optional = !fitsDefault(s, value); !s.Optional {
			s.Default = value
		}
	}
}

// fitsDefault reports whether all converters can write a value as a default.
func fitsDefault(s *plugin.Schema, value any) bool {
	switch v := value.(type) {
	case float32:
		return fitsDefault(s, float64(v))
	case float64:
		return !math.IsNaN(v) && !math.IsInf(v, 0)
	case []any:
		return len(v) == 0
	}
	return s.Kind != plugin.Object && s.Elem == nil
}
