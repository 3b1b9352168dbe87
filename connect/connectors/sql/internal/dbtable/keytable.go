package dbtable

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// KeyTable is a temporary table with some columns of a table, for more keys than a statement can have. The database compares them, with
// the types and collations of those columns.
type KeyTable struct {
	composer *Composer
	of       *Table
	Name     string
	Columns  []string
}

// NewKeyTable describes a temporary table with some columns of t.
func (co *Composer) NewKeyTable(t *Table, name string, columns []string) KeyTable {
	return KeyTable{co, t, name, columns}
}

// Create returns the changes that create the table with an index.
func (k KeyTable) Create() []*Change {
	s, list := k.composer, database.QuotedList(k.composer.Db, k.Columns)
	create, empty := "CREATE TEMPORARY TABLE "+k.Name, " AS SELECT "+list+" FROM "+s.Catalog.OwnRows(k.of)+" WHERE 1 = 0"
	if s.Db.Kind.IsMySQL() { // a rollback leaves a temporary table, other statements would commit, and the server may require a key
		return []*Change{k.Drop(), Single(k.of, Stage, create+" (weir_row BIGINT AUTO_INCREMENT PRIMARY KEY, INDEX ("+s.indexParts(k.of, k.Columns)+"))"+empty)}
	}
	return []*Change{Single(k.of, Stage, create+empty), Single(k.of, Stage, "CREATE INDEX "+k.Name+"_key ON "+k.Name+" ("+list+")")}
}

// Drop returns the change that drops the table.
func (k KeyTable) Drop() *Change {
	if k.composer.Db.Kind.IsMySQL() {
		return Single(k.of, Stage, "DROP TEMPORARY TABLE IF EXISTS "+k.Name)
	}
	return Single(k.of, Stage, "DROP TABLE "+k.Name)
}

// Insert takes the parameters of at least one row.
func (k KeyTable) Insert(values []any) *Change {
	db, placeholders := k.composer.Db, make([]string, len(k.Columns))
	for i := range placeholders {
		placeholders[i] = db.Placeholder(i + 1)
	}
	c := Single(k.of, Stage, "", values[:len(k.Columns)]...)
	c.head, c.row = "INSERT INTO "+k.Name+" ("+database.QuotedList(db, k.Columns)+") VALUES ", "("+strings.Join(placeholders, ", ")+")"
	c.Text, c.Rows, c.Values = c.head+c.row, len(values)/len(k.Columns), values
	return c
}

// HasRow returns the condition that a row of the table has one of the keys.
func (k KeyTable) HasRow() string {
	s, own, terms := k.composer, make([]string, len(k.Columns)), make([]string, len(k.Columns))
	for i, column := range k.Columns {
		own[i] = database.Quoted(s.Db, k.of.Table) + "." + s.Db.Quote(column)
		terms[i] = k.Name + "." + s.Db.Quote(column) + " = " + own[i]
	}
	if s.Db.Kind == database.SQLite { // its temporary columns lose their collation, and IN builds an index with that of its left side
		return "CASE WHEN (" + strings.Join(own, ", ") + ") IN (SELECT " + database.QuotedList(s.Db, k.Columns) + " FROM " + k.Name + ") THEN 1 ELSE 0 END"
	}
	return "EXISTS (SELECT 1 FROM " + k.Name + " WHERE " + strings.Join(terms, " AND ") + ")"
}

// indexParts returns the columns of an index in MySQL, which takes only a prefix of long text.
func (co *Composer) indexParts(t *Table, columns []string) string {
	const prefix = 64
	parts := make([]string, len(columns))
	for i, name := range columns {
		length, c := 0, co.Catalog.Column(t, name)
		if parts[i] = co.Db.Quote(name); c == nil {
			continue
		}
		if c.Kind == "varchar" || c.Kind == "varbinary" {
			_, _ = fmt.Sscanf(c.Declared, c.Kind+"(%d)", &length) // it always has one
		}
		if length > prefix || strings.HasSuffix(c.Kind, "text") || strings.HasSuffix(c.Kind, "blob") {
			parts[i] += fmt.Sprintf("(%d)", prefix)
		}
	}
	return strings.Join(parts, ", ")
}
