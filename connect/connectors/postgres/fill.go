package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// fill reads the values of a row that the server left out because they did not change. Placeholders
// stand for them if the row is gone, or the table is no longer as it was at the time of the change.
func (s *source) fill(ctx context.Context, table *relation, old, cells []change.Cell) error {
	lacking := table.Lacks(old, cells, true)
	if len(lacking) == 0 || len(table.Table.Unique) == 0 {
		return nil
	}
	statement, args := table.selectRow(lacking, old, cells)
	rows, err := client.Ask(ctx, func(ctx context.Context) ([][][]byte, error) {
		r := s.db.PgConn().ExecParams(ctx, statement, args, nil, nil, nil).Read()
		return r.Rows, r.Err
	})
	// The column, the table or the schema is gone, or the key has another type.
	if code := client.Code(err); slices.Contains([]string{"42703", "42P01", "3F000", "42883"}, code) || strings.HasPrefix(code, "22") {
		return nil
	}
	if err != nil {
		return fmt.Errorf("unavailable.value.read: %w; with unavailable.value.read=false placeholders stand for such values", s.Explain(err))
	}
	if len(rows) == 0 { // it is gone, or hidden
		return s.checkVisible(ctx, table)
	}
	for i, at := range lacking {
		if cells[at] = (change.Cell{Kind: change.Null}); rows[0][i] != nil {
			cells[at] = change.Cell{Kind: change.Text, Text: string(rows[0][i])}
		}
	}
	return nil
}

// selectRow returns the query for some columns of a row. It finds no row in another table of the same name,
// nor in columns whose type has changed.
func (r *relation) selectRow(columns []int, old, cells []change.Cell) (statement string, args [][]byte) {
	t := r.Table
	from := client.Quote(t.Schema, t.Name)
	args = [][]byte{[]byte(from)}
	conditions := []string{fmt.Sprintf("to_regclass($1)::oid = '%d'", r.told.RelationID)}
	var names []string
	for _, at := range columns {
		name := client.Quote(t.Columns[at].Name)
		names = append(names, name)
		conditions = append(conditions, fmt.Sprintf("pg_typeof(%s)::oid = '%d'", name, r.told.Columns[at].DataType))
	}
	for at, c := range t.Columns {
		if !slices.Contains(t.Unique, c.Name) {
			continue
		}
		cell := cells[at]
		if cell.Kind == change.Same && old != nil {
			cell = old[at]
		}
		args = append(args, []byte(cell.Text))
		conditions = append(conditions, fmt.Sprintf("%s = $%d", client.Quote(c.Name), len(args)))
	}
	// A table that inherits from this one can have a row with the same key.
	order := fmt.Sprintf(" ORDER BY tableoid <> '%d' LIMIT 1", r.told.RelationID)
	return "SELECT " + strings.Join(names, ", ") + " FROM " + from + " WHERE " + strings.Join(conditions, " AND ") + order, args
}

// visibleFor is how long the result of checkVisible holds. The check reads the whole of a table that has policies.
const visibleFor = time.Minute

// checkVisible fails if row security may be why a query found no row.
func (s *source) checkVisible(ctx context.Context, table *relation) error {
	if time.Since(table.visible) < visibleFor {
		return nil
	}
	problem, err := client.Ask(ctx, func(ctx context.Context) (string, error) { return s.catalog.RowSecurity(ctx, table.told.RelationID) })
	switch {
	case err != nil:
		return fmt.Errorf("%w; give the user BYPASSRLS, or set unavailable.value.read=false", err)
	case problem != "":
		return fmt.Errorf("%s. Or set unavailable.value.read=false", problem)
	}
	table.visible = time.Now()
	return nil
}
