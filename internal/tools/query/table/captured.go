package table

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/schema/data"
)

// Definition is what the latest rows of a captured table tell about it. It has the numbers of columns.
type Definition struct {
	Columns []int // in the table's order, without those that were dropped
	Key     []int // nil if it is unknown
	// Enums has the labels of each in their order, or nil if that is unknown.
	Enums map[int][]string
}

// Definition returns nil unless the table has the latest rows of a captured one.
func (t *Table) Definition() *Definition {
	current := slices.Clip(t.fields.current)
	hasEvents := t.shape.columns[Operation].Kinds&^cell.Set(cell.Null) != 0
	if !t.IsLatest || t.store != nil || !hasEvents && current == nil || t.IsOfUse(Value) {
		return nil
	}
	for _, c := range t.shape.columns[FirstField:] {
		if _, found := t.fields.isCurrent[c.Name]; !found { // it is of rows without a schema
			current = append(current, data.Field{Name: c.Name})
		}
	}
	d, isListed := &Definition{Key: t.keyColumns(), Enums: map[int][]string{}}, make([]bool, len(t.shape.columns))
	for _, f := range current {
		if column, found := t.shape.byName[f.Name]; found && !isListed[column] {
			d.Columns, isListed[column] = append(d.Columns, column), true
			if f.Schema != nil && f.Schema.Name == "io.debezium.data.Enum" {
				d.Enums[column] = labelsOf(f.Schema)
			}
		}
	}
	return d
}

// Dropped returns the columns that the captured table no longer has.
func (t *Table) Dropped() (columns []int) {
	for name, isCurrent := range t.fields.isCurrent {
		if column, found := t.shape.byName[name]; found && !isCurrent {
			columns = append(columns, column)
		}
	}
	return columns
}

// capturedFields are the fields of the captured layouts.
type capturedFields struct {
	current   []data.Field    // of the layouts that no other is known to follow
	isCurrent map[string]bool // for those of all layouts
}

func (h history) fields() capturedFields {
	all := capturedFields{isCurrent: map[string]bool{}}
	for _, l := range slices.SortedFunc(maps.Keys(h), func(a, b lineage) int { return cmp.Compare(a.name, b.name) }) {
		if !l.isCaptured {
			continue
		}
		for _, own := range slices.Backward(h[l]) {
			isCurrent := !slices.ContainsFunc(h[l], func(other layout) bool { return other.last.compare(&own.last) > 0 })
			for _, f := range own.row.Schema.Fields {
				if all.isCurrent[f.Name] = all.isCurrent[f.Name] || isCurrent; isCurrent {
					all.current = append(all.current, f)
				}
			}
		}
	}
	return all
}

// labelsOf returns nil if a part is there twice, since a label may have a comma. Any other such label is merely not found.
func labelsOf(enum *data.Schema) []string {
	labels := strings.Split(enum.Params["allowed"], ",")
	if len(slices.Compact(slices.Sorted(slices.Values(labels)))) < len(labels) {
		return nil
	}
	return labels
}

// keyColumns returns the columns that have the names of the key's fields, or nil if one has none.
func (t *Table) keyColumns() (columns []int) {
	schema := cmp.Or(t.shape.columns[Key].Schema, &data.Schema{})
	for _, f := range schema.Fields {
		column, found := t.shape.byName[f.Name]
		if !found {
			return nil
		}
		columns = append(columns, column)
	}
	return columns
}
