package sink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
)

// statement writes the records of one kind that have the same fields into a table.
type statement struct {
	table           *table
	kind            string
	names, key      []string // of the records
	absent          []int    // fields without a column; their values are null
	whole           bool     // the records have a schema, and all of its fields
	lacked          []string // see [record]
	clears, setsKey bool
	captured        bool     // the records are whole rows from change capture, or their deletions
	foldKey         *foldKey // nil until it is needed

	params []param
	text   string // for one row; empty if there is nothing to write
	// head and tail surround row, the part of text that is repeated in MySQL's multi-row statements.
	head, row, tail string
}

// param is a parameter of a statement.
type param struct {
	field  int
	column *coerce.Column
	isEnum bool
	caveat *caveat // nil if there is none, or its condition was raised

	// The column is known to round, respell or shorten values of these schemas, and may.
	rounds, respells, shortens *plugin.Schema

	hadNull, followsNull bool // the last null for a NOT NULL column was in an optional field, and the column should allow it too
}

// change holds the rows of consecutive records that share a statement.
type change struct {
	*statement
	rows   int
	values []any // the parameters, row after row
	folded bool  // it stands for several changes
}

// valuesOf returns the parameters of n rows, starting at row.
func (c *change) valuesOf(row, n int) []any {
	return c.values[row*len(c.params) : (row+n)*len(c.params)]
}

// addRow converts and appends the values of a record. If a value does not fit, the change is left unmodified.
func (s *sink) addRow(ctx context.Context, c *change, r *record) error {
	values := c.values
	s.params.BeginRow(0) // no parameter that it makes is long
	for i := range c.params {
		p := &c.params[i]
		if v := p.column.ConvertUsual(&s.params, r.schemas[p.field], r.values[p.field]); v != nil && p.caveat == nil {
			values = append(values, v)
			continue
		}
		v, rounded, err := p.column.Convert(r.schemas[p.field], r.valueFor(p))
		if err != nil {
			return s.rejectValue(ctx, c.table, r, p, err)
		}
		if err := s.checkValue(ctx, c.table, r, p, v, rounded); err != nil {
			return err
		}
		if limit := c.table.maxValue; limit > 0 && sizeOf(v) > limit {
			return recordError{fmt.Errorf("table %s: the value for column %s has %d bytes; raise max_allowed_packet of the server, "+
				"which is %d, and restart the task", c.table.Table, p.column.Name, sizeOf(v), limit)}
		}
		values = append(values, v)
	}
	c.values = values
	c.rows++
	return nil
}

// valueFor returns the data for a parameter. A NOT NULL column that is not a copy of the source's takes the field's default for a null.
func (r *record) valueFor(p *param) any {
	data, schema := r.values[p.field], r.schemas[p.field]
	if data == nil && p.column.NotNull && schema != nil && !r.captured && !r.wasRequired(p.field) {
		return schema.Default
	}
	return data
}

// checkValue handles a value that its column accepts, but may not give back as it was. v is its parameter.
func (s *sink) checkValue(ctx context.Context, t *table, r *record, p *param, v any, rounded bool) error {
	data, schema := r.values[p.field], r.schemas[p.field]
	if p.caveat != nil {
		s.checkCaveat(t, p, data)
	}
	switch {
	case data == nil:
		if p.column.NotNull {
			p.hadNull, p.followsNull = schema != nil && schema.Optional, r.captured || r.wasRequired(p.field)
		}
	case rounded:
		return s.roundValue(ctx, t, r, p)
	case p.column.DropsPrefix(data):
		return s.keepPrefix(ctx, t, r, p)
	case schema == nil:
	case schema != p.respells && p.column.Respells(data, v):
		return s.respellValue(ctx, t, r, p)
	case schema != p.shortens && p.column.Shortens(data):
		return s.shortenValue(ctx, t, r, p)
	}
	return nil
}

