package catalog

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

// NewMaker returns the record builder for a task.
func NewMaker(s *config.Settings, t plugin.Task, version string) *change.Maker {
	c, e := s.Config, debezium.NewEvents(s.Config, "postgresql", t.Number)
	m := change.Maker{
		Format: change.Format{
			Decimals: c.String("decimal.handling.mode"), Times: c.String("time.precision.mode"), Binary: c.String("binary.handling.mode"),
			Intervals: c.String("interval.handling.mode"), Hstore: c.String("hstore.handling.mode"), Unknown: strings.ToLower(c.String("include.unknown.datatypes")),
			MoneyDigits: int(c.Int("money.fraction.digits")), Placeholder: c.String("unavailable.value.placeholder"),
		},
		Server: e.Server, Delimiter: e.Delimiter, Database: c.String("database.dbname"), Version: version,
		Headers: e.Headers, Tombstones: e.Tombstones, Skip: e.Skip, NameMode: e.NameMode, FieldMode: e.FieldMode,
		Keep: func(t *change.Table, column string) bool { return IncludesColumn(s, t, column) },
	}
	if len(s.Edits) > 0 {
		m.Edit = func(t *change.Table, c *change.Column) *change.Edit { return editOf(s, t, c) }
	}
	return change.NewMaker(m)
}

// IncludesColumn reports whether record values include a column.
func IncludesColumn(s *config.Settings, t *change.Table, column string) bool {
	names := s.ColumnNames(t.String(), column)
	return s.Columns.Includes(names[0]) && !slices.ContainsFunc(names, s.Columns.Excludes)
}

// generatedInputs is an expression for the columns that each generated column of table c is computed from, as JSON. It takes no lock.
const generatedInputs = `(SELECT jsonb_object_agg(g.attname, ARRAY(SELECT u.attname FROM pg_attribute u
		WHERE u.attrelid = c.oid AND e.adbin::text LIKE '%:varattno ' || u.attnum || ' %'))
	FROM pg_attribute g JOIN pg_attrdef e ON e.adrelid = g.attrelid AND e.adnum = g.attnum WHERE g.attrelid = c.oid AND g.attgenerated <> '')`

// editOf returns the mask or truncation configured for a column, or nil.
func editOf(s *config.Settings, t *change.Table, c *change.Column) *change.Edit {
	if t.String() == s.Signals && !s.Captures(t.Schema, t.Name) {
		return nil
	}
	return (*change.Edit)(s.Edits.ForColumn(s.ColumnNames(t.String(), c.Name), length(c.Type, c.Modifier)))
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
func SetKey(s *config.Settings, t *change.Table) error {
	names := make([]string, len(t.Columns))
	for i := range t.Columns {
		names[i] = t.Columns[i].Name
	}
	if key, _ := s.KeyColumns.ForTable(t.String(), names); key != nil {
		t.Key = key
		return nil
	}
	for _, name := range t.Key {
		if s.Captures(t.Schema, t.Name) && slices.ContainsFunc(s.ColumnNames(t.String(), name), s.Columns.Excludes) {
			return debezium.ExcludedKey(t.String(), name)
		}
	}
	return nil
}
