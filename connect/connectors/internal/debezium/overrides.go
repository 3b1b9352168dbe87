package debezium

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// OverridesKey lists the tables that a snapshot reads with a custom SELECT statement.
const OverridesKey = "snapshot.select.statement.overrides"

// Overrides are those statements, by schema.table.
type Overrides map[string]string

// NewOverrides reads the statements. A table that is listed without one is an error, because all its rows would be sent.
func NewOverrides(c plugin.Config) (Overrides, error) {
	all := Overrides{}
	for _, table := range c.List(OverridesKey) {
		statement := ""
		for name, value := range c.All() {
			if suffix, ok := strings.CutPrefix(name, OverridesKey+"."); ok && unquote(suffix) == unquote(table) {
				statement = trimStatement(value)
			}
		}
		if statement == "" {
			return nil, fmt.Errorf("%s lists %s without a statement: set %s.%s, or remove the table from the list", OverridesKey, table,
				OverridesKey, table)
		}
		all[unquote(table)] = statement
	}
	return all, nil
}

// ForTable returns the statement for a table, or "". Names are case-insensitive, as in the filters.
func (all Overrides) ForTable(table string) string {
	if statement, ok := all[table]; ok {
		return statement
	}
	for name, statement := range all {
		if strings.EqualFold(name, table) {
			return statement
		}
	}
	return ""
}

// trimStatement removes trailing semicolons, so that a statement can be used as a subquery.
func trimStatement(text string) string { return strings.TrimSpace(strings.TrimRight(text, "; \t\r\n")) }

// unquote turns "schema"."table" into schema.table.
func unquote(name string) string {
	return strings.NewReplacer(`""`, `"`, `"`, "").Replace(strings.TrimSpace(name))
}