func sizeOf(param any) int {
	switch x := param.(type) {
	case string:
		return len(x)
	case []byte:
		return len(x)
	}
	return 0
}

// untypedNull reports whether a field is null and has no schema, so that its type is unknown.
func (r *record) untypedNull(i int) bool { return r.values[i] == nil && r.schemas[i] == nil }

// cached returns the cached statement for a record, or nil.
func (t *table) cached(r *record) *statement {
	for _, st := range slices.Backward(t.statements) {
		if st.kind == r.kind && slices.Equal(st.names, r.names) && slices.Equal(st.key, r.key) &&
			st.clears == r.clears && st.setsKey == r.setsKey && slices.Equal(st.lacked, r.lacked) &&
			!slices.ContainsFunc(st.absent, func(i int) bool { return !r.untypedNull(i) }) {
			return st
		}
	}
	return nil
}

// maxStatements bounds the cache of a table: JSON without a schema can have any set of fields.
const maxStatements = 32

// statementFor returns the statement for a record that has passed [sink.ensureTable].
func (s *sink) statementFor(t *table, r *record) (*statement, error) {
	if st := t.cached(r); st != nil {
		return st, nil
	}
	st := &statement{table: t, kind: r.kind, names: slices.Clone(r.names), key: slices.Clone(r.key), setsKey: r.setsKey}
	st.whole, st.lacked, st.clears = !r.partial && !slices.Contains(r.schemas, nil), slices.Clone(r.lacked), r.clears
	st.captured = r.captured || s.events != nil
	var all, key []field
	for i, name := range r.names {
		c := s.column(t, name)
		if c == nil {
			st.absent = append(st.absent, i)
			continue
		}
		if err := s.checkCollision(t, r, all, field{i, c}); err != nil {
			return nil, err
		}
		if all = append(all, field{i, c}); slices.Contains(r.key, name) {
			key = append(key, field{i, c})
		}
	}
	if r.kind != insert && r.kind != truncate && (len(key) == 0 || len(key) < len(r.key)) {
		return nil, recordError{fmt.Errorf("the record lacks a part of its key (%s); see pk.mode and pk.fields", strings.Join(r.key, ", "))}
	}
	s.compose(st, all, key, s.clearedFields(t, r, all))
	for i, p := range st.params {
		st.params[i].isEnum = r.schemas[p.field] != nil && r.schemas[p.field].Name == coerce.EnumName
		st.params[i].caveat = s.caveatFor(r, p.field, p.column, slices.Contains(r.key, r.names[p.field]))
	}
	t.statements = append(t.statements[max(0, len(t.statements)+1-maxStatements):], st)
	return st, nil
}

// field is a field of a record, by its index, with its column.
type field struct {
	index int
	*database.Column
}

// checkCollision checks that no other field maps to f's column. That can happen because names are matched
// case-insensitively and PostgreSQL truncates them.
func (s *sink) checkCollision(t *table, r *record, earlier []field, f field) error {
	name := r.names[f.index]
	other := name
	if i := slices.IndexFunc(earlier, func(e field) bool { return e.Column == f.Column }); i >= 0 {
		other = r.names[earlier[i].index]
	} else if first, ok := t.longNames[f.Name]; ok && s.storedName(name) != name {
		other = first
	}
	if other != name {
		return recordError{fmt.Errorf("the fields %s and %s both map to column %s of table %s; rename one with the transform ReplaceField",
			other, name, f.Name, t.Table)}
	}
	if s.storedName(name) != name {
		t.longNames[f.Name] = name
		s.warnOnce(t, f.Name, "the field name is too long and is truncated to 63 bytes")
	}
	return nil
}

