// Package sqlcatalog reads the columns and the unique keys of tables, and the other [Objects], from the catalogs of PostgreSQL, MariaDB,
// MySQL and SQLite. The connectors and weir copy all use it, so they agree on what a table is. It imports no driver.
package sqlcatalog

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
)

// Table describes a table or a view.
type Table struct {
	Schema, Name string // Schema is the database in MySQL, and empty in SQLite
	Columns      []Column
	Keys         []Key // the primary key first, then by name
	Inherited    bool  // other tables inherit from it, and its keys do not cover their rows
}

// Shape is the part of a column that decides how its values are read and written. It is comparable.
type Shape struct {
	Name string
	// Number is PostgreSQL's attnum, which a column keeps until it is dropped. It is 0 in other databases.
	Number   int
	Kind     string // the type in lower case, without its modifiers; a domain is replaced by its type
	Declared string // the type with its modifiers, such as numeric(9,2)[]; all domains are replaced by their types
	// Precision and Scale are the digits of a decimal, or 0 if it has no limit.
	Precision, Scale int
	Digits           int    // of the fraction of a second, in a timestamp and in MySQL's time
	Unsigned         bool   // in MySQL
	Collation        string // in MySQL

	Nullable           bool // never in a primary key, although SQLite may have nulls there
	UnvalidatedNotNull bool // it is NOT NULL, but the constraint was not validated for existing rows
	Key                int  // position in the primary key, from 1; 0 for none
	HasDefault         bool // it has a default value, or numbers the rows
	AutoIncrement      bool
	Generated          bool // the database computes it, and it cannot be written
	Identity           bool // GENERATED ALWAYS AS IDENTITY: an INSERT needs OVERRIDING SYSTEM VALUE, and an UPDATE fails
}

// NeverNull reports whether no row has a null in the column.
func (s Shape) NeverNull() bool { return !s.Nullable && !s.UnvalidatedNotNull }

// Column describes a column.
type Column struct {
	Shape
	Default    string // as SQL, except that MySQL, unlike MariaDB, shows a constant without quotes
	Expression string // of a generated column; SQLite does not show it
	Comment    string

	// These are set for MariaDB and MySQL.
	Length int    // the limit of characters or bytes
	Extra  string // attributes such as DEFAULT_GENERATED and INVISIBLE
	Marked bool   // as PRI: it is in the primary key, or in the unique index that stands in for that

	// These are set for PostgreSQL.
	TypeOID       uint32
	Modifier      int32
	NotNullDomain int       // 1 if its type is a domain with NOT NULL, 2 if the type of that domain is, and so on; 0 for none
	Dimensions    int       // 0 unless it is an array; values may have more than are declared
	Base          [2]string // the schema and the name of the type beneath all domains and arrays
	Composite     bool      // that is a composite type
	Labels        []string  // if that is an enum
	Sequence      [2]string // the schema and the name of the sequence that its identity or its default uses
	DomainDefault string    // the default of its type, as SQL
}

// Key is a unique index that holds for all rows, so it is neither partial nor invalid.
type Key struct {
	Name     string
	OID      uint32   // in PostgreSQL
	Columns  []string // with "" for an expression, and without those of INCLUDE
	Primary  bool
	Identity bool // the server's log identifies rows by it: it is PostgreSQL's replica identity, or has MySQL's marked columns
	Sorted   bool // it has whole values, in the order in which both ORDER BY and the comparison operators put them
}

// Column returns the column with exactly this name, or nil.
func (t *Table) Column(name string) *Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

// Identifies reports whether a key consists of columns without nulls. A unique index lets any number of rows have a null.
func (t *Table) Identifies(k Key) bool {
	return !slices.ContainsFunc(k.Columns, func(name string) bool { c := t.Column(name); return c == nil || !c.NeverNull() })
}

// RowKeys returns the keys that identify a row, in the order in which change capture prefers them.
func (t *Table) RowKeys() (keys []Key) {
	preferred := 0
	for _, k := range t.Keys {
		switch {
		case !t.Identifies(k):
		case k.Primary || k.Identity:
			keys = slices.Insert(keys, preferred, k)
			preferred++
		default:
			keys = append(keys, k)
		}
	}
	return keys
}

