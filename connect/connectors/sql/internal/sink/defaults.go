package sink

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/internal/schema/fill"
)

// A column that is added to a source table with a default gives the existing rows that value, and sends no record for them. The
// copy's rows get it in the same way.

// defaultClause returns the default for a column of a new table, or "". Records that are older than the column can still follow from
// other partitions.
func (df *definer) defaultClause(r *record, i int) string {
	if !df.evolve || fill.Value(r.schemas[i]) == nil || slices.Contains(r.key, r.names[i]) {
		return ""
	}
	literal, err := df.defaultLiteral(r, i)
	if err != nil { // most tables have had the column from the start, so this is no reason to stop
		return ""
	}
	return " DEFAULT " + literal
}

// defaultLiteral returns the default of a field as SQL, for its new column.
func (df *definer) defaultLiteral(r *record, i int) (string, error) {
	column, err := df.newColumn(r, i)
	if err != nil {
		return "", err
	}
	kind, _, _ := strings.Cut(column.Declared, "(")
	schema := r.schemas[i]
	data, stated := fill.Get(schema)
	if !stated {
		data = schema.Default
	}
	keepsOffset := stated && df.chooser.KeepsOffsets && strings.HasSuffix(schema.Name, ".ZonedTime") && !strings.HasSuffix(fmt.Sprint(data), "Z")
	if df.isLogical(schema) && !keepsOffset {
		if data, err = df.types.Convert(schema, data, kind); err != nil {
			return "", err
		}
	}
	param, _, err := column.Convert(schema, data)
	if err != nil {
		return "", err
	}
	switch value := param.(type) {
	case string:
		return database.TextLiteral(df.db.Kind, kind, value)
	case []byte:
		return database.BytesLiteral(df.db.Kind, value), nil
	case float64:
		return "'" + strconv.FormatFloat(value, 'g', -1, 64) + "'", nil
	case bool, int64, uint64:
		return fmt.Sprint(value), nil
	}
	return "", fmt.Errorf("a %T has no literal", param)
}

// reportUnfilled is called for a new column whose field does not say what the older rows have. It raises a condition if the table has
// rows, and is kept equal to another by key.
func (df *definer) reportUnfilled(ctx context.Context, t database.Table, r *record, i int) {
	first, known := r.firstType(i)
	if (r.kind == dbtable.Insert || r.clears) && !r.captured || known && first.Kind == "" { // the older rows had the field, and it was null
		return
	}
	df.awaitRows(ctx, t, r, r.names[i], "was added without a default, so the older rows have null")
}

// awaitRows raises a condition if a table has rows that are right only once the source has sent them again, and it has not begun to.
func (df *definer) awaitRows(ctx context.Context, t database.Table, r *record, column, predicate string) {
	// The statement that changes the column reports what is wrong with the table.
	found, _ := dbtable.QueryText(ctx, df.db, "SELECT 1 FROM "+database.Quoted(df.db, t)+" LIMIT 1")
	if !r.read && (found != "" || r.first != nil && r.first.changed) {
		df.report.Raise(df.awaitedCode(ctx, r), t, column, predicate)
	}
}

// awaitedCode returns the code of the condition about the rows that are older than a record.
//
// A source that sends them again by itself leaves out those that are equal, and all if the table is gone by then, so the sink may never see
// that it has finished. Such a source reports it if it fails. A change of its settings looks like a migration here, but no rows follow that.
func (s *setup) awaitedCode(ctx context.Context, r *record) string {
	if r.migrates && s.resends.Promised != nil {
		if promised, err := s.resends.Promised(ctx, r.topic); promised && err == nil {
			return codes.RowsPromised
		}
	}
	return codes.RowsAwaited
}
