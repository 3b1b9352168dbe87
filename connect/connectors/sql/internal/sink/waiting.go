package sink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/plugin"
)

// A value of a unique index can pass from one row to another, and the change that takes it may come before the one that releases it,
// as in a snapshot or under a deferred constraint. A replica then lets the row wait: it deletes the row's old version, so that two rows can swap their values, and
// stores the new one with the row's position (positions.go), where a later change of the row replaces it. Once all changes are read, the
// table has only final versions, and the waiting rows fit. No other row is touched, so an index that the source lacks loses nothing.

const (
	// waitingMark begins the row_key of a waiting row. Its key and all its columns follow, on a line each.
	waitingMark = "waiting "
	isWaiting   = "row_key LIKE '" + waitingMark + "%'"

	maxWaiting   = 10_000          // rows of a table; beyond that, the task stops
	quietRetries = 3               // before the waiting rows are a condition
	retryTime    = 2 * time.Second // after which a failure ends the retries of a table
)

// waitingRows describes those of a table.
type waitingRows struct {
	count   int  // an upper bound
	retries int  // that have written none of them
	emptied bool // the sink's last write may have left the table without rows
}

func (p *rowPosition) waits() bool { return strings.HasPrefix(p.key, waitingMark) }

// mayWait reports whether a batch that has failed is one row that can wait.
func (s *sink) mayWait(b *batch, records int, err error) bool {
	if !s.asReplica || s.mode != upsert || records > 1 || b.waits || len(b.orders) != 1 || len(b.tables) != 1 {
		return false
	}
	return dberror.IsDuplicate(plugin.BadRecords(err)[-1]) && s.waiting[b.tables[0].Table].count < maxWaiting
}

// postponeRow makes the upsert that was last added to a batch wait, if it can restore the whole row.
func (s *sink) postponeRow(ctx context.Context, b *batch, t *table, r *record) error {
	if r.kind != upsert || !r.placed.store || len(b.changes) == 0 {
		return nil
	}
	row := b.changes[len(b.changes)-1].lastRow()
	key := maps.Clone(row)
	maps.DeleteFunc(key, func(column, _ string) bool {
		return !slices.ContainsFunc(r.key, func(name string) bool { return s.column(t, name).Name == column })
	})
	text := waitingMark + roworder.EncodeKey(key) + "\n" + roworder.EncodeKey(row)
	lacks := func(c database.Column) bool { return !c.Generated && row[c.Name] == "" }
	if _, _, _, err := decodeWaiting(text); err != nil || len(key) < len(r.key) || slices.ContainsFunc(t.columns, lacks) {
		return nil //nolint:nilerr // the upsert fails again
	}
	rows, old := r.placed.order.rows, *r
	rows[len(rows)-1].key, b.changes = text, b.changes[:len(b.changes)-1]
	w := s.waiting[t.Table]
	w.count++
	s.waiting[t.Table] = w
	old.kind, old.placed = remove, placement{}
	return s.appendRow(ctx, b, t, &old, 1)
}

// lastRow returns the encoded parameters of the last row by column.
func (c *change) lastRow() map[string]string {
	row := map[string]string{}
	for i, value := range c.valuesOf(c.rows-1, 1) {
		row[c.params[i].column.Name] = roworder.EncodeParam(value)
	}
	return row
}

// mergeIntoWaiting handles a change that omits a long value, and was last added to a batch. If its row waits, only that has the value, so
// the change is applied to it instead of the table.
func (s *sink) mergeIntoWaiting(ctx context.Context, b *batch, t *table, r *record) (merged bool, err error) {
	if !r.partial || !r.placed.store || s.waiting[t.Table].count == 0 || len(r.placed.order.rows) == 0 {
		return false, nil
	}
	o := r.placed.order
	own := &o.rows[len(o.rows)-1]
	earlier, err := s.readPositions(ctx, o, "row_id = "+s.db.Placeholder(3), own.id)
	for _, row := range o.rows[:len(o.rows)-1] {
		if row.id == own.id {
			earlier = append(earlier[:0], row.rowPosition)
		}
	}
	if err != nil || own.index != b.index || len(earlier) == 0 || !earlier[0].waits() {
		return false, err
	}
	c := b.changes[len(b.changes)-1]
	key, row, _ := strings.Cut(earlier[0].key, "\n")
	if row, err = roworder.MergeKey(row, c.lastRow()); err != nil {
		return false, fmt.Errorf("read %s: %w", positionsTable, err)
	}
	own.key, own.partial = key+"\n"+row, 0
	if c.rows--; c.rows == 0 {
		b.changes = b.changes[:len(b.changes)-1]
	}
	c.values = c.values[:c.rows*len(c.params)]
	return true, nil
}

// forgetWaiting forgets the waiting rows of the tables that a user has emptied or dropped for a snapshot. They may wait because deletions
// were lost, their own among them.
func (s *sink) forgetWaiting(ctx context.Context) error {
	for name, w := range s.waiting {
		if found, err := s.hasRows(ctx, name); err != nil {
			return err
		} else if found || w.emptied {
			continue
		}
		if _, err := s.db.ExecContext(ctx, "DELETE"+s.fromTarget()+" AND "+isWaiting, s.connector, database.QuotedName(name)); err != nil {
			return fmt.Errorf("delete from %s: %w", positionsTable, err)
		}
		delete(s.waiting, name)
	}
	return nil
}

