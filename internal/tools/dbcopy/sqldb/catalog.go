package sqldb

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// Catalog describes a database.
type Catalog struct {
	Kind      Kind
	MariaDB   bool
	Identity  string // equal only for two connections to the same database
	Namespace string // the schema or the database of a table whose name is not qualified
	FoldsCase bool   // the names of tables are not case-sensitive

	Tables    []*Table // sorted by name; without views, partitions and Weir's own tables
	Internal  []*Table // Weir's own tables
	Sequences []Sequence

	// MySQL shows a user only the objects for which it has privileges.
	MayHideTables, MayHideTriggers bool
	MayHideRoutines, MayHideEvents bool
	HasLargeObjects                bool // in PostgreSQL
	// MoneyScale is the number of decimals of PostgreSQL's money, which a session reads as if it were 2. It is 2 in the other databases.
	MoneyScale int
	// Lacking has the privileges that the user lacks on each sequence of PostgreSQL, of SELECT and UPDATE.
	Lacking map[Sequence][]string
	// MissingGrants has the statements that would let the user write the tables, and create more. In PostgreSQL, each table has its own.
	MissingGrants []string

	Schemas    map[string]bool
	Types      map[string]bool // of PostgreSQL, by their quoted and qualified names
	Collations map[string]bool // of MySQL

	byName    map[string][]*Table // by the lower case of their unqualified names; nil in a catalog that was not read
	spellings map[Name]Name       // see [Selection.Match]
}

// Name is the name of a table. Schema is the database in MySQL, and empty in SQLite.
type Name struct{ Schema, Table string }

// String returns the qualified name without quotes.
func (n Name) String() string {
	if n.Schema == "" {
		return n.Table
	}
	return n.Schema + "." + n.Table
}

// The tables that Weir keeps in a target.
const (
	OffsetsTable   = "weir_offsets"
	PositionsTable = "weir_positions"
	TriggersTable  = "weir_triggers"
	LedgerTable    = "weir_schema"
	LoadsTable     = "weir_loads"
)

// IsInternal reports whether a name is that of one of Weir's own tables.
func IsInternal(table string) bool {
	return slices.Contains([]string{OffsetsTable, PositionsTable, TriggersTable, LedgerTable, LoadsTable}, table)
}

// Table describes a table.
type Table struct {
	Name         Name
	Columns      []*Column
	Keys         []Key      // the unique indexes of whole columns that cannot be null, the one that change capture uses first
	Uniques      [][]string // the columns of all unique indexes that are not partial
	Rows         int64      // an estimate, or 0
	Partitioned  bool       // in PostgreSQL
	PartlyRemote bool       // one of its partitions is a foreign table
	Versioned    bool       // MariaDB keeps the history of its rows
	ReadsLock    bool       // its engine makes writers wait for a query
	Comment      string     // in SQLite, its whole definition
	HidesColumns bool       // from this user
	Created      bool       // by the copy; [DB.Catalog] does not know that

	Owner        string   // in PostgreSQL
	MissingGrant string   // the statement that would let the user read and write it, or ""
	Uncapturable string   // why its changes are not in the server's log, or ""
	Remedy       string   // the statement that changes that, or ""
	Triggers     []string // those that run even when a replica writes

	// PostgreSQL finds it without its schema. The copied schema can put another one first on the search path, such as the user's own.
	isOnPath bool
}

// Key is a unique index.
type Key struct {
	Columns []string
	Sorted  bool // it can be read in order, from any of its values
}

// Class says how the text of a value is read.
type Class int8

// The classes. A type that has no class of its own is Text.
const (
	Text Class = iota
	Number
	Float32
	Float64
	Bool
	Money
	Bits
	Bytes
	Date
	Timestamp
	Time
	Interval
	UUID
	JSON
	Hstore
	Geometry
	Untyped // a column of SQLite without a type
)

