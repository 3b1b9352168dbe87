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
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/internal/schema/fill"
)

// definer creates tables, and adds and widens their columns.
type definer struct {
	*setup
	historian *historian
	ledger    *ledger

	firsts map[tableTopic]*firstTypes
}

// ensureTable returns a table that has a column for each field of a row, creating the table or adding columns if the
// configuration allows it. The table is nil if there is nothing to write. On
// error, the returned table is the description that the error is based on, if any.
func (df *definer) ensureTable(ctx context.Context, name database.Table, r *record) (t *dbtable.Table, err error) {
	if t, err = df.catalog.LookUp(ctx, name); err != nil {
		return nil, err
	}
	if t == nil {
		if t, err = df.createTable(ctx, name, r); t == nil {
			return nil, err
		}
	}
	if cachedStatement(t, r) != nil {
		return t, nil
	}
	if err := df.checkKey(t, r); err != nil { // first, or a renamed key column would be added as a new one
		return t, err
	}
	missing := df.missing(t, r)
	if len(missing) > 0 && !df.mayAddColumns(t, r) {
		return t, fmt.Errorf("table %s has no column %s; add it, set auto.evolve=true, "+
			"or leave the field out with fields.whitelist or ReplaceField", name, strings.Join(missing, ", "))
	}
	for _, field := range missing {
		if df.catalog.Column(t, field) != nil { // added for another field, or by another task
			continue
		}
		i := slices.Index(r.names, field)
		err := df.addColumn(ctx, name, r, i)
		r.setFirstType(i, err == nil)
		wider, describeErr := df.catalog.Describe(ctx, name)
		switch {
		case describeErr != nil:
			return nil, describeErr
		case wider == nil:
			return nil, dbtable.ErrAltered
		case df.catalog.Column(wider, field) == nil: // if the column exists, an error only means that another task added it first
			return wider, cmp.Or(err, dbtable.ErrAltered)
		}
		t = wider
	}
	return t, nil
}

func (df *definer) mayAddColumns(t *dbtable.Table, r *record) bool {
	return (df.evolve || t.Owned && r.captured) && r.kind != dbtable.Remove
}

// missing returns the fields that need a column which the table lacks.
func (df *definer) missing(t *dbtable.Table, r *record) []string {
	var names []string
	for i, name := range r.names {
		if !r.untypedNull(i) && df.catalog.Column(t, name) == nil {
			names = append(names, name)
		}
	}
	return names
}

// createTable creates a table for a row.
func (df *definer) createTable(ctx context.Context, name database.Table, r *record) (*dbtable.Table, error) {
	if df.db.Kind.IsMySQL() && utf8.RuneCountInString(name.Name) > dbtable.MaxMySQLName {
		return nil, fmt.Errorf("the name of table %s has more than %d characters; choose another name with table.name.format", name, dbtable.MaxMySQLName)
	}
	if err := df.db.CheckPrivileges(ctx, "SELECT, INSERT, UPDATE", name); err != nil {
		return nil, err
	}
	if !df.create {
		return nil, fmt.Errorf("table %s does not exist; create it, set auto.create=true, or change table.name.format", name)
	}
	if r.kind == dbtable.Remove || r.kind == dbtable.Truncate {
		return nil, nil
	}
	statements, err := df.createStatements(ctx, name, r)
	if err == nil {
		df.ledger.forgetOldRows(name, r.placed.order)
		err = cmp.Or(df.catalog.ResolveRows(ctx, name), df.historian.adopt(ctx, name), df.recordStart(ctx, name, r.topic, true))
	}
	if err != nil {
		return nil, err
	}
	err = df.execDDL(ctx, "CREATE", name, statements...)
	for i := range r.names {
		r.setFirstType(i, err == nil)
	}
	t, describeErr := df.catalog.Describe(ctx, name)
	if t != nil { // another task may have created it first
		return t, nil
	}
	return nil, cmp.Or(describeErr, err, dbtable.ErrAltered)
}

func (df *definer) createStatements(ctx context.Context, name database.Table, r *record) ([]string, error) {
	definitions, err := df.definitions(r)
	if err != nil {
		return nil, err
	}
	charset, err := df.charsetClause(ctx, name)
	statements := []string{"CREATE TABLE " + database.Quoted(df.db, name) + " (\n\t" + strings.Join(definitions, ",\n\t") + "\n)" + charset}
	if df.catalog.StoredName(name.Name) != name.Name {
		statements = append(statements, dbtable.RecordFullName(df.db, name))
	}
	return statements, err
}

// definitions returns the columns and the key of a new table.
func (df *definer) definitions(r *record) ([]string, error) {
	// A null without a schema has no type. With auto.evolve its column is added when the first value arrives. Otherwise
	// it gets a text column, which accepts any value.
	deferNulls := df.evolve && slices.ContainsFunc(r.values, func(v any) bool { return v != nil })
	var lines []string
	for i, name := range r.names {
		if deferNulls && r.untypedNull(i) {
			continue
		}
		line, err := df.definition(r, i)
		if err != nil {
			return nil, err
		}
		if schema := r.schemas[i]; slices.Contains(r.key, name) || schema != nil && !schema.Optional {
			line += " NOT"
		}
		lines = append(lines, line+" NULL"+df.defaultClause(r, i))
	}
	if len(lines) == 0 {
		return nil, recordError{errors.New("the record has no fields to create a table from")}
	}
	if len(r.key) > 0 {
		lines = append(lines, "PRIMARY KEY ("+database.QuotedList(df.db, df.names.FoldedAll(r.key))+")")
	}
	return lines, nil
}

