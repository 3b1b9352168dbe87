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
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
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

// waiter lets rows wait, and writes them later.
type waiter struct {
	*setup
	ledger *ledger
	binder *binder
	writer *writer
}

// mayWait reports whether a batch that has failed is one row that can wait.
func (wt *waiter) mayWait(b *batch, records int, err error) bool {
	if !wt.asReplica || wt.mode != dbtable.Upsert || records > 1 || b.waits || len(b.orders) != 1 || len(b.tables) != 1 {
		return false
	}
	return dberror.IsDuplicate(plugin.BadRecords(err)[-1]) && wt.ledger.waiting[b.tables[0].Table].count < maxWaiting
}

// postponeRow makes the upsert that was last added to a batch wait, if it can restore the whole row.
func (wt *waiter) postponeRow(ctx context.Context, b *batch, t *dbtable.Table, r *record) error {
	if r.kind != dbtable.Upsert || !r.placed.store || len(b.changes) == 0 {
		return nil
	}
	row := lastRow(b.changes[len(b.changes)-1])
	key := maps.Clone(row)
	maps.DeleteFunc(key, func(column, _ string) bool {
		return !slices.ContainsFunc(r.key, func(name string) bool { return wt.catalog.Column(t, name).Name == column })
	})
	text := waitingMark + roworder.EncodeKey(key) + "\n" + roworder.EncodeKey(row)
	lacks := func(c database.Column) bool { return !c.Generated && row[c.Name] == "" }
	if _, _, _, err := decodeWaiting(text); err != nil || len(key) < len(r.key) || slices.ContainsFunc(t.Columns, lacks) {
		return nil //nolint:nilerr // the upsert fails again
	}
	rows, old := r.placed.order.rows, *r
	rows[len(rows)-1].key, b.changes = text, b.changes[:len(b.changes)-1]
	w := wt.ledger.waiting[t.Table]
	w.count++
	wt.ledger.waiting[t.Table] = w
	old.kind, old.placed = dbtable.Remove, placement{}
	return wt.binder.appendRow(ctx, b, t, &old, 1)
}

// lastRow returns the encoded parameters of the last row by column.
func lastRow(c *dbtable.Change) map[string]string {
	row := map[string]string{}
	for i, value := range c.ValuesOf(c.Rows-1, 1) {
		if e, ok := value.(dbtable.Expression); ok {
			value = e.Plain
		}
		row[c.Params[i].Column.Name] = roworder.EncodeParam(value)
	}
	return row
}

// mergeIntoWaiting handles a change that omits a long value, and was last added to a batch. If its row waits, only that has the value, so
// the change is applied to it instead of the table.
func (wt *waiter) mergeIntoWaiting(ctx context.Context, b *batch, t *dbtable.Table, r *record) (merged bool, err error) {
	if !r.partial || !r.placed.store || wt.ledger.waiting[t.Table].count == 0 || len(r.placed.order.rows) == 0 {
		return false, nil
	}
	o := r.placed.order
	own := &o.rows[len(o.rows)-1]
	earlier, err := wt.ledger.readPositions(ctx, o, "row_id = "+wt.db.Placeholder(3), own.id)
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
	if row, err = roworder.MergeKey(row, lastRow(c)); err != nil {
		return false, fmt.Errorf("read %s: %w", positionsTable, err)
	}
	own.key, own.partial = key+"\n"+row, 0
	if c.Rows--; c.Rows == 0 {
		b.changes = b.changes[:len(b.changes)-1]
	}
	c.Values = c.Values[:c.Rows*len(c.Params)]
	return true, nil
}

// forgetWaiting forgets the waiting rows of the tables that a user has emptied or dropped for a snapshot. They may wait because deletions
// were lost, their own among them.
func (wt *waiter) forgetWaiting(ctx context.Context) error {
	for name, w := range wt.ledger.waiting {
		if found, err := wt.catalog.HasRows(ctx, name); err != nil {
			return err
		} else if found || w.emptied {
			continue
		}
		if _, err := wt.db.ExecContext(ctx, "DELETE"+wt.ledger.fromTarget()+" AND "+isWaiting, wt.connector, database.QuotedName(name)); err != nil {
			return fmt.Errorf("delete from %s: %w", positionsTable, err)
		}
		delete(wt.ledger.waiting, name)
	}
	return nil
}

// noteEmptied is called after a write, so that forgetWaiting can tell the sink's deletions from a user's.
func (wt *waiter) noteEmptied(ctx context.Context, tables []*dbtable.Table) {
	for _, t := range tables {
		if w, waits := wt.ledger.waiting[t.Table]; waits {
			found, _ := wt.catalog.HasRows(ctx, t.Table) // if that is unknown, the rows stay
			if !found {                                  // a row fits now, and the next task would take the empty table for a user's doing
				_, written, _, _ := wt.retryRows(ctx, t.Table) // the batch is committed, and the next tick tries again
				found = written > 0 && !wt.catalog.LacksRows(ctx, t.Table)
			}
			w.emptied = !found
			wt.ledger.waiting[t.Table] = w
		}
	}
}

// reportForgotten is called at the start of a task, which cannot know who has emptied a table.
func (wt *waiter) reportForgotten(ctx context.Context) {
	for name := range wt.ledger.waiting {
		if wt.catalog.LacksRows(ctx, name) {
			wt.report.Raise(codes.RowsUncertain, name, "", "is empty while rows wait for a unique value, so it lacks those until a snapshot sends them")
		}
	}
}

