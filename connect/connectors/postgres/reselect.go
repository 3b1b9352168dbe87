package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// completeRow adds the generated columns to the rows of a change, and reads the values that the server has omitted from the new one.
//
// A value may be newer than the change, or its row may be gone. In both cases a later record follows, so the last record of each key
// is the whole row. If the values cannot be read for any other reason, the table has a gap.
func (s *source) completeRow(ctx context.Context, table *relation, old, cells []change.Cell) (_, _ []change.Cell, err error) {
	sent := len(table.msg.Columns)
	old, cells = pad(old, len(table.Table.Columns), change.Null), pad(cells, len(table.Table.Columns), change.Same)
	if cells == nil {
		return old, nil, nil
	}
	missing := table.Lacks(old, cells)
	// A copy has no row with a new key that could keep its long values, so those are read in any case.
	if !s.reselects && (old == nil || !table.changesKey(old, cells)) {
		missing = slices.DeleteFunc(missing, func(at int) bool { return at < sent })
	}
	if len(missing) > 0 && len(table.Table.Unique) > 0 {
		err = s.reselect(ctx, table, missing, old, cells)
	}
	for i := sent; i < len(cells); i++ {
		if cells[i].Kind == change.Same {
			cells[i].Kind = change.Null
		}
	}
	switch {
	case err == nil || s.db.IsClosed():
		return old, cells, err
	case errors.Is(err, errUnreadable), !s.reselects && slices.Max(missing) < sent:
		s.suspect(s.layouts.ByOID(table.msg.RelationID), "the long or generated values of a row could not be read")
		return old, cells, nil
	}
	return nil, nil, fmt.Errorf("read the long or generated values of %s: %w. Or set %s=false and %s=false, which sends placeholders for long "+
		"values, and omits generated columns", table.Table, s.Explain(err), config.LongKey, config.GeneratedKey)
}

// pad extends a row, which may be nil, to a number of cells.
func pad(row []change.Cell, n int, kind byte) []change.Cell {
	for row != nil && len(row) < n {
		row = append(row, change.Cell{Kind: kind})
	}
	return row
}

// errUnreadable means that a table is not as it was at a change.
var errUnreadable = errors.New("the table does not show the row")

// reselect reads some columns of a row from the table. They stay as they are if the row is gone.
func (s *source) reselect(ctx context.Context, table *relation, missing []int, old, cells []change.Cell) error {
	statement, args := table.selectRow(missing, old, cells)
	result, err := client.Detached(ctx, func(ctx context.Context) ([][]byte, error) { return s.queryAfterCommit(ctx, statement, args) })
	code := client.Code(err)
	switch {
	case slices.Contains([]string{"42703", "42P01", "3F000", "42883"}, code), strings.HasPrefix(code, "22"):
		return errUnreadable // the column, table or schema was dropped, or the key's type has changed
	case err != nil:
		return err
	case string(result[0]) != "t":
		return errUnreadable
	case result[1] == nil: // deleted, or hidden by row security
		return s.checkVisible(ctx, table)
	}
	for i, value := range result[2:] {
		if cells[missing[i]] = (change.Cell{Kind: change.Null}); value != nil {
			cells[missing[i]] = change.Cell{Kind: change.Text, Text: string(value)}
		}
	}
	return nil
}

// commitTimeout is how long a query waits for the streamed transaction to become visible, as it does for a synchronous standby.
const commitTimeout = time.Second

// queryAfterCommit runs a query with one row, whose first column is its MVCC snapshot, until that includes the streamed transaction.
// It returns the other columns.
func (s *source) queryAfterCommit(ctx context.Context, statement string, args [][]byte) ([][]byte, error) {
	for end := time.Now().Add(commitTimeout); ; env.Sleep(ctx, env.RealClock(), commitTimeout/500) {
		r := s.db.PgConn().ExecParams(ctx, statement, args, nil, nil, nil).Read()
		if r.Err != nil {
			return nil, r.Err
		}
		if !missesAny(string(r.Rows[0][0]), uint32(s.tx.xid)) {
			return r.Rows[0][1:], nil
		}
		if s.tx.invisible = s.tx.invisible || time.Now().After(end); s.tx.invisible {
			return nil, errUnreadable
		}
	}
}

// selectRow returns the query for some columns of a row. Its only row has the MVCC snapshot, whether the table and the columns are
// still those of the stream, true if the row was found, and the values.
func (r *relation) selectRow(columns []int, old, cells []change.Cell) (statement string, args [][]byte) {
	t := r.Table
	from := client.Quote(t.Schema, t.Name)
	args = [][]byte{[]byte(from)}
	same := []string{fmt.Sprintf("to_regclass($1)::oid = '%d'", r.msg.RelationID)}
	var names, conditions []string
	for _, at := range columns {
		name := client.Quote(t.Columns[at].Name)
		if names = append(names, name); !t.Columns[at].Unsent {
			same = append(same, fmt.Sprintf("pg_typeof(r.%s)::oid = '%d'", name, r.msg.Columns[at].DataType))
		}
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
	order := fmt.Sprintf(" ORDER BY tableoid <> '%d' LIMIT 1", r.msg.RelationID)
	row := "SELECT true, " + strings.Join(names, ", ") + " FROM " + from + " WHERE " + strings.Join(conditions, " AND ") + order
	return "SELECT pg_current_snapshot(), " + strings.Join(same, " AND ") + ", r.* FROM (SELECT) one LEFT JOIN (" + row + ") r ON true", args
}

// visibilityTTL is how long the result of checkVisible is cached. The check scans any table that has policies.
const visibilityTTL = time.Minute

// checkVisible fails if row security may be why a query found no row.
func (s *source) checkVisible(ctx context.Context, table *relation) error {
	if time.Since(table.visible) < visibilityTTL {
		return nil
	}
	problem, err := client.Detached(ctx, func(ctx context.Context) (string, error) { return s.catalog.RowSecurity(ctx, table.msg.RelationID) })
	switch {
	case err != nil:
		return fmt.Errorf("%w; give the user BYPASSRLS", err)
	case problem != "":
		return errors.New(problem)
	}
	table.visible = time.Now()
	return nil
}

// notePlaceholders remembers the topic of a change that omits a value. If the value was to be read, the row is gone, and a delete follows.
func (s *source) notePlaceholders(table *relation, old, cells []change.Cell, records []*plugin.Record) {
	if s.reselects || cells == nil || len(records) == 0 {
		return
	}
	if topic := records[0].Topic; !s.toasted[topic] && table.Lacks(old, cells) != nil {
		s.toasted[topic] = true
	}
}

// DeltaAdvice implements sourcestate.DeltaSender.
func (s *source) DeltaAdvice(topic string) string {
	if !s.toasted[topic] {
		return ""
	}
	return "send unchanged TOAST values with ALTER TABLE ... REPLICA IDENTITY FULL or unavailable.value.read=true"
}
