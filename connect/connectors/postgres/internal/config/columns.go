package config

import (
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
)

// SetAncestors records the tables that a table is a partition of or inherits from. A column that is hidden in an
// ancestor is hidden in the table too, because queries on the ancestor return the table's rows.
func (s *Settings) SetAncestors(table string, ancestors []string) { s.ancestors[table] = ancestors }

// columnNames returns the names that the configuration may have for a column.
func (s *Settings) columnNames(t *change.Table, column string) []string {
	names := []string{t.String() + "." + column}
	for _, ancestor := range s.ancestors[t.String()] {
		names = append(names, ancestor+"."+column)
	}
	return names
}

// IncludesColumn reports whether record values include a column.
func (s *Settings) IncludesColumn(t *change.Table, column string) bool {
	names := s.columnNames(t, column)
	return s.Columns.Includes(names[0]) && !slices.ContainsFunc(names, s.Columns.Excludes)
}

// editOf returns the mask or truncation configured for a column, or nil.
func (s *Settings) editOf(t *change.Table, c *change.Column) *change.Edit {
	if t.String() == s.Signals && !s.Captures(t.Schema, t.Name) {
		return nil
	}
	return (*change.Edit)(s.Edits.ForColumn(s.columnNames(t, c.Name), length(c.Type, c.Modifier)))
}

// length returns a type's maximum length in characters, or -1 if it is unlimited.
func length(t *change.Type, modifier int32) int {
	switch {
	case t.Base != nil:
		return length(t.Base, max(t.Modifier, modifier))
	case t.Element != nil:
		return length(t.Element, modifier)
	case (t.Name == "varchar" || t.Name == "bpchar") && modifier >= 4:
		return int(modifier) - 4
	}
	return -1
}

// SetKey applies message.key.columns to a table. It fails if the key would show a column that column.exclude.list hides.
func (s *Settings) SetKey(t *change.Table) error {
	names := make([]string, len(t.Columns))
	for i := range t.Columns {
		names[i] = t.Columns[i].Name
	}
	if key, _ := s.KeyColumns.ForTable(t.String(), names); key != nil {
		t.Key = key
		return nil
	}
	for _, name := range t.Key {
		if s.Captures(t.Schema, t.Name) && slices.ContainsFunc(s.columnNames(t, name), s.Columns.Excludes) {
			return fmt.Errorf("column.exclude.list has %s.%s, but the key of each record would show it: "+
				"list the key columns in message.key.columns, including this one if keys may contain it", t, name)
		}
	}
	return nil
}