// Column describes a column. A domain is described as its base type.
type Column struct {
	Name     string
	Type     string // the name in the catalog, such as int4 or varchar; for an array that of its elements
	Declared string // as in CREATE TABLE, without the brackets of an array
	Class    Class
	// Dimensions is 0 unless the column is an array. It is only declared, and values may have more.
	Dimensions int
	// Length is the limit of characters, bytes or bits, or the precision of a decimal. It is 0 if there is none.
	Length  int
	Scale   int // the digits after the point, also of seconds
	NotNull bool

	Generated string   // its expression, or ""
	Sequence  Sequence // from which it gets its values, if any
	Collation string   // in MySQL
	Unique    bool     // it is part of a unique index
	TypeName  Name     // in PostgreSQL, of a type that is not built in
	Labels    []string // of an enum of PostgreSQL

	Details *sqlcatalog.Column // as the catalog has it
}

// Padded reports whether the server adds spaces to the column's values.
func (c *Column) Padded() bool { return c.Type == "bpchar" && c.Length > 0 }

// Catalog reads the catalog.
func (db *DB) Catalog(ctx context.Context) (c *Catalog, err error) {
	err = db.Yielding(ctx, func() (err error) {
		c, err = db.readCatalog(ctx)
		return err
	})
	return c, err
}

func (db *DB) readCatalog(ctx context.Context) (*Catalog, error) {
	c := &Catalog{Kind: db.Kind, MoneyScale: 2, Lacking: map[Sequence][]string{}, Schemas: map[string]bool{}, Types: map[string]bool{}, Collations: map[string]bool{}}
	read := [...]func(context.Context, *DB, *Catalog) error{readPostgres, readMySQL, readSQLite}[db.Kind]
	if err := read(ctx, db, c); err != nil {
		return nil, fmt.Errorf("read the catalog of %s: %w", db.Endpoint, err)
	}
	c.Tables = slices.DeleteFunc(c.Tables, func(t *Table) bool {
		internal := IsInternal(t.Name.Table)
		if internal && (t.Name.Schema == c.Namespace || t.isOnPath) {
			c.Internal = append(c.Internal, t)
		}
		return internal
	})
	slices.SortFunc(c.Tables, func(a, b *Table) int { return strings.Compare(a.Name.String(), b.Name.String()) })
	c.byName = make(map[string][]*Table, len(c.Tables))
	for _, t := range c.Tables {
		name := strings.ToLower(t.Name.Table)
		c.byName[name] = append(c.byName[name], t)
	}
	return c, nil
}

// TableNames returns a text that changes when a table is created or renamed. It costs far less than [DB.Catalog].
func (db *DB) TableNames(ctx context.Context) (string, error) {
	query := "SELECT table_name FROM information_schema.tables WHERE table_schema = database() ORDER BY 1"
	if db.Kind == PostgreSQL {
		query = "SELECT relnamespace, relname FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND NOT relispartition ORDER BY oid"
	}
	rows, err := db.Rows(ctx, query)
	return fmt.Sprint(rows), err
}

// Find returns the table that a statement with a quoted name would use, or nil.
func (c *Catalog) Find(name Name) *Table {
	for _, t := range c.Named(name.Table) {
		if t.Name == name || c.FoldsCase && strings.EqualFold(t.Name.Table, name.Table) {
			return t
		}
	}
	return nil
}

// Named returns the tables of all schemas that have a name, whatever its case. The caller must not change the result.
func (c *Catalog) Named(table string) []*Table {
	if c.byName != nil {
		return c.byName[strings.ToLower(table)]
	}
	return slices.DeleteFunc(slices.Clone(c.Tables), func(t *Table) bool { return !strings.EqualFold(t.Name.Table, table) })
}

// FindInternal returns one of Weir's own tables, or nil.
func (c *Catalog) FindInternal(name string) *Table {
	for _, t := range c.Internal {
		if t.Name.Table == name {
			return t
		}
	}
	return nil
}

// LargeObjects returns a warning for each column that may refer to large objects, which are outside of all tables.
func (c *Catalog) LargeObjects(t *Table, columns []*Column) (warnings []string) {
	for _, column := range columns {
		if c.HasLargeObjects && column.Type == "oid" {
			warnings = append(warnings, fmt.Sprintf("%s.%s may refer to large objects, which are neither copied nor compared; "+
				"move them with pg_dump --large-objects", t.Name, column.Name))
		}
	}
	return warnings
}