// compose builds the SQL text of a statement.
func (s *sink) compose(st *statement, all, key, cleared []field) {
	name := database.Quoted(s.db, st.table.Table)
	if st.table.rowSecurity && st.kind != insert && st.kind != upsert {
		s.raise(codes.RowSecurity, st.table.Table, "", "has row security for the sink's user, so rows that a policy hides are not updated or deleted")
	}
	switch st.kind {
	case truncate:
		st.text = "DELETE FROM " + s.ownRows(st.table)
	case remove:
		st.head, st.row = "DELETE FROM "+s.ownRows(st.table)+" WHERE ", s.condition(st, key)
		st.text = st.head + st.row
	case update:
		var sets []string
		for _, f := range s.updatable(st.table, all, key) {
			sets = append(sets, s.db.Quote(f.Name)+" = "+s.bind(st, f))
		}
		for _, f := range cleared {
			sets = append(sets, s.db.Quote(f.Name)+" = "+s.clearedValue(f.Column))
		}
		if len(sets) > 0 {
			st.text = "UPDATE " + s.ownRows(st.table) + " SET " + strings.Join(sets, ", ") + " WHERE " + s.condition(st, key)
		}
	case ensure:
		s.composeEnsure(st, name, all, key)
	default:
		s.composeInsert(st, name, all, key, cleared)
	}
}

func (s *sink) composeInsert(st *statement, name string, all, key, cleared []field) {
	written := s.writable(st.table, all)
	placeholders := make([]string, len(written))
	for i, f := range written {
		placeholders[i] = s.bind(st, f)
	}
	st.head = "INSERT INTO " + name + " (" + database.QuotedList(s.db, namesOf(written)) + ")"
	if slices.ContainsFunc(written, func(f field) bool { return f.Identity }) {
		st.head += " OVERRIDING SYSTEM VALUE"
	}
	st.head, st.row = st.head+" VALUES ", "("+strings.Join(placeholders, ", ")+")"
	if len(written) == 0 && !s.db.Kind.IsMySQL() {
		st.head, st.row = "INSERT INTO "+name, " DEFAULT VALUES"
	}
	if st.kind == upsert {
		others := namesOf(append(s.updatable(st.table, all, key), cleared...)) // in the row to insert, these have their defaults
		for _, f := range key {
			if st.setsKey && st.table.types[f.Name].Folds() && !f.Generated {
				others = append(others, f.Name)
			}
		}
		st.tail = s.db.upsert(st.table, namesOf(key), others)
	}
	st.text = st.head + st.row + st.tail
}

// bind adds a parameter to a statement and returns its placeholder.
func (s *sink) bind(st *statement, f field) string {
	st.params = append(st.params, param{field: f.index, column: st.table.types[f.Name]})
	return s.db.Placeholder(len(st.params))
}

// condition returns the WHERE condition that selects a row by key.
func (s *sink) condition(st *statement, key []field) string {
	terms := make([]string, len(key))
	for i, f := range key {
		placeholder := s.bind(st, f)
		if decimal := st.table.types[f.Name].DecimalType(); decimal != "" && s.db.Kind.IsMySQL() {
			placeholder = "CAST(" + placeholder + " AS " + decimal + ")" // otherwise the text may be compared as a float
		}
		terms[i] = s.db.Quote(f.Name) + " = " + placeholder
	}
	return strings.Join(terms, " AND ")
}

// writable returns the fields whose columns are not computed by the database.
func (s *sink) writable(t *table, all []field) []field {
	return slices.DeleteFunc(slices.Clone(all), func(f field) bool {
		if f.Generated {
			s.warnOnce(t, f.Name, "the database computes the column, so the field is not written")
		}
		return f.Generated
	})
}

// updatable returns the fields that are updated in an existing row.
func (s *sink) updatable(t *table, all, key []field) []field {
	return slices.DeleteFunc(s.writable(t, all), func(f field) bool {
		isKey := slices.Contains(key, f)
		if f.Identity && !isKey {
			s.raise(codes.IdentityNotUpdated, t.Table, f.Name, "is GENERATED ALWAYS AS IDENTITY, so the field is written only into new rows")
		}
		return isKey || f.Identity
	})
}

func namesOf(fields []field) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return names
}
