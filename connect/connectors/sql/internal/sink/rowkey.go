package sink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/plugin"
)

// When the source's primary key changes, the records no longer identify the rows of the copy: an upsert would overwrite or duplicate a
// row, and a deletion could remove several. So the sink stops, unless the table has followed (migrate.go).

// checkKey returns an error if the key of a row does not identify one row of a table.
func (s *sink) checkKey(t *table, r *record) error {
	if r.kind == insert || r.kind == truncate || r.hasFormerKey || t.hidesKeys {
		return nil
	}
	columns := s.keyColumns(t, r.key)
	if t.isUnique(columns) || r.kind != upsert && t.ownsKey(columns) {
		s.resolve(codes.KeyNotUnique, t.Table, "")
		return nil
	}
	exist := !slices.ContainsFunc(columns, func(name string) bool { return s.column(t, name) == nil })
	if exist && !r.captured && s.mode != upsert { // the user may mean to update all rows with a value
		s.raise(codes.KeyNotUnique, t.Table, "", "has no unique index on "+describeKey(r.key)+" of the records, "+
			"so a record updates or deletes every row that matches")
		return nil
	}
	return needsRebuild(t.Table, fmt.Errorf("table %s has %s, but the records have %s and need a unique index on it",
		t.Table, describeKey(t.primaryKey()), describeKey(r.key)))
}

// keyColumns returns the names that the fields of a key have in a table.
func (s *sink) keyColumns(t *table, fields []string) (columns []string) {
	for _, name := range fields {
		if c := s.column(t, name); c != nil {
			name = c.Name
		}
		columns = append(columns, name)
	}
	return columns
}

func sameColumns(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// ownsKey reports whether the table has no primary key, or one that it fills by itself. Such a key does not come from a source, and
// updates and deletions find their rows by other columns.
func (t *table) ownsKey(recordKey []string) bool {
	return !slices.ContainsFunc(t.columns, func(c database.Column) bool {
		// SQLite numbers the rows of an INTEGER PRIMARY KEY. The tables that the sink creates declare it NOT NULL.
		isRowID := c.IsSQLite && c.Kind == "integer" && len(t.primaryKey()) == 1 && !strings.Contains(t.version, `" INTEGER NOT NULL`)
		return c.Key > 0 && (slices.Contains(recordKey, c.Name) || !c.AutoIncrement && !c.Identity && !c.HasDefault && !isRowID)
	})
}

// missingKeyError is the error of a record that lacks its key, or a field of it that pk.fields names.
type missingKeyError struct{ error }

// explainRowError returns the error for a record that is not a row. If it lacks the key that its table has, the source's key may have
// changed. A change event is not at fault then, since all later ones lack it too.
func (s *sink) explainRowError(ctx context.Context, from *plugin.Record, e *changeevent.Event, cause error) error {
	if !errors.As(cause, new(missingKeyError)) {
		return recordError{cause}
	}
	name, err := s.tableOf(ctx, from, e)
	if err != nil {
		return err
	}
	t, err := s.lookUp(ctx, name)
	if err != nil {
		return err
	}
	if t == nil || len(t.primaryKey()) == 0 {
		return recordError{cause}
	}
	err = &plugin.TaskError{
		Code: codes.KeyMissing, Table: conditionTable(name), Repair: plugin.Configure,
		Cause: fmt.Errorf("table %s has %s, but %w", name, describeKey(t.primaryKey()), cause),
		Remedy: "if the source's key has changed, give the records a key again (message.key.columns, pk.fields), " +
			"or use pk.mode=none and drop the table",
	}
	if e.IsCaptured() {
		return migrationError{err}
	}
	return recordError{err}
}

func describeKey(columns []string) string {
	if len(columns) == 0 {
		return "no primary key"
	}
	return "the key (" + strings.Join(columns, ", ") + ")"
}

func (t *table) primaryKey() (names []string) {
	for _, c := range slices.SortedFunc(slices.Values(t.columns), func(a, b database.Column) int { return a.Key - b.Key }) {
		if c.Key > 0 {
			names = append(names, c.Name)
		}
	}
	return names
}

// isUnique reports whether some columns are exactly those of a unique key.
func (t *table) isUnique(columns []string) bool {
	same := func(key []string) bool { return sameColumns(key, columns) }
	return same(t.primaryKey()) || slices.ContainsFunc(t.uniqueKeys, same)
}

// readUniqueKeys runs a query for pairs of an index and a column, ordered by index.
func (t *table) readUniqueKeys(ctx context.Context, q database.Querier, query string, args ...any) error {
	type part struct{ index, column string }
	rows, err := q.QueryContext(ctx, query, args...)
	parts, err := database.Collect(rows, err, func(r *sql.Rows, p *part) error { return r.Scan(&p.index, &p.column) })
	for i, p := range parts {
		if i == 0 || parts[i-1].index != p.index {
			t.uniqueKeys = append(t.uniqueKeys, nil)
		}
		last := &t.uniqueKeys[len(t.uniqueKeys)-1]
		*last = append(*last, p.column)
	}
	return err
}