// noteEmptied is called after a write, so that forgetWaiting can tell the sink's deletions from a user's.
func (s *sink) noteEmptied(ctx context.Context, tables []*table) {
	for _, t := range tables {
		if w, waits := s.waiting[t.Table]; waits {
			found, _ := s.hasRows(ctx, t.Table) // if that is unknown, the rows stay
			if !found {                         // a row fits now, and the next task would take the empty table for a user's doing
				_, written, _, _ := s.retryRows(ctx, t.Table) // the batch is committed, and the next tick tries again
				found = written > 0 && !s.lacksRows(ctx, t.Table)
			}
			w.emptied = !found
			s.waiting[t.Table] = w
		}
	}
}

// reportForgotten is called at the start of a task, which cannot know who has emptied a table.
func (s *sink) reportForgotten(ctx context.Context) {
	for name := range s.waiting {
		if s.lacksRows(ctx, name) {
			s.raise(codes.RowsUncertain, name, "", "is empty while rows wait for a unique value, so it lacks those until a snapshot sends them")
		}
	}
}

func decodeWaiting(text string) (key string, columns []string, values []any, err error) {
	key, row, _ := strings.Cut(strings.TrimPrefix(text, waitingMark), "\n")
	columns, values, err = roworder.DecodeKeys([]string{row})
	return key, columns, values, err
}

// findWaiting finds the tables whose rows an earlier task has left waiting.
func (s *sink) findWaiting(ctx context.Context) error {
	columns, err := s.db.Columns(ctx, s.db, database.Table{Name: positionsTable})
	if err != nil || len(columns) == 0 {
		return err
	}
	rows, err := s.db.QueryContext(ctx, "SELECT target FROM "+positionsTable+" WHERE connector = "+s.db.Placeholder(1)+" AND "+isWaiting, s.connector)
	targets, err := database.Collect(rows, err, func(r *sql.Rows, target *string) error { return r.Scan(target) })
	for _, target := range targets {
		name := database.ParseTable(target)
		s.waiting[name] = waitingRows{count: s.waiting[name].count + 1}
	}
	if err == nil {
		err = s.findAhead(ctx)
	}
	if dberror.IsRefusal(err) { // then the connector has stored none
		return nil
	}
	return err
}

// retryWaiting writes the waiting rows that fit now, and reports the tables whose rows keep waiting.
func (s *sink) retryWaiting(ctx context.Context) error {
	if err := s.forgetWaiting(ctx); err != nil {
		return err
	}
	for name, w := range s.waiting {
		left, written, cause, err := s.retryRows(ctx, name)
		if err != nil {
			return err
		}
		if w.count, w.retries = left, w.retries+1; written > 0 {
			w.retries, w.emptied = 0, false
		}
		if s.waiting[name] = w; left == 0 {
			delete(s.waiting, name)
		} else if w.retries >= quietRetries && cause != nil {
			if s.redacts {
				cause = errors.New("a constraint is violated")
			}
			s.raise(codes.RowsWaiting, name, "", fmt.Sprintf("lacks rows that it keeps rejecting (%v)", cause))
		}
	}
	for _, c := range s.conditions.All() {
		if name := database.ParseTable(c.Table); c.Code == codes.RowsWaiting && s.waiting[name].count == 0 {
			s.resolve(c.Code, name, "")
		}
	}
	return nil
}

// retryRows writes the waiting rows of a table that fit now. cause is why another does not.
func (s *sink) retryRows(ctx context.Context, name database.Table) (left, written int, cause, err error) {
	t, err := s.describe(ctx, name)
	if err != nil {
		return 0, 0, nil, err
	}
	o := &tableOrder{name: name, truncated: map[string]rowPosition{}}
	if err := s.openPositions(ctx, o); err != nil || s.positions == nil {
		return s.waiting[name].count, 0, fmt.Errorf("the sink cannot use %s", positionsTable), err
	}
	rows, err := s.readPositions(ctx, o, isWaiting)
	rand.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] }) // so that each gets its turn
	for i, began := 0, time.Now(); i < len(rows) && err == nil && (cause == nil || time.Since(began) < retryTime); i++ {
		switch err = s.retryRow(ctx, o, t, rows[i]); {
		case err == nil:
			written++
		case plugin.BadRecords(err) != nil:
			cause, err = plugin.BadRecords(err)[-1], nil
		case errors.Is(err, errAltered):
			return len(rows) - written, written, cause, nil
		}
	}
	return len(rows) - written, written, cause, err
}

// retryRow writes a waiting row, or forgets it if its table was dropped or truncated since.
func (s *sink) retryRow(ctx context.Context, o *tableOrder, t *table, row rowPosition) error {
	key, columns, values, err := decodeWaiting(row.key)
	keyColumns, _, keyErr := roworder.DecodeKeys([]string{key})
	if err = errors.Join(err, keyErr); err != nil {
		return fmt.Errorf("read %s: %w", positionsTable, err)
	}
	b := &batch{}
	mark := o.truncated[row.source] // a later truncation has removed the row, unless that is stored with an input
	if row.key = ""; t != nil && (mark.input == "" || !row.at.Before(mark.at)) {
		var all, keyFields []field
		for i, name := range columns {
			if f := (field{i, s.column(t, name)}); f.Column != nil {
				if all = append(all, f); slices.Contains(keyColumns, name) {
					keyFields = append(keyFields, f)
				}
			}
		}
		if len(keyFields) < len(keyColumns) {
			return plugin.BadRecord(-1, errors.New("the table has another key now"))
		}
		c := &change{statement: &statement{table: t, kind: upsert}, rows: 1}
		s.compose(c.statement, all, keyFields, nil)
		for _, p := range c.params {
			c.values = append(c.values, values[p.field])
		}
		row.key, b.changes, b.tables = key, []*change{c}, []*table{t}
	}
	s.storePositions(b, o, map[string]rowPosition{row.id: row}, map[string]bool{row.id: true})
	return s.commit(ctx, b, func(*sql.Tx) error { return nil })
}
