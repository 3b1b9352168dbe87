package sink

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// columnType returns the type of a new column, or "" for the one that its schema usually gets.
func (m *mapping) columnType(s *plugin.Schema, keyed bool) string {
	switch {
	case s == m.countedTime && m.types.Database.IsMySQL():
		return "DATETIME(6)"
	case s == m.countedTime:
		return "TIMESTAMP"
	case s == nil || m.events == nil:
		return ""
	}
	return m.types.ColumnType(s, keyed)
}

// adapt changes what depends on the columns of a row's table: it leaves out unchanged values, and converts logical
// types. If it returns another row, that one is written next.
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

// convert returns the value that the data of a field stands for, if its column can take that.
func (s *sink) convert(t *table, name string, schema *plugin.Schema, data any) (any, error) {
	plain := schema != nil && schema.Name == "" && schema.Kind < plugin.List
	if schema != s.countedTime && (s.events == nil || plain) {
		return data, nil
	}
	kind := s.column(t, name).Kind
	if schema == s.countedTime && changeevent.IsTemporal(kind) {
		return s.sinceEpoch(data), nil
	}
	if schema == s.countedTime || changeevent.IsTimeAsNumber(schema, kind) {
		s.warnOnce(t, name, "the field is a date or a time, but the column is not, so it gets the number; a new column would get the time")
		return data, nil
	}
	return s.types.Convert(schema, data, kind)
}

// sinceEpoch converts a field of timestamp.fields.list. A value that is not a count is left for the column to read or refuse.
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

// omit takes the fields that hold the placeholder out of a row, so that their columns keep what they have.
//
// The databases check the row of an upsert before they look for its key, so one without a NOT NULL column fails even
// if the row exists. It becomes an update then. The row that omit returns makes the record fail if that finds nothing.
func (s *sink) omit(t *table, r *record, unchanged []int) (next *record) {
	for _, i := range slices.Backward(unchanged) {
		c := s.column(t, r.names[i])
		if _, isText := r.values[i].(string); r.kind == insert && isText && isTextColumn(c) {
			continue // nothing is overwritten, and the placeholder says more than a null
		}
		s.warnOnce(t, c.Name, "a record lacks this long value because it did not change. An existing row keeps it, but a new row, "+
			"also one whose key changed, does not get it; REPLICA IDENTITY FULL on the source table prevents this")
		if r.kind == upsert && !c.Nullable && !c.Defaulted {
			next = &record{kind: ensure, names: slices.Clone(r.names), schemas: slices.Clone(r.schemas), values: slices.Clone(r.values), key: r.key}
			for _, j := range unchanged {
				if j <= i { // the later ones are gone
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

// composeEnsure writes the statement that inserts a row only if none has its key.
func (s *sink) composeEnsure(st *statement, name string, all, key []field) {
	s.composeInsert(st, name, all, key)
	from := ""
	if s.db.Kind.IsMySQL() {
		from = " FROM DUAL"
	}
	st.text = strings.TrimSuffix(st.head, "VALUES ") + "SELECT " + st.row[1:len(st.row)-1] + from +
		" WHERE NOT EXISTS (SELECT 1 FROM " + name + " WHERE " + s.condition(st, key) + ")"
}