// definition returns the name and the type of a new column for a field.
func (df *definer) definition(r *record, i int) (string, error) {
	name := r.names[i]
	if !df.validName(name) {
		return "", recordError{fmt.Errorf("the database does not allow the column name %.100q; %s", name, renameAdvice)}
	}
	kind, err := df.typeFor(r, i)
	return df.db.Quote(df.names.Folded(name)) + " " + kind, err
}

// typeFor returns the type of a new column for a field.
func (s *setup) typeFor(r *record, i int) (string, error) {
	kind, err := s.chooser.Type(r.schemas[i], r.values[i], slices.Contains(r.key, r.names[i]))
	if err != nil {
		return "", recordError{fmt.Errorf("field %s: %w", r.names[i], err)}
	}
	return kind, nil
}

// newColumn returns the column that a field would get, with its type as the catalog would name it.
func (s *setup) newColumn(r *record, i int) (*coerce.Column, error) {
	declared, err := s.typeFor(r, i)
	if declared = strings.ToLower(declared); s.db.Kind == database.PostgreSQL {
		end := strings.IndexAny(declared+"(", "([")
		aliases := map[string]string{
			"time": "time without time zone", "timestamp": "timestamp without time zone",
			"timetz": "time with time zone", "timestamptz": "timestamp with time zone",
		}
		declared = cmp.Or(aliases[declared[:end]], declared[:end]) + declared[end:]
	}
	return coerce.NewColumn(s.db.Types, coerce.Description{Name: r.names[i], Declared: declared}, s.db.Zone), err
}

const renameAdvice = "rename the field or leave it out with the transform ReplaceField"

// validName reports whether name is a valid column name.
func (df *definer) validName(name string) bool {
	if name == "" || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return false
	}
	return !df.db.Kind.IsMySQL() ||
		utf8.RuneCountInString(name) <= dbtable.MaxMySQLName && !strings.ContainsFunc(name, func(r rune) bool { return r > 0xffff })
}

// addColumn adds a column for a field.
func (df *definer) addColumn(ctx context.Context, name database.Table, r *record, i int) error {
	if _, err := df.definition(r, i); err != nil {
		return err
	}
	declared, err := df.declaredType(ctx, name, r, i)
	if err != nil {
		return err
	}
	definition := df.db.Quote(df.names.Folded(r.names[i])) + " " + declared
	if schema := r.schemas[i]; fill.Value(schema) != nil {
		literal, err := df.defaultLiteral(r, i)
		if err != nil {
			return fmt.Errorf("the default of field %s cannot be given to the rows of table %s; add the column by hand: %w", r.names[i], name, err)
		}
		definition += " DEFAULT " + literal
	} else if schema == nil || !schema.Optional {
		df.reportUnfilled(ctx, name, r, i)
	}
	return df.execDDL(ctx, "ALTER", name, "ALTER TABLE "+database.Quoted(df.db, name)+" ADD COLUMN "+definition)
}

// declaredType returns the type for a field in a table that exists.
func (df *definer) declaredType(ctx context.Context, name database.Table, r *record, i int) (string, error) {
	declared, err := df.typeFor(r, i)
	if err != nil || !strings.HasSuffix(declared, "TEXT") {
		return declared, err
	}
	charset, err := df.charsetClause(ctx, name)
	return declared + charset, err
}

// charsetClause returns the clause that lets a new table or text column of MySQL hold any character. It is empty if the default of the
// table, or else of its database, already does, so that the default's collation applies.
func (df *definer) charsetClause(ctx context.Context, t database.Table) (string, error) {
	if !df.db.Kind.IsMySQL() {
		return "", nil
	}
	collation, err := dbtable.QueryText(ctx, df.db, "SELECT coalesce((SELECT max(table_collation) FROM information_schema.tables"+dbtable.WhereTable+
		"), default_collation_name) FROM information_schema.schemata WHERE schema_name = coalesce(nullif(?, ''), database())",
		t.Name, t.Schema, t.Schema, t.Schema)
	if err != nil || strings.HasPrefix(collation, "utf8mb4") {
		return "", err
	}
	return " CHARACTER SET utf8mb4", nil
}

// execDDL runs the statements that create or alter a table.
func (df *definer) execDDL(ctx context.Context, privileges string, t database.Table, statements ...string) error {
	for _, statement := range statements {
		df.log.Info("changing table definition", slog.String("statement", statement))
		_, err := df.db.ExecContext(ctx, statement)
		switch {
		case err == nil:
		case dberror.IsFieldError(err):
			return recordError{fmt.Errorf("%s: %w; %s", statement, err, renameAdvice)}
		default:
			return fmt.Errorf("%s: %w; or have the table created or altered by hand", statement, df.db.Explain(err, privileges, t))
		}
	}
	return nil
}
