package dbtable

import (
	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// The kinds of writes.
const (
	Insert = sinkkeys.Insert
	Upsert = sinkkeys.Upsert
	Update = sinkkeys.Update

	Remove   = "delete"
	Truncate = "truncate"     // deletes all rows
	Stage    = "list keys of" // in a temporary table
	// Ensure inserts a row only if its key does not exist.
	Ensure = "insert missing row into"
)

// Statement writes the records of one kind that have the same fields into a table.
type Statement struct {
	Table           *Table
	Kind            string
	Names, Key      []string // of the records
	Absent          []int    // fields without a column; their values are null
	Whole           bool     // the records have a schema, and all of its fields
	Lacked          []string // fields that earlier records have had
	Clears, SetsKey bool
	Captured        bool     // the records are whole rows from change capture, or their deletions
	foldKey         *foldKey // nil until it is needed

	Params []Param
	Text   string // for one row; empty if there is nothing to write
	// head and tail surround row, the part of text that is repeated in MySQL's multi-row statements.
	head, row, tail string
}

// Param is a parameter of a statement.
type Param struct {
	Field  int
	Column *coerce.Column
	IsEnum bool
	Caveat *Caveat // nil if there is none, or its condition was raised

	// The column is known to round, respell or shorten values of these schemas, and may.
	Rounds, Respells, Shortens *plugin.Schema

	HadNull, FollowsNull bool // the last null for a NOT NULL column was in an optional field, and the column should allow it too
}

// Change holds the rows of consecutive records that share a statement.
type Change struct {
	*Statement
	Rows   int
	Values []any // the parameters, row after row
	folded bool  // it stands for several changes
}

// ValuesOf returns the parameters of n rows, starting at row.
func (c *Change) ValuesOf(row, n int) []any {
	return c.Values[row*len(c.Params) : (row+n)*len(c.Params)]
}

// Field is a field of a record, by its index, with its column.
type Field struct {
	Index int
	*database.Column
}

// NamesOf returns the names of the columns of some fields.
func NamesOf(fields []Field) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return names
}

// Caveat is a condition of a column that is raised at the first text to which it applies.
type Caveat struct {
	Applies         func(text string) bool
	Code, Predicate string
}

// Single returns a change that runs one statement.
func Single(t *Table, kind, text string, values ...any) *Change {
	params := make([]Param, len(values))
	for i := range params {
		params[i].Column = &coerce.Column{}
	}
	return &Change{Statement: &Statement{Table: t, Kind: kind, Text: text, Params: params}, Rows: 1, Values: values}
}