func decodeWaiting(text string) (key string, columns []string, values []any, err error) {
	key, row, _ := strings.Cut(strings.TrimPrefix(text, waitingMark), "\n")
	columns, values, err = roworder.DecodeKeys([]string{row})
	return key, columns, values, err
}

// findWaiting finds the tables whose rows an earlier task has left waiting.
func (wt *waiter) findWaiting(ctx context.Context) error {
	columns, err := wt.db.Columns(ctx, wt.db, database.Table{Name: positionsTable})
	if err != nil || len(columns) == 0 {
		return err
	}
	rows, err := wt.db.QueryContext(ctx, "SELECT target FROM "+positionsTable+" WHERE connector = "+wt.db.Placeholder(1)+" AND "+isWaiting, wt.connector)
	targets, err := database.Collect(rows, err, func(r *sql.Rows, target *string) error { return r.Scan(target) })
	for _, target := range targets {
		name := database.ParseTable(target)
		wt.ledger.waiting[name] = waitingRows{count: wt.ledger.waiting[name].count + 1}
	}
	if err == nil {
		err = wt.ledger.findAhead(ctx)
	}
	if dberror.IsRefusal(err) { // then the connector has stored none
		return nil
	}
	return err
}

// retryWaiting writes the waiting rows that fit now, and reports the tables whose rows keep waiting.
func (wt *waiter) retryWaiting(ctx context.Context) error {
	if err := wt.forgetWaiting(ctx); err != nil {
		return err
	}
	for name, w := range wt.ledger.waiting {
		left, written, cause, err := wt.retryRows(ctx, name)
		if err != nil {
			return err
		}
		if w.count, w.retries = left, w.retries+1; written > 0 {
			w.retries, w.emptied = 0, false
		}
		if wt.ledger.waiting[name] = w; left == 0 {
			delete(wt.ledger.waiting, name)
		} else if w.retries >= quietRetries && cause != nil {
			if wt.redacts {
				cause = errors.New("a constraint is violated")
			}
			wt.report.Raise(codes.RowsWaiting, name, "", fmt.Sprintf("lacks rows that it keeps rejecting (%v)", cause))
		}
	}
	for _, c := range wt.report.Conditions.All() {
		if name := database.ParseTable(c.Table); c.Code == codes.RowsWaiting && wt.ledger.waiting[name].count == 0 {
			wt.report.Resolve(c.Code, name, "")
		}
	}
	return nil
}

// retryRows writes the waiting rows of a table that fit now. cause is why another does not.
func (wt *waiter) retryRows(ctx context.Context, name database.Table) (left, written int, cause, err error) {
	t, err := wt.catalog.Describe(ctx, name)
	if err != nil {
		return 0, 0, nil, err
	}
	o := &tableOrder{name: name, truncated: map[string]rowPosition{}}
	if err := wt.ledger.openPositions(ctx, o); err != nil || wt.ledger.positions == nil {
		return wt.ledger.waiting[name].count, 0, fmt.Errorf("the sink cannot use %s", positionsTable), err
	}
	rows, err := wt.ledger.readPositions(ctx, o, isWaiting)
	rand.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] }) // so that each gets its turn
	for i, began := 0, time.Now(); i < len(rows) && err == nil && (cause == nil || time.Since(began) < retryTime); i++ {
		switch err = wt.retryRow(ctx, o, t, rows[i]); {
		case err == nil:
			written++
		case plugin.BadRecords(err) != nil:
			cause, err = plugin.BadRecords(err)[-1], nil
		case errors.Is(err, dbtable.ErrAltered):
			return len(rows) - written, written, cause, nil
		}
	}
	return len(rows) - written, written, cause, err
}

// retryRow writes a waiting row, or forgets it if its table was dropped or truncated since.
func (wt *waiter) retryRow(ctx context.Context, o *tableOrder, t *dbtable.Table, row rowPosition) error {
	key, columns, values, err := decodeWaiting(row.key)
	keyColumns, _, keyErr := roworder.DecodeKeys([]string{key})
	if err = errors.Join(err, keyErr); err != nil {
		return fmt.Errorf("read %s: %w", positionsTable, err)
	}
	b := &batch{}
	mark := o.truncated[row.source] // a later truncation has removed the row, unless that is stored with an input
	if row.key = ""; t != nil && (mark.input == "" || !row.at.Before(mark.at)) {
		var all, keyFields []dbtable.Field
		for i, name := range columns {
			if f := (dbtable.Field{Index: i, Column: wt.catalog.Column(t, name)}); f.Column != nil {
				if all = append(all, f); slices.Contains(keyColumns, name) {
					keyFields = append(keyFields, f)
				}
			}
		}
		if len(keyFields) < len(keyColumns) {
			return plugin.BadRecord(-1, errors.New("the table has another key now"))
		}
		c := &dbtable.Change{Statement: &dbtable.Statement{Table: t, Kind: dbtable.Upsert}, Rows: 1}
		wt.composer.Compose(c.Statement, all, keyFields, nil)
		for _, p := range c.Params {
			c.Values = append(c.Values, values[p.Field])
		}
		row.key, b.changes, b.tables = key, []*dbtable.Change{c}, []*dbtable.Table{t}
	}
	wt.ledger.storePositions(b, o, map[string]rowPosition{row.id: row}, map[string]bool{row.id: true})
	return wt.writer.commit(ctx, b, func(*sql.Tx) error { return nil })
}
