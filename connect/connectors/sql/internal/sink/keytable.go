package sink

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// keyTable is a temporary table with some columns of a table, for more keys than a statement can have. The database compares them, with
// the types and collations of those columns.
type keyTable struct {
	sink    *sink
	of      *table
	name    string
	columns []string
}

func (s *sink) newKeyTable(t *table, name string, columns []string) keyTable {
	return keyTable{s, t, name, columns}
}

func (k keyTable) create() []*change {
	s, list := k.sink, database.QuotedList(k.sink.db, k.columns)
	create, empty := "CREATE TEMPORARY TABLE "+k.name, " AS SELECT "+list+" FROM "+s.ownRows(k.of)+" WHERE 1 = 0"
	if s.db.Kind.IsMySQL() { // a rollback leaves a temporary table, other statements would commit, and the server may require a key
		return []*change{k.drop(), single(k.of, stage, create+" (weir_row BIGINT AUTO_INCREMENT PRIMARY KEY, INDEX ("+s.indexParts(k.of, k.columns)+"))"+empty)}
	}
	return []*change{single(k.of, stage, create+empty), single(k.of, stage, "CREATE INDEX "+k.name+"_key ON "+k.name+" ("+list+")")}
}

func (k keyTable) drop() *change {
	if k.sink.db.Kind.IsMySQL() {
		return single(k.of, stage, "DROP TEMPORARY TABLE IF EXISTS "+k.name)
	}
	return single(k.of, stage, "DROP TABLE "+k.name)
}

// insert takes the parameters of at least one row.
func (k keyTable) insert(values []any) *change {
	db, placeholders := k.sink.db, make([]string, len(k.columns))
	for i := range placeholders {
		placeholders[i] = db.Placeholder(i + 1)
	}
	c := single(k.of, stage, "", values[:len(k.columns)]...)
	c.head, c.row = "INSERT INTO "+k.name+" ("+database.QuotedList(db, k.columns)+") VALUES ", "("+strings.Join(placeholders, ", ")+")"
	c.text, c.rows, c.values = c.head+c.row, len(values)/len(k.columns), values
	return c
}

// hasRow returns the condition that a row of the table has one of the keys.
func (k keyTable) hasRow() string {
	s, terms := k.sink, make([]string, len(k.columns))
	for i, column := range k.columns {
		terms[i] = k.name + "." + s.db.Quote(column) + " = " + database.Quoted(s.db, k.of.Table) + "." + s.db.Quote(column)
	}
	return "EXISTS (SELECT 1 FROM " + k.name + " WHERE " + strings.Join(terms, " AND ") + ")"
}

// indexParts returns the columns of an index in MySQL, which takes only a prefix of long text.
func (s *sink) indexParts(t *table, columns []string) string {
	const prefix = 64
	parts := make([]string, len(columns))
	for i, name := range columns {
		length, c := 0, s.column(t, name)
		if parts[i] = s.db.Quote(name); c == nil {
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