// Column returns the column with a name, or else one that differs only in case, or nil.
func (t *Table) Column(name string) (found *Column) {
	for _, c := range t.Columns {
		if c.Name == name {
			return c
		}
		if strings.EqualFold(c.Name, name) {
			found = c
		}
	}
	return found
}

// Key returns the columns by which change capture identifies a row, or nil.
func (t *Table) Key() []string {
	if len(t.Keys) == 0 {
		return nil
	}
	return t.Keys[0].Columns
}

// KeyOn returns the key that has exactly these columns, in any order, or nil.
func (t *Table) KeyOn(names []string) *Key {
	for i, key := range t.Keys {
		lacks := func(name string) bool {
			return t.Column(name) == nil || !slices.Contains(key.Columns, t.Column(name).Name)
		}
		if len(key.Columns) == len(names) && !slices.ContainsFunc(names, lacks) {
			return &t.Keys[i]
		}
	}
	return nil
}

// describe gives the listed tables their columns and keys. column converts a column, and reports whether an index on it is sorted.
func (c *Catalog) describe(ctx context.Context, db *DB, read sqlcatalog.Reader, column func(*Table, *sqlcatalog.Column) (*Column, bool)) error {
	rows := func(ctx context.Context, query string, args ...any) ([][]string, error) {
		if len(args) > 0 { // only the name of a table in MariaDB
			query = strings.Replace(query, "?", MySQL.Text(fmt.Sprint(args[0])), 1)
		}
		return db.Rows(ctx, query)
	}
	found, err := read(ctx, rows, sqlcatalog.Scope{Details: true})
	described := map[Name]sqlcatalog.Table{}
	for _, d := range found {
		described[Name{d.Schema, d.Name}] = d
	}
	for _, t := range c.Tables {
		d, unsorted := described[t.Name], map[string]bool{}
		// MariaDB leaves a table out of a list while ALTER TABLE replaces its files. Asked for that table alone, it waits.
		if c.MariaDB && len(d.Keys) == 0 && err == nil {
			d, err = read.Table(ctx, rows, sqlcatalog.Scope{Name: t.Name.Table, Details: true})
		}
		for i := range d.Columns {
			from := &d.Columns[i]
			to, sorted := column(t, from)
			to.Name, to.NotNull, unsorted[from.Name] = from.Name, from.NeverNull() || from.NotNullDomain > 0, !sorted
			to.Unique = slices.ContainsFunc(d.Keys, func(k sqlcatalog.Key) bool { return slices.Contains(k.Columns, from.Name) })
			to.Details, t.Columns = from, append(t.Columns, to)
		}
		for _, k := range d.Keys {
			t.Uniques = append(t.Uniques, k.Columns)
		}
		for _, k := range d.RowKeys() {
			t.Keys = append(t.Keys, Key{k.Columns, k.Sorted && !slices.ContainsFunc(k.Columns, func(name string) bool { return unsorted[name] })})
		}
	}
	return err
}

// readTriggers runs a query for a value that identifies one of the tables, and a trigger.
func readTriggers(ctx context.Context, db *DB, tables map[string]*Table, query string) error {
	rows, err := db.Rows(ctx, query)
	for _, row := range rows {
		if t := tables[row[0]]; t != nil { // otherwise it is a view, or was created meanwhile
			t.Triggers = append(t.Triggers, row[1])
		}
	}
	return err
}

// readSet adds the first values of a query to a set.
func readSet(ctx context.Context, db *DB, set map[string]bool, query string) error {
	rows, err := db.Rows(ctx, query)
	for _, row := range rows {
		set[row[0]] = true
	}
	return err
}

// number reads an integer of the catalog, where NULL means 0.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// classOf returns the class of a type in a table that has the names for each class.
func classOf(name string, types map[Class]string) Class {
	for class, names := range types {
		if slices.Contains(strings.Fields(names), name) {
			return class
		}
	}
	return Text
}
