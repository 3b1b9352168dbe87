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

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/fill"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/plugin"
)

// ensureTable returns a table that has a column for each field of a row, creating the table or adding columns if the
// configuration allows it. The table is nil if there is nothing to write. On
// error, the returned table is the description that the error is based on, if any.
func (s *sink) ensureTable(ctx context.Context, name database.Table, r *record) (t *table, err error) {
	if t, err = s.lookUp(ctx, name); err != nil {
		return nil, err
	}
	if t == nil {
		if t, err = s.createTable(ctx, name, r); t == nil {
			return nil, err
		}
	}
	if t.cached(r) != nil {
		return t, nil
	}
	if err := s.checkKey(t, r); err != nil { // first, or a renamed key column would be added as a new one
		return t, err
	}
	missing := s.missing(t, r)
	if len(missing) > 0 && (!s.evolve && (!t.owned || !r.captured) || r.kind == remove) {
		return t, fmt.Errorf("table %s has no column %s; add it, set auto.evolve=true, "+
			"or leave the field out with fields.whitelist or ReplaceField", name, strings.Join(missing, ", "))
	}
	for _, field := range missing {
		if s.column(t, field) != nil { // added for another field, or by another task
			continue
		}
		i := slices.Index(r.names, field)
		err := s.addColumn(ctx, name, r, i)
		r.setFirstType(i, err == nil)
		wider, describeErr := s.describe(ctx, name)
		switch {
		case describeErr != nil:
			return nil, describeErr
		case wider == nil:
			return nil, errAltered
		case s.column(wider, field) == nil: // if the column exists, an error only means that another task added it first
			return wider, cmp.Or(err, errAltered)
		}
		t = wider
	}
	return t, nil
}

// evolveForDelete adds the columns that the old row of a delete event has, since the source's other rows have them too.
func (s *sink) evolveForDelete(ctx context.Context, name database.Table, from *plugin.Record, e changeevent.Event) error {
	t, err := s.lookUp(ctx, name)
	if t == nil || t.deleted == e.Row.Schema {
		return err
	}
	deletion := s.current
	defer func() { s.current = deletion }()
	s.current, e.Op = record{}, changeevent.Write
	if r, invalid := s.row(from, &e); invalid == nil && len(s.missing(t, r)) > 0 { // the deletion needs only its key
		_, err = s.ensureTable(ctx, name, r)
		return err
	}
	t.deleted = e.Row.Schema
	return nil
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
		return nil, fmt.Errorf("the name of table %s has more than %d characters; choose another name with table.name.format", name, maxMySQLName)
	}
	if err := s.db.CheckPrivileges(ctx, "SELECT, INSERT, UPDATE", name); err != nil {
		return nil, err
	}
	if !s.create {
		return nil, fmt.Errorf("table %s does not exist; create it, set auto.create=true, or change table.name.format", name)
	}
	if r.kind == remove || r.kind == truncate {
		return nil, nil
	}
	statements, err := s.createStatements(ctx, name, r)
	if err == nil {
		s.forgetOldRows(name, r.placed.order)
		err = cmp.Or(s.resolveRows(ctx, name), s.adopt(ctx, name))
	}
	if err != nil {
		return nil, err
	}
	err = s.execDDL(ctx, "CREATE", name, statements...)
	for i := range r.names {
		r.setFirstType(i, err == nil)
	}
	t, describeErr := s.describe(ctx, name)
	if t != nil { // another task may have created it first
		return t, nil
	}
	return nil, cmp.Or(describeErr, err, errAltered)
}

// adopt stores that the sink creates a table.
func (s *sink) adopt(ctx context.Context, name database.Table) error {
	if !s.adopts {
		return nil
	}
	h, err := s.historyOf(ctx, name)
	if err != nil || h.Created {
		return err
	}
	h.Created = true
	return s.saveHistory(ctx, name, h)
}

func (s *sink) createStatements(ctx context.Context, name database.Table, r *record) ([]string, error) {
	definitions, err := s.definitions(r)
	if err != nil {
		return nil, err
	}
	charset, err := s.charsetClause(ctx, name)
	statements := []string{"CREATE TABLE " + database.Quoted(s.db, name) + " (\n\t" + strings.Join(definitions, ",\n\t") + "\n)" + charset}
	if s.storedName(name.Name) != name.Name {
		statements = append(statements, recordFullName(s.db, name))
	}
	return statements, err
}

// definitions returns the columns and the key of a new table.
func (s *sink) definitions(r *record) ([]string, error) {
	// A null without a schema has no type. With auto.evolve its column is added when the first value arrives. Otherwise
	// it gets a text column, which accepts any value.
	deferNulls := s.evolve && slices.ContainsFunc(r.values, func(v any) bool { return v != nil })
	var lines []string
	for i, name := range r.names {
		if deferNulls && r.untypedNull(i) {
			continue
		}
		line, err := s.definition(r, i)
		if err != nil {
			return nil, err
		}
		if schema := r.schemas[i]; slices.Contains(r.key, name) || schema != nil && !schema.Optional {
			line += " NOT"
		}
		lines = append(lines, line+" NULL"+s.defaultClause(r, i))
	}
	if len(lines) == 0 {
		return nil, recordError{errors.New("the record has no fields to create a table from")}
	}
	if len(r.key) > 0 {
		lines = append(lines, "PRIMARY KEY ("+database.QuotedList(s.db, s.names.FoldedAll(r.key))+")")
	}
	return lines, nil
}

