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
	"github.com/weirstream/weir/connect/connectors/sql/internal/storedkey"
	"github.com/weirstream/weir/connect/plugin"
)

// A value of a unique index can pass from one row to another, and the change that takes it may be read before the one that releases it,
// from another partition. A replica then lets the row wait: it deletes the row's old version, so that two rows can swap their values, and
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
	count   int // an upper bound
	retries int // that have written none of them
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
	c, row := b.changes[len(b.changes)-1], map[string]string{}
	for i, p := range c.params {
		row[p.column.Name] = storedkey.EncodeParam(c.values[i])
	}
	key := maps.Clone(row)
	maps.DeleteFunc(key, func(column, _ string) bool {
		return !slices.ContainsFunc(r.key, func(name string) bool { return s.column(t, name).Name == column })
	})
	text := waitingMark + storedkey.Encode(key) + "\n" + storedkey.Encode(row)
	lacks := func(c database.Column) bool { return !c.Generated && row[c.Name] == "" }
	if _, _, _, err := decodeWaiting(text); err != nil || len(key) < len(r.key) || slices.ContainsFunc(t.columns, lacks) {
		return nil //nolint:nilerr // the upsert fails again
	}
	rows, old := r.placed.order.rows, *r
	rows[len(rows)-1].key, b.changes = text, b.changes[:len(b.changes)-1]
	s.waiting[t.Table] = waitingRows{s.waiting[t.Table].count + 1, s.waiting[t.Table].retries}
	old.kind, old.placed = remove, placement{}
	return s.appendRow(ctx, b, t, &old, 1)
}

func decodeWaiting(text string) (key string, columns []string, values []any, err error) {
	key, row, _ := strings.Cut(strings.TrimPrefix(text, waitingMark), "\n")
	columns, values, err = storedkey.Decode([]string{row})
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
	if dberror.IsRefusal(err) { // then the connector has stored none
		return nil
	}
	return err
}

// retryWaiting writes the waiting rows that fit now, and reports the tables whose rows keep waiting.
func (s *sink) retryWaiting(ctx context.Context) error {
	for name, w := range s.waiting {
		left, written, cause, err := s.retryRows(ctx, name)
		if err != nil {
			return err
		}
		if w.count, w.retries = left, w.retries+1; written > 0 {
			w.retries = 0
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
	rand.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] }) // each gets its turn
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
	keyColumns, _, keyErr := storedkey.Decode([]string{key})
	if err = errors.Join(err, keyErr); err != nil {
		return fmt.Errorf("read %s: %w", positionsTable, err)
	}
	b := &batch{}
	if row.key = ""; t != nil && !row.at.Before(o.truncated[row.source].at) {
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
