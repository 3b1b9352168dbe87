package sqlcatalog

import (
	"context"
	"fmt"
)

// Objects is what a database has besides the columns of its tables.
type Objects struct {
	Tables    map[[2]string]*TableObjects // by schema and name
	Sequences []Sequence
	Others    []Other // those that belong to no table
}

// TableObjects is what belongs to one table.
type TableObjects struct {
	Indexes     []Index // in SQLite without a primary key that is the rowid
	ForeignKeys []ForeignKey
	Checks      []Check // SQLite shows them only in Definition
	Others      []Other
	Definition  string // in SQLite, the statement that creates the table
}

// FormerKeyPrefix begins the name of an index by which the JDBC sink finds rows by a table's former key. It is neither the source's nor the
// user's, and the sink has no use for it once it has caught up.
const FormerKeyPrefix = "weir_former_key_"

// Index describes an index.
type Index struct {
	Name            string
	Unique, Primary bool
	Parts           []IndexPart
	Method          string // such as gin or fulltext; "" for one that finds equal values
	Partial         bool
	Predicate       string // of a partial index, except in SQLite
	// Definition has the expressions among its parts. In SQLite, it is the statement that creates the index, or "" for that of a constraint.
	Definition string

	// These are set for PostgreSQL.
	Constraint bool // it belongs to a constraint with its name
	Deferrable bool
	NullsEqual bool // NULLS NOT DISTINCT
}

// IndexPart is a column or an expression of an index.
type IndexPart struct {
	Column      string // "" for an expression
	Prefix      int    // in MySQL, how many characters or bytes are indexed; 0 for all
	Descending  bool
	IgnoresCase bool // in MySQL, see the column's collation
}

// ForeignKey describes a foreign key.
type ForeignKey struct {
	Name               string // "" in SQLite
	Columns            []string
	Parent             [2]string
	ParentColumns      []string // in SQLite, "" stands for a column of the primary key
	OnUpdate, OnDelete string   // as SQL, such as CASCADE or NO ACTION

	// These are set for PostgreSQL.
	Deferrable, Deferred bool
	Unusual              bool // it has several columns and MATCH FULL, or an action for only some of them
}

// Check describes a check constraint.
type Check struct {
	Name        string
	Expression  string
	Column      string // if it belongs to the domain of this column, which the expression calls VALUE
	Unvalidated bool
}

// Sequence describes a sequence. The numbers are decimal.
type Sequence struct {
	Name                       [2]string
	Start, Min, Max, Increment string
	Cycles                     bool
	Owner                      [2]string // in PostgreSQL, the table with which it is dropped
}

// Other is an object that is known only by its name, such as a view or a trigger.
type Other struct {
	Kind         string // in lower case
	Schema, Name string
	Uses         [][2]string // the tables and views that a view reads
	Definition   string      // in SQLite
}

// Of returns the objects of a table.
func (o *Objects) Of(schema, table string) *TableObjects {
	name := [2]string{schema, table}
	if o.Tables[name] == nil {
		o.Tables[name] = &TableObjects{}
	}
	return o.Tables[name]
}

// objectQuery is a query whose rows begin with a schema and a table, and the function that gets the other values of each.
type objectQuery struct {
	subject, text string
	add           func(t *TableObjects, row []string) error
}

func (o *Objects) read(ctx context.Context, q Query, queries ...objectQuery) error {
	for _, query := range queries {
		rows, err := q(ctx, query.text)
		for i := 0; i < len(rows) && err == nil; i++ {
			err = query.add(o.Of(rows[i][0], rows[i][1]), rows[i][2:])
		}
		if err != nil {
			return fmt.Errorf("read the %s: %w", query.subject, err)
		}
	}
	return nil
}

// addIndexPart appends a part to the last index, or to a new one if that has another name.
func (t *TableObjects) addIndexPart(index Index, part IndexPart) {
	if n := len(t.Indexes); n == 0 || t.Indexes[n-1].Name != index.Name {
		t.Indexes = append(t.Indexes, index)
	}
	last := &t.Indexes[len(t.Indexes)-1]
	last.Parts = append(last.Parts, part)
}

// addForeignKeyColumn takes a row of a name, the position from 1, a column, the parent's schema, table and column, and the two actions.
func addForeignKeyColumn(t *TableObjects, row []string) error {
	if row[1] == "1" || len(t.ForeignKeys) == 0 {
		t.ForeignKeys = append(t.ForeignKeys, ForeignKey{Name: row[0], Parent: [2]string{row[3], row[4]}, OnUpdate: row[6], OnDelete: row[7]})
	}
	k := &t.ForeignKeys[len(t.ForeignKeys)-1]
	k.Columns, k.ParentColumns = append(k.Columns, row[2]), append(k.ParentColumns, row[5])
	return nil
}

func addCheck(t *TableObjects, row []string) error {
	var c Check
	err := scan(row, &c.Name, &c.Expression, &c.Column, &c.Unvalidated)
	t.Checks = append(t.Checks, c)
	return err
}

func addOther(t *TableObjects, row []string) error {
	t.Others = append(t.Others, Other{Kind: row[0], Name: row[1]})
	return nil
}
