package sink

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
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
func (s *sink) omit(t *table, r *record, unchanged []int) (next *record) {
	r.partial = true
	for _, i := range slices.Backward(unchanged) {
		c := s.column(t, r.names[i])
		switch {
		case r.kind == insert, r.kind == upsert && c.HasDefault: // a default cannot be told from the value
			s.raise(codes.LongValueMissing, t.Table, c.Name, lacksLongValues)
		case !s.warned[warningKey{t.Table, c.Name, codes.LongValueMissing}]:
			r.omitted = append(r.omitted, c.Name)
		}
		if _, isText := r.values[i].(string); r.kind == insert && isText && isTextColumn(c) {
			continue // nothing is overwritten, and the placeholder is more informative than null
		}
		if r.kind == upsert && !c.Nullable && !c.HasDefault {
			next = &record{kind: ensure, names: slices.Clone(r.names), schemas: slices.Clone(r.schemas), values: slices.Clone(r.values), key: r.key}
			for _, j := range unchanged {
				if j <= i { // the later ones were already removed
					next.values[j] = nil
				}
			}
			r.kind = update
		}
		r.without(i)
	}
	return next
}

// isTextColumn is false for LONGTEXT with a binary collation, which is how MariaDB shows JSON.
func isTextColumn(c *database.Column) bool {
	return strings.HasSuffix(c.Kind, "text") && c.Collation != "utf8mb4_bin" || c.Kind == "varchar" || c.Kind == "character varying"
}

// composeEnsure builds a statement that inserts a row only if its key does not exist.
func (s *sink) composeEnsure(st *statement, name string, all, key []field) {
	s.composeInsert(st, name, all, key, nil)
	from := ""
	if s.db.Kind.IsMySQL() {
		from = " FROM DUAL"
	}
	st.text = strings.TrimSuffix(st.head, "VALUES ") + "SELECT " + st.row[1:len(st.row)-1] + from +
		" WHERE NOT EXISTS (SELECT 1 FROM " + s.ownRows(st.table) + " WHERE " + s.condition(st, key) + ")"
}

type tableColumn struct {
	table  *table
	column string
}

// omissions has the keys of the upserts in a batch that omit a column.
type omissions struct {
	key    []field
	values []any // the parameters of the keys, row after row
}

// addOmissions records the omitted columns of the upsert that was last added to a batch.
func (s *sink) addOmissions(b *batch, r *record) {
	c := b.changes[len(b.changes)-1]
	row := c.valuesOf(c.rows-1, 1)
	for _, column := range r.omitted {
		var key []field
		var values []any
		for i, p := range c.params {
			if slices.Contains(r.key, r.names[p.field]) {
				key, values = append(key, field{p.field, s.column(c.table, p.column.Name)}), append(values, row[i])
			}
		}
		at := tableColumn{c.table, column}
		if b.omitted == nil {
			b.omitted = map[tableColumn]*omissions{}
		}
		if b.omitted[at] == nil {
			b.omitted[at] = &omissions{key: key}
		}
		if o := b.omitted[at]; len(key) == len(r.key) && slices.Equal(namesOf(key), namesOf(o.key)) {
			o.values = append(o.values, values...)
		}
	}
}

// checkOmissions raises a condition if an upsert of a written batch has inserted a row without a long value. That value is never null in the
// source, so a null shows it.
func (s *sink) checkOmissions(ctx context.Context, b *batch) {
	const maxKeys = 256 // in one query
	for at, o := range b.omitted {
		for values := range slices.Chunk(o.values, maxKeys*max(len(o.key), 1)) {
			st, conditions := &statement{table: at.table}, make([]string, len(values)/len(o.key))
			for i := range conditions {
				conditions[i] = s.condition(st, o.key)
			}
			found, err := queryText(ctx, s.db, "SELECT 1 FROM "+database.Quoted(s.db, at.table.Table)+" WHERE "+s.db.Quote(at.column)+
				" IS NULL AND ("+strings.Join(conditions, " OR ")+") LIMIT 1", values...)
			if err != nil { // the rows are committed, so the write must not fail
				s.log.Debug("cannot check for missing long values", slog.String("table", at.table.String())) // the error may quote keys
				s.raise(codes.LongValueMissing, at.table.Table, at.column, lacksLongValues)
				break
			}
			if found != "" {
				s.raise(codes.LongValueMissing, at.table.Table, at.column, lacksLongValues)
				break
			}
		}
	}
}
