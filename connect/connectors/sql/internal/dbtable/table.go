// Package dbtable has the tables of the JDBC sink as each database sees them: their descriptions, the text of statements, and the fastest way
// to execute a list of changes that has the effect of one after the other. It knows nothing of records.
package dbtable

import (
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// Table is the description of a table at one version.
type Table struct {
	database.Table // as requested; PostgreSQL may have truncated the name
	version        string
	Columns        []database.Column
	Types          map[string]*coerce.Column // by the name of the column
	Statements     []*Statement              // cache of the most recent statements
	LongNames      map[string]string         // maps a column to the field whose name was truncated to it
	Units          map[string]string         // by field, the time schemas that have been checked
	IsBase64       map[string]bool           // by field, whether text without a schema has proved not to be hexadecimal
	uniqueKeys     []sqlcatalog.Key
	Owned          bool      // the sink has created it, and lets it evolve although auto.evolve is not set
	GotSnapshot    bool      // since it was described
	HidesKeys      bool      // it is a view, or the user may not see its indexes
	rowSecurity    bool      // PostgreSQL's policies apply to the sink
	inherited      bool      // other tables in PostgreSQL inherit from it
	mayRoute       bool      // a trigger or a rule may write its rows to those
	Effects        *Effects  // nil until a captured change has arrived
	bulk           bulkState // for PostgreSQL

	// These are set for MariaDB and MySQL.
	Engine   string // set only if the engine has no transactions
	MaxValue int    // in bytes

	Deleted *plugin.Schema // of the last delete event, all of whose columns the table has
}

// Effects are the triggers and the foreign keys of a table.
type Effects struct {
	database.Effects
	ReadAt time.Time
}

// OwnsKey reports whether the table has no primary key, or one that it fills by itself. Such a key does not come from a source, and
// updates and deletions find their rows by other columns.
func (t *Table) OwnsKey(recordKey []string) bool {
	return !slices.ContainsFunc(t.Columns, func(c database.Column) bool {
		// SQLite numbers the rows of an INTEGER PRIMARY KEY. The tables that the sink creates declare it NOT NULL.
		isRowID := c.IsSQLite && c.Kind == "integer" && len(t.PrimaryKey()) == 1 && !strings.Contains(t.version, `" INTEGER NOT NULL`)
		return c.Key > 0 && (slices.Contains(recordKey, c.Name) || !c.AutoIncrement && !c.Identity && !c.HasDefault && !isRowID)
	})
}

// PrimaryKey returns the columns of that key in their order.
func (t *Table) PrimaryKey() (names []string) {
	for _, c := range slices.SortedFunc(slices.Values(t.Columns), func(a, b database.Column) int { return a.Key - b.Key }) {
		if c.Key > 0 {
			names = append(names, c.Name)
		}
	}
	return names
}

// IsUnique reports whether some columns are exactly those of a unique key.
func (t *Table) IsUnique(columns []string) bool {
	return slices.ContainsFunc(t.uniqueKeys, func(k sqlcatalog.Key) bool { return SameColumns(k.Columns, columns) }) ||
		SameColumns(t.PrimaryKey(), columns)
}

// SameColumns reports whether two lists have the same names, in any order.
func SameColumns(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
