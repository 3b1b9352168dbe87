package sink

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
)

// PostgreSQL leaves a long value out of an update that did not change it. An existing row keeps the value, but a new row lacks it.

const lacksLongValues = "may lack long values: a record omits one that did not change, and a new row, also one whose key changed, " +
	"does not get it"

const unchangedAdvice = "the table lacks the row, and the record lacks a long value that did not change. Copy the row into the table, " +
	"or set errors.tolerance=all; REPLICA IDENTITY FULL on the source table prevents this"

// omit removes the fields that hold the placeholder from a row, so that their columns keep their current values.
//
// Databases validate the row of an upsert before they look up its key, so an upsert that omits a NOT NULL column fails
// even if the row exists. Such an upsert becomes an update, and omit returns a second row that makes the record fail
// if the update matched nothing.
func (bd *binder) omit(t *dbtable.Table, r *record, unchanged []int) (next *record) {
	r.partial = true
	for _, i := range slices.Backward(unchanged) {
		c := bd.catalog.Column(t, r.names[i])
		switch {
		case r.kind == dbtable.Insert, r.kind == dbtable.Upsert && c.HasDefault: // a default cannot be told from the value
			bd.report.Raise(codes.LongValueMissing, t.Table, c.Name, lacksLongValues)
		case !bd.report.HasRaised(codes.LongValueMissing, t.Table, c.Name):
			r.omitted = append(r.omitted, c.Name)
		}
		if _, isText := r.values[i].(string); r.kind == dbtable.Insert && isText && isTextColumn(c) {
			continue // nothing is overwritten, and the placeholder is more informative than null
		}
		if r.kind == dbtable.Upsert && !c.Nullable && !c.HasDefault {
			next = &record{kind: dbtable.Ensure, names: slices.Clone(r.names), schemas: slices.Clone(r.schemas), values: slices.Clone(r.values), key: r.key}
			for _, j := range unchanged {
				if j <= i { // the later ones were already removed
					next.values[j] = nil
				}
			}
			r.kind = dbtable.Update
		}
		r.without(i)
	}
	return next
}

// isTextColumn is false for LONGTEXT with a binary collation, which is how MariaDB shows JSON.
func isTextColumn(c *database.Column) bool {
	return strings.HasSuffix(c.Kind, "text") && c.Collation != "utf8mb4_bin" || c.Kind == "varchar" || c.Kind == "character varying"
}

type tableColumn struct {
	table  *dbtable.Table
	column string
}

// omissions has the keys of the upserts in a batch that omit a column.
type omissions struct {
	key    []dbtable.Field
	values []any // the parameters of the keys, row after row
}

// addOmissions records the omitted columns of the upsert that was last added to a batch.
func (bd *binder) addOmissions(b *batch, r *record) {
	c := b.changes[len(b.changes)-1]
	row := c.ValuesOf(c.Rows-1, 1)
	for _, column := range r.omitted {
		var key []dbtable.Field
		var values []any
		for i, p := range c.Params {
			if slices.Contains(r.key, r.names[p.Field]) {
				key, values = append(key, dbtable.Field{Index: p.Field, Column: bd.catalog.Column(c.Table, p.Column.Name)}), append(values, row[i])
			}
		}
		at := tableColumn{c.Table, column}
		if b.omitted == nil {
			b.omitted = map[tableColumn]*omissions{}
		}
		if b.omitted[at] == nil {
			b.omitted[at] = &omissions{key: key}
		}
		if o := b.omitted[at]; len(key) == len(r.key) && slices.Equal(dbtable.NamesOf(key), dbtable.NamesOf(o.key)) {
			o.values = append(o.values, values...)
		}
	}
}

// checkOmissions raises a condition if an upsert of a written batch has inserted a row without a long value. That value is never null in the
// source, so a null shows it.
func (bd *binder) checkOmissions(ctx context.Context, b *batch) {
	const maxKeys = 256 // in one query
	for at, o := range b.omitted {
		for values := range slices.Chunk(o.values, maxKeys*max(len(o.key), 1)) {
			st, conditions := &dbtable.Statement{Table: at.table}, make([]string, len(values)/len(o.key))
			for i := range conditions {
				conditions[i] = bd.composer.Condition(st, o.key)
			}
			found, err := dbtable.QueryText(ctx, bd.db, "SELECT 1 FROM "+database.Quoted(bd.db, at.table.Table)+" WHERE "+bd.db.Quote(at.column)+
				" IS NULL AND ("+strings.Join(conditions, " OR ")+") LIMIT 1", values...)
			if err != nil { // the rows are committed, so the write must not fail
				bd.log.Debug("cannot check for missing long values", slog.String("table", at.table.String())) // the error may quote keys
				bd.report.Raise(codes.LongValueMissing, at.table.Table, at.column, lacksLongValues)
				break
			}
			if found != "" {
				bd.report.Raise(codes.LongValueMissing, at.table.Table, at.column, lacksLongValues)
				break
			}
		}
	}
}
