package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
)

// fit returns a table with a column for each field of a row, and creates the table or adds columns if
// it may. Columns that exist are never altered. The table is nil if there is nothing to write. With an
// error it is the description that the error rests on, if any.
func (s *sink) fit(ctx context.Context, name database.Table, r *record) (t *table, err error) {
	if t = s.tables[name]; t == nil {
		if t, err = s.describe(ctx, name); err != nil {
			return nil, err
		}
	}
	if t == nil {
		if t, err = s.createTable(ctx, name, r); t == nil {
			return nil, err
		}
	}
	if t.cached(r) != nil {
		return t, nil
	}
	missing := s.missing(t, r)
	if len(missing) > 0 && (!s.evolve || r.kind == remove) {
		return t, fmt.Errorf("table %s has no column %s; add it, set auto.evolve=true, "+
			"or leave the field out with fields.whitelist or ReplaceField", name, strings.Join(missing, ", "))
	}
	for _, field := range missing {
		if s.column(t, field) != nil { // it came with another field, or from another task
			continue
		}
		err := s.addColumn(ctx, name, r, slices.Index(r.names, field))
		wider, again := s.describe(ctx, name)
		switch {
		case again != nil:
			return nil, again
		case wider == nil:
			return nil, errAltered
		case s.column(wider, field) == nil: // otherwise an error means that another task was first
			return wider, cmp.Or(err, errAltered)
		}
		t = wider
	}
	return t, nil
}

// missing returns the fields that need a column which the table lacks.
func (s *sink) missing(t *table, r *record) []string {
	var names []string
	for i, name := range r.names {
		if !r.untypedNull(i) && s.column(t, name) == nil {
			names = append(names, name)
		}
	}
	return names
}

// createTable creates a table for a row.
func (s *sink) createTable(ctx context.Context, name database.Table, r *record) (*table, error) {
	if s.db.Kind.IsMySQL() && utf8.RuneCountInString(name.Name) > maxMySQLName {
		return nil, fmt.Errorf("the name of table %s has more than %d characters; name another in table.name.format", name, maxMySQLName)
	}
	if err := s.db.Denied(ctx, "SELECT, INSERT, UPDATE", name); err != nil {
		return nil, err
	}
	if !s.create {
		return nil, fmt.Errorf("table %s is not there; create it, set auto.create=true, or name another in table.name.format", name)
	}
	if r.kind == remove || r.kind == truncate {
		return nil, nil
	}
	definitions, err := s.definitions(r)
	if err != nil {
		return nil, err
	}
	statements := []string{"CREATE TABLE " + database.Quoted(s.db, name) + " (\n\t" + strings.Join(definitions, ",\n\t") + "\n)"}
	if s.storedName(name.Name) != name.Name {
		statements = append(statements, recordFullName(s.db, name))
	}
	err = s.define(ctx, "CREATE", name, statements...)
	t, again := s.describe(ctx, name)
	if t != nil { // perhaps another task was first
		return t, nil
	}
	return nil, cmp.Or(again, err, errAltered)
}

// definitions returns the columns and the key of a new table.
func (s *sink) definitions(r *record) ([]string, error) {
	// A null without a schema has no type. Its column is added with the first value if the sink may do
	// that, and is otherwise text, which takes any value.
	later := s.evolve && slices.ContainsFunc(r.values, func(v any) bool { return v != nil })
	var lines []string
	for i, name := range r.names {
		if later && r.untypedNull(i) {
			continue
		}
		line, err := s.definition(r, i)
		if err != nil {
			return nil, err
		}
		if schema := r.schemas[i]; slices.Contains(r.key, name) || schema != nil && !schema.Optional {
			line += " NOT"
		}
		lines = append(lines, line+" NULL")
	}
	if len(lines) == 0 {
		return nil, recordError{errors.New("the record has no fields to create a table from")}
	}
	if len(r.key) > 0 {
		lines = append(lines, "PRIMARY KEY ("+database.QuotedList(s.db, s.names.foldedAll(r.key))+")")
	}
	return lines, nil
}

// definition returns the name and the type of a new column for a field.
func (s *sink) definition(r *record, i int) (string, error) {
	name, schema := r.names[i], r.schemas[i]
	if !s.validName(name) {
		return "", recordError{fmt.Errorf("the database allows no column of the name %.100q; %s", name, renameAdvice)}
	}
	keyed := slices.Contains(r.key, name)
	quoted := s.db.Quote(s.names.folded(name))
	if chosen := s.columnType(schema, keyed); chosen != "" {
		return quoted + " " + chosen, nil
	}
	kind, err := coerce.ColumnType(s.db.types, schema, r.values[i], keyed)
	if err != nil {
		return "", recordError{fmt.Errorf("field %s: %w", name, err)}
	}
	return quoted + " " + kind, nil
}

const renameAdvice = "rename the field or leave it out with the transform ReplaceField"

// validName reports whether a new column can have a name.
func (s *sink) validName(name string) bool {
	if name == "" || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return false
	}
	return !s.db.Kind.IsMySQL() ||
		utf8.RuneCountInString(name) <= maxMySQLName && !strings.ContainsFunc(name, func(r rune) bool { return r > 0xffff })
}

// addColumn adds a column for a field.
func (s *sink) addColumn(ctx context.Context, name database.Table, r *record, i int) error {
	definition, err := s.definition(r, i)
	if err != nil {
		return err
	}
	if schema := r.schemas[i]; schema != nil && !schema.Optional && schema.Default == nil {
		s.log.Info("a new column allows null: rows that are there have no value for it",
			slog.String("table", name.String()), slog.String("column", r.names[i]))
	}
	return s.define(ctx, "ALTER", name, "ALTER TABLE "+database.Quoted(s.db, name)+" ADD COLUMN "+definition)
}

// define creates or alters a table.
func (s *sink) define(ctx context.Context, rights string, t database.Table, statements ...string) error {
	for _, statement := range statements {
		s.log.Info("table", slog.String("statement", statement))
		_, err := s.db.ExecContext(ctx, statement)
		switch {
		case err == nil:
		case s.db.blamesField(err):
			return recordError{fmt.Errorf("%s: %w; %s", statement, err, renameAdvice)}
		default:
			return fmt.Errorf("%s: %w; or have the table created or altered by hand", statement, s.db.Explain(err, rights, t))
		}
	}
	return nil
}