// definition returns the name and the type of a new column for a field.
func (s *sink) definition(r *record, i int) (string, error) {
	name := r.names[i]
	if !s.validName(name) {
		return "", recordError{fmt.Errorf("the database does not allow the column name %.100q; %s", name, renameAdvice)}
	}
	kind, err := s.typeFor(r, i)
	return s.db.Quote(s.names.Folded(name)) + " " + kind, err
}

// typeFor returns the type of a new column for a field.
func (s *sink) typeFor(r *record, i int) (string, error) {
	kind, err := s.chooser.Type(r.schemas[i], r.values[i], slices.Contains(r.key, r.names[i]))
	if err != nil {
		return "", recordError{fmt.Errorf("field %s: %w", r.names[i], err)}
	}
	return kind, nil
}

// newColumn returns the column that a field would get, with its type as the catalog would name it.
func (s *sink) newColumn(r *record, i int) (*coerce.Column, error) {
	declared, err := s.typeFor(r, i)
	if declared = strings.ToLower(declared); s.db.Kind == database.PostgreSQL {
		end := strings.IndexAny(declared+"(", "([")
		aliases := map[string]string{
			"time": "time without time zone", "timestamp": "timestamp without time zone",
			"timetz": "time with time zone", "timestamptz": "timestamp with time zone",
		}
		declared = cmp.Or(aliases[declared[:end]], declared[:end]) + declared[end:]
	}
	return coerce.NewColumn(s.db.types, coerce.Description{Name: r.names[i], Declared: declared}, s.db.Zone), err
}

const renameAdvice = "rename the field or leave it out with the transform ReplaceField"

// validName reports whether name is a valid column name.
func (s *sink) validName(name string) bool {
	if name == "" || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return false
	}
	return !s.db.Kind.IsMySQL() ||
		utf8.RuneCountInString(name) <= maxMySQLName && !strings.ContainsFunc(name, func(r rune) bool { return r > 0xffff })
}

// addColumn adds a column for a field.
func (s *sink) addColumn(ctx context.Context, name database.Table, r *record, i int) error {
	if _, err := s.definition(r, i); err != nil {
		return err
	}
	declared, err := s.declaredType(ctx, name, r, i)
	if err != nil {
		return err
	}
	definition := s.db.Quote(s.names.Folded(r.names[i])) + " " + declared
	if schema := r.schemas[i]; fill.Value(schema) != nil {
		literal, err := s.defaultLiteral(r, i)
		if err != nil {
			return fmt.Errorf("the default of field %s cannot be given to the rows of table %s; add the column by hand: %w", r.names[i], name, err)
		}
		definition += " DEFAULT " + literal
	} else if schema == nil || !schema.Optional {
		s.reportUnfilled(ctx, name, r, i)
	}
	return s.execDDL(ctx, "ALTER", name, "ALTER TABLE "+database.Quoted(s.db, name)+" ADD COLUMN "+definition)
}

// declaredType returns the type for a field in a table that exists.
func (s *sink) declaredType(ctx context.Context, name database.Table, r *record, i int) (string, error) {
	declared, err := s.typeFor(r, i)
	if err != nil || !strings.HasSuffix(declared, "TEXT") {
		return declared, err
	}
	charset, err := s.charsetClause(ctx, name)
	return declared + charset, err
}

// charsetClause returns the clause that lets a new table or text column of MySQL hold any character. It is empty if the default of the
// table, or else of its database, already does, so that the default's collation applies.
func (s *sink) charsetClause(ctx context.Context, t database.Table) (string, error) {
	if !s.db.Kind.IsMySQL() {
		return "", nil
	}
	collation, err := queryText(ctx, s.db, "SELECT coalesce((SELECT max(table_collation) FROM information_schema.tables"+whereTable+
		"), default_collation_name) FROM information_schema.schemata WHERE schema_name = coalesce(nullif(?, ''), database())",
		t.Name, t.Schema, t.Schema, t.Schema)
	if err != nil || strings.HasPrefix(collation, "utf8mb4") {
		return "", err
	}
	return " CHARACTER SET utf8mb4", nil
}

// execDDL runs the statements that create or alter a table.
func (s *sink) execDDL(ctx context.Context, privileges string, t database.Table, statements ...string) error {
	for _, statement := range statements {
		s.log.Info("changing table definition", slog.String("statement", statement))
		_, err := s.db.ExecContext(ctx, statement)
		switch {
		case err == nil:
		case dberror.IsFieldError(err):
			return recordError{fmt.Errorf("%s: %w; %s", statement, err, renameAdvice)}
		default:
			return fmt.Errorf("%s: %w; or have the table created or altered by hand", statement, s.db.Explain(err, privileges, t))
		}
	}
	return nil
}
