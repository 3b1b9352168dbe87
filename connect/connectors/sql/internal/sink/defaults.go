package sink

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/fill"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
)

// A column that is added to a source table with a default gives the existing rows that value, and sends no record for them. The
// copy's rows get it in the same way.

// defaultClause returns the default for a column of a new table, or "". Records that are older than the column can still follow from
// other partitions.
func (s *sink) defaultClause(r *record, i int) string {
	if !s.evolve || fill.Value(r.schemas[i]) == nil || slices.Contains(r.key, r.names[i]) {
		return ""
	}
	literal, err := s.defaultLiteral(r, i)
	if err != nil { // most tables have had the column from the start, so this is no reason to stop
		return ""
	}
	return " DEFAULT " + literal
}

// defaultLiteral returns the default of a field as SQL, for its new column.
func (s *sink) defaultLiteral(r *record, i int) (string, error) {
	column, err := s.newColumn(r, i)
	if err != nil {
		return "", err
	}
	kind, _, _ := strings.Cut(column.Declared, "(")
	schema := r.schemas[i]
	data, stated := fill.Get(schema)
	if !stated {
		data = schema.Default
	}
	if s.isLogical(schema) {
		if data, err = s.types.Convert(schema, data, kind); err != nil {
			return "", err
		}
	}
	param, _, err := column.Convert(schema, data)
	if err != nil {
		return "", err
	}
	switch value := param.(type) {
	case string:
		return database.TextLiteral(s.db.Kind, kind, value)
	case []byte:
		return database.BytesLiteral(s.db.Kind, value), nil
	case float64:
		return "'" + strconv.FormatFloat(value, 'g', -1, 64) + "'", nil
	case bool, int64, uint64:
		return fmt.Sprint(value), nil
	}
	return "", fmt.Errorf("a %T has no literal", param)
}

// reportUnfilled is called for a new column whose field does not say what the older rows have. It raises a condition if the table has
// rows, and is kept equal to another by key.
func (s *sink) reportUnfilled(ctx context.Context, t database.Table, r *record, i int) {
	first, known := r.firstType(i)
	if (r.kind == insert || r.clears) && !r.captured || known && first.Kind == "" { // the older rows had the field, and it was null
		return
	}
	s.awaitRows(ctx, t, r, r.names[i], "was added without a default, so the older rows have null")
}

// awaitRows raises a condition if a table has rows that are right only once the source has sent them again, and it has not begun to.
func (s *sink) awaitRows(ctx context.Context, t database.Table, r *record, column, predicate string) {
	// The statement that changes the column reports what is wrong with the table.
	found, _ := queryText(ctx, s.db, "SELECT 1 FROM "+database.Quoted(s.db, t)+" LIMIT 1")
	if !r.read && (found != "" || r.first != nil && r.first.changed) {
		s.raise(codes.RowsAwaited, t, column, predicate)
	}
}

// resolveAwaited is called when a snapshot or a repair of a table has begun.
func (s *sink) resolveAwaited(t database.Table) {
	for _, c := range s.conditions.All() {
		if c.Code == codes.RowsAwaited && c.Table == conditionTable(t) {
			s.resolve(c.Code, t, c.Column)
		}
	}
}