// Scope selects what to read. The zero value selects all tables, except for PostgreSQL's partitions and system catalogs. In MySQL
// those are the tables and views of the current database.
type Scope struct {
	Schema, Name string // one table or view; without Schema, the one that a statement would find
	OID          uint32 // one table of PostgreSQL
	// Details asks PostgreSQL for Expression, Labels, Sequence and DomainDefault. Only then may it wait for a lock on a table.
	Details bool
}

// A Reader describes the tables in a scope with at most two queries, and omits those without a column that the user can see. It
// prepares no named statement and starts no transaction, so it works inside the caller's and behind a pooler.
type Reader func(context.Context, Query, Scope) ([]Table, error)

// Table describes the one table of a scope. The result has no columns if there is no such table.
func (read Reader) Table(ctx context.Context, q Query, s Scope) (Table, error) {
	if s.Name == "" && s.OID == 0 {
		return Table{}, nil
	}
	found, err := read(ctx, q, s)
	if err != nil || len(found) == 0 {
		return Table{}, err
	}
	return found[0], nil
}

// A Query runs a statement, and returns its rows as text, with "" for NULL.
type Query func(ctx context.Context, statement string, args ...any) ([][]string, error)

// Querier is a database, a connection or a transaction of database/sql.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Through returns the Query for a Querier.
func Through(q Querier) Query {
	return func(ctx context.Context, statement string, args ...any) (all [][]string, err error) {
		rows, err := q.QueryContext(ctx, statement, args...)
		if err != nil {
			return nil, err
		}
		defer func() { _ = rows.Close() }() // Err reports failures
		names, err := rows.Columns()
		for err == nil && rows.Next() {
			row, targets := make([]string, len(names)), make([]any, len(names))
			for i := range row {
				targets[i] = (*text)(&row[i])
			}
			all, err = append(all, row), rows.Scan(targets...)
		}
		return all, cmp.Or(err, rows.Err())
	}
}

type text string

// Scan implements sql.Scanner.
func (t *text) Scan(value any) error {
	var s sql.NullString
	err := s.Scan(value)
	*t = text(s.String)
	return err
}

// result collects the tables of a scope.
type result struct {
	Query
	tables []Table
	places map[[2]string]int
}

// each runs a query whose rows begin with a schema and a table, and passes that table and the other values to add.
func (r *result) each(ctx context.Context, statement string, args []any, add func(*Table, []string) error) error {
	rows, err := r.Query(ctx, statement, args...)
	for i := 0; i < len(rows) && err == nil; i++ {
		name := [2]string(rows[i])
		if _, known := r.places[name]; !known {
			r.places[name], r.tables = len(r.tables), append(r.tables, Table{Schema: name[0], Name: name[1]})
		}
		err = add(&r.tables[r.places[name]], rows[i][2:])
	}
	return err
}

// scan stores the values of a row. All but strings and Booleans are read as JSON, and NULL leaves a target as it is.
func scan(row []string, targets ...any) error {
	for i, value := range row {
		switch target := targets[i].(type) {
		case *string:
			*target = value
		case *bool:
			*target = value == "1" || value == "t" || value == "true"
		default:
			if err := json.Unmarshal([]byte(cmp.Or(value, "null")), target); err != nil {
				return fmt.Errorf("value %q of the catalog: %w", value, err)
			}
		}
	}
	return nil
}

// addKeyColumn takes a row of an index, a column, and whether that is primary and sorted. The rows of an index are adjacent.
func addKeyColumn(t *Table, row []string) error {
	if n := len(t.Keys); n == 0 || t.Keys[n-1].Name != row[0] {
		t.Keys = append(t.Keys, Key{Name: row[0], Primary: row[2] == "1", Sorted: true})
	}
	k := &t.Keys[len(t.Keys)-1]
	k.Columns, k.Sorted = append(k.Columns, row[1]), k.Sorted && row[3] == "1"
	if c := t.Column(row[1]); c != nil && k.Primary {
		c.Key = len(k.Columns)
	}
	return nil
}
