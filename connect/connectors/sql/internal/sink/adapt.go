package sink

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/plugin"
)

// columnType returns the type of a new column, or "" to use the default type for the schema.
func (m *mapping) columnType(s *plugin.Schema, keyed bool) string {
	switch {
	case s == m.epochTime && m.types.Database.IsMySQL():
		return "DATETIME(6)"
	case s == m.epochTime:
		return "TIMESTAMP"
	case s == nil || m.events == nil && !changeevent.IsDebeziumType(s):
		return ""
	}
	return m.types.ColumnType(s, keyed)
}

// adapt applies the changes that depend on the table's columns: it omits unchanged values and converts logical types.
// If it returns another row, the caller writes that row next.
func (s *sink) adapt(t *table, r *record) (next *record, err error) {
	var unchanged []int
	for i, data := range r.values {
		if data == nil {
			continue
		}
		if s.placeholder.Matches(r.schemas[i], data) && !slices.Contains(r.key, r.names[i]) {
			unchanged = append(unchanged, i)
		} else if r.values[i], err = s.convert(t, r.names[i], r.schemas[i], data); err != nil {
			return nil, recordError{fmt.Errorf("table %s, field %s: %w", t.Table, r.names[i], err)}
		}
	}
	if len(unchanged) > 0 {
		next = s.omit(t, r, unchanged)
	}
	return next, nil
}

// isLogical reports whether a field's data may need to be converted for its column. Debezium's class also converts without a schema.
func (m *mapping) isLogical(s *plugin.Schema) bool {
	return m.events != nil && !changeevent.IsPlain(s) || changeevent.IsDebeziumType(s)
}

// convert returns the logical value of a field, if its column can store it.
func (s *sink) convert(t *table, name string, schema *plugin.Schema, data any) (any, error) {
	if schema != s.epochTime && !s.isLogical(schema) {
		return data, nil
	}
	kind := s.column(t, name).Kind
	if s.events == nil && schema.Kind == plugin.Object && (strings.Contains(kind, "json") || strings.HasSuffix(kind, "text")) {
		return data, nil // earlier releases made such columns for structs
	}
	if schema == nil && changeevent.IsBinary(kind) {
		return changeevent.Bytes(data)
	}
	if schema == s.epochTime && changeevent.IsTemporal(kind) {
		return s.sinceEpoch(data), nil
	}
	if schema == s.epochTime || changeevent.IsTimeAsNumber(schema, kind) {
		s.warnOnce(t, name, "the field is a date or time but the column is not, so it gets the number; a new column would store a time")
		return data, nil
	}
	return s.types.Convert(schema, data, kind)
}

// sinceEpoch converts a field in timestamp.fields.list. Non-integer values are left for the column to parse or reject.
func (m *mapping) sinceEpoch(data any) any {
	n, ok := changeevent.Integer(data)
	if text, isText := data.(string); isText {
		var err error
		n, err = strconv.ParseInt(text, 10, 64)
		ok = err == nil
	}
	if !ok {
		return data
	}
	perSecond := int64(time.Second / m.timestampUnit)
	return time.Unix(n/perSecond, n%perSecond*int64(m.timestampUnit)).UTC()
}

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
		if _, isText := r.values[i].(string); r.kind == insert && isText && isTextColumn(c) {
			continue // nothing is overwritten, and the placeholder is more informative than null
		}
		s.warnOnce(t, c.Name, "a record lacks this long value because it did not change. An existing row keeps it, but a new row, "+
			"also one whose key changed, does not get it; REPLICA IDENTITY FULL on the source table prevents this")
		if r.kind == upsert && !c.Nullable && !c.HasDefault {
			next = &record{kind: ensure, names: slices.Clone(r.names), schemas: slices.Clone(r.schemas), values: slices.Clone(r.values), key: r.key}
			for _, j := range unchanged {
				if j <= i { // the later ones were already removed
					next.values[j] = nil
				}
			}
			r.kind = update
		}
		r.names, r.schemas, r.values = slices.Delete(r.names, i, i+1), slices.Delete(r.schemas, i, i+1), slices.Delete(r.values, i, i+1)
	}
	return next
}

// isTextColumn is false for LONGTEXT with a binary collation, which is how MariaDB shows JSON.
func isTextColumn(c *database.Column) bool {
	return strings.HasSuffix(c.Kind, "text") && c.Collation != "utf8mb4_bin" || c.Kind == "varchar" || c.Kind == "character varying"
}

// composeEnsure builds a statement that inserts a row only if its key does not exist.
func (s *sink) composeEnsure(st *statement, name string, all, key []field) {
	s.composeInsert(st, name, all, key)
	from := ""
	if s.db.Kind.IsMySQL() {
		from = " FROM DUAL"
	}
	st.text = strings.TrimSuffix(st.head, "VALUES ") + "SELECT " + st.row[1:len(st.row)-1] + from +
		" WHERE NOT EXISTS (SELECT 1 FROM " + name + " WHERE " + s.condition(st, key) + ")"
}
