// Package convert copies a whole table between any two databases, with INSERT statements.
//
// It serves the tables that change capture cannot read: its connectors need a key, and PostgreSQL's a publication. Each value is written as
// the JDBC sink would write it, so that a column does not depend on how its table was copied.
package convert

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// maxStatementBytes ends a statement. One row can exceed it.
const maxStatementBytes = 1 << 20

// Table is a table with its copy.
type Table struct {
	From, To *sqldb.Table
	Columns  []*sqldb.Column // of From; those that To lacks or generates are left out
}

// Copy inserts all rows of a table into its copy, and returns their number. The caller provides the target's transaction and settings.
func Copy(ctx context.Context, source, target *sqldb.DB, t Table) (rows int64, err error) {
	var columns []column
	var selected, names []string
	for _, from := range t.Columns {
		if to := t.To.Column(from.Name); to != nil && to.Generated == "" {
			c := column{from, to, source.Kind, target.Kind}
			columns, selected, names = append(columns, c), append(selected, c.selected()), append(names, to.Name)
		}
	}
	if len(columns) == 0 {
		return 0, fmt.Errorf("%s has none of the columns of %s", t.To.Name, t.From.Name)
	}
	head := "INSERT INTO " + target.Kind.Qualified(t.To.Name) + " (" + target.Kind.QuoteAll(names) + ")"
	if target.Kind == sqldb.PostgreSQL {
		head += " OVERRIDING SYSTEM VALUE"
	}
	var values []byte
	flush := func() error {
		if len(values) == 0 {
			return nil
		}
		err := target.Each(ctx, head+" VALUES "+string(values[1:]), func([][]byte) error { return nil }) // its error does not quote the rows
		values = values[:0]
		return err
	}
	err = source.Each(ctx, "SELECT "+strings.Join(selected, ", ")+" FROM "+source.Kind.From(t.From), func(row [][]byte) error {
		values = append(values, ",("...)
		for i, c := range columns {
			literal, err := c.literal(row[i])
			if err != nil {
				return fmt.Errorf("column %s: %w", c.from.Name, err)
			}
			values = append(append(values, literal...), ',')
		}
		values[len(values)-1] = ')'
		if rows++; len(values) < maxStatementBytes {
			return nil
		}
		return flush()
	})
	if err != nil {
		return 0, err
	}
	return rows, flush()
}
