package sink

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// With auto.evolve, a column follows a source that has widened or dropped it. That happens only when a record with a schema would
// otherwise fail, or when a copy (see fieldtypes.go) would store another value. SQLite cannot alter a column.

func (s *setup) mayAlter(t *dbtable.Table) bool {
	return (s.evolve || t.Owned) && s.db.Kind != database.SQLite
}

// rejectValue widens a column that rejects a value, or else returns the error of the record.
func (df *definer) rejectValue(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param, cause error) error {
	cause = fmt.Errorf("table %s: %w", t.Table, cause)
	if r.schemas[p.Field] == nil {
		return recordError{cause}
	}
	if err := df.widen(ctx, t, r, p); err != nil {
		return err
	}
	if df.fitsNewColumn(r, p.Field) || changeevent.IsTimeAsNumber(r.schemas[p.Field], p.Column.Declared) {
		return migrationError{recordError{rebuildError(t.Table, cause)}}
	}
	return recordError{cause}
}

// roundValue widens a column that would round a value, if it is a copy or the sink has made it. Otherwise the record fails, unless the
// user accepts that, or no type of the database would do better.
func (df *definer) roundValue(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) error {
	schema, isSettled := r.schemas[p.Field], r.schemas[p.Field] != nil && r.schemas[p.Field] == p.Rounds
	mustFollow := false
	if schema != nil && !isSettled {
		var err error
		if mustFollow, err = df.widenRounding(ctx, t, r, p); err != nil {
			return err
		}
	}
	switch {
	case p.Column.KeepsDouble(r.values[p.Field]):
		return nil
	case isSettled, p.Column.IsFinest(), p.Column.RoundsByDesign() && r.captured:
	case mustFollow && (!df.rounds || r.exact == nil): // an exact value is more than the connector was set up for
		return wouldAlter(t, p)
	case !df.rounds:
		return lossError(t, p, "round the value; give it a wider type")
	}
	p.Rounds = schema
	df.report.Raise(codes.ValuesRounded, t.Table, p.Column.Name, "has less precision than the values, and rounds them")
	return nil
}

// widenRounding tries to widen a column. If there is no wider type, it reports whether the column is a copy, and a new table would keep the value.
func (df *definer) widenRounding(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) (mustFollow bool, err error) {
	if first, _ := r.firstType(p.Field); !t.Owned && !first.Created && !r.isCopy(p.Field) {
		return false, nil
	}
	if err = df.widen(ctx, t, r, p); errors.As(err, new(refusedAlterError)) {
		df.report.WarnOnce(t.Table, p.Column.Name, err.Error())
		return false, nil
	}
	return r.isCopy(p.Field) && df.fitsNewColumn(r, p.Field), err
}

func lossError(t *dbtable.Table, p *dbtable.Param, what string) error {
	return recordError{fmt.Errorf("table %s: column %s (%s) would %s, or set %s=true", t.Table, p.Column.Name, p.Column.Declared, what, sinkkeys.Round)}
}

func wouldAlter(t *dbtable.Table, p *dbtable.Param) error {
	return needsRebuild(t.Table, fmt.Errorf("table %s: column %s (%s) would round or alter a value", t.Table, p.Column.Name, p.Column.Declared))
}

// respellValue handles text that a column of another type would store in a form of its own. A field that has become text needs a text
// column. Other text is how many sources send decimals, times and UUIDs, so only for integers is that suspect.
func (df *definer) respellValue(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) error {
	schema := r.schemas[p.Field]
	becameText := schema.Kind == plugin.String && !changeevent.IsDebeziumType(schema) && r.retyped(p.Field)
	if becameText || r.captured && p.Column.IsInteger() {
		if err := df.widen(ctx, t, r, p); err != nil {
			return err
		}
		if df.fitsNewColumn(r, p.Field) {
			return wouldAlter(t, p)
		}
	}
	p.Respells = schema
	return nil
}

// keepPrefix handles text such as 007 for a column of numbers.
func (df *definer) keepPrefix(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) error {
	if schema := r.schemas[p.Field]; schema != nil && schema != p.Respells {
		if err := df.respellValue(ctx, t, r, p); err != nil {
			return err
		}
	}
	if !df.rounds {
		return lossError(t, p, "store text such as 007 as 7; give it a text type")
	}
	df.report.Raise(codes.ValuesRounded, t.Table, p.Column.Name, "stores text such as 007 as a number")
	return nil
}

// shortenValue widens a copy's column of 32-bit floats for a double. The value reads the same in either, so the task goes on without.
func (df *definer) shortenValue(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) error {
	if r.isCopy(p.Field) {
		if err := df.widen(ctx, t, r, p); err != nil && !errors.As(err, new(refusedAlterError)) {
			return err
		}
	}
	p.Shortens = r.schemas[p.Field]
	return nil
}

// fitsNewColumn reports whether a new table would store the value of a field unchanged.
func (s *setup) fitsNewColumn(r *record, i int) bool {
	fresh, err := s.newColumn(r, i)
	if err != nil {
		return false
	}
	_, rounded, err := fresh.Convert(r.schemas[i], r.values[i])
	return err == nil && !rounded
}

// widen gives the column of a field a type that holds the value and all values of the present type. It returns [dbtable.ErrAltered] if it has.
func (df *definer) widen(ctx context.Context, t *dbtable.Table, r *record, p *dbtable.Param) error {
	schema, data := r.schemas[p.Field], r.values[p.Field]
	_, isNumber := changeevent.Integer(data)
	// A time that is stored as a number outgrows its column when its unit changes, and the old rows would keep the old unit.
	if !df.mayAlter(t) || isNumber && changeevent.IsTimeAsNumber(schema, p.Column.Declared) {
		return nil
	}
	fresh, err := df.newColumn(r, p.Field)
	if err != nil {
		return nil //nolint:nilerr // the field has no type to compare
	}
	wider := p.Column.Widened(fresh, schema, data, r.isCopy(p.Field))
	if wider == "" {
		return nil
	}
	return df.alterColumn(ctx, t, p.Column.Name, "TYPE "+wider, func(definition string) string {
		return wider + strings.TrimPrefix(definition, p.Column.Declared)
	})
}

// missingLabelError is the error of a change with a value that an enum of PostgreSQL lacks.
type missingLabelError struct {
	change *dbtable.Change
	param  int
}

func (e missingLabelError) Error() string {
	return fmt.Sprintf("the type of column %s lacks a label", e.change.Params[e.param].Column.Name)
}

var parameterNumber = regexp.MustCompile(`\$(\d+)`)

// missingLabel returns a [missingLabelError] if that is the cause of a change's error and the sink may add labels, and else the error
// of the record with its column. It returns nil for other causes.
func (df *definer) missingLabel(err error, c *dbtable.Change) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || c == nil || e.Routine != "enum_in" {
		return nil
	}
	n, _ := strconv.Atoi(strings.TrimPrefix(parameterNumber.FindString(e.Where), "$"))
	if n < 1 || n > len(c.Params) {
		return nil
	}
	p := c.Params[n-1]
	if p.IsEnum && df.mayAlter(c.Table) {
		return missingLabelError{c, n - 1}
	}
	return plugin.BadRecord(-1, rebuildError(c.Table.Table, fmt.Errorf("%s %s: column %s: %w", c.Kind, c.Table.Table, p.Column.Name, err)))
}

// addLabels adds the values of a change to the end of an enum. It returns [dbtable.ErrAltered] if it has.
func (df *definer) addLabels(ctx context.Context, e missingLabelError) error {
	column := e.change.Params[e.param].Column
	var statements []string
	for row := range e.change.Rows {
		label, isText := e.change.ValuesOf(row, 1)[e.param].(string)
		literal, err := database.TextLiteral(df.db.Kind, column.Declared, label)
		statement := "ALTER TYPE " + column.Declared + " ADD VALUE IF NOT EXISTS " + literal
		if isText && err == nil && !slices.Contains(statements, statement) {
			statements = append(statements, statement)
		}
	}
	return df.alter(ctx, e.change.Table, column.Name, statements...)
}

// requiredColumnError is the error of a change whose source has dropped a column that needs a value, or has made it nullable.
type requiredColumnError struct {
	table  *dbtable.Table
	column string
}

func (e requiredColumnError) Error() string {
	return fmt.Sprintf("column %s of table %s needs a value", e.column, e.table.Table)
}

var lacksValue = regexp.MustCompile(`^(?:Field|Column) '(.*)' (?:doesn't have a default value|cannot be null)$`)

// nullColumn returns the column whose NOT NULL constraint a change has violated, or nil.
func (df *definer) nullColumn(err error, c *dbtable.Change) *database.Column {
	const notNullViolation = "23502"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == notNullViolation {
		// The error names the partition. One from another table has the context of a trigger or a foreign key.
		if e.TableName == df.catalog.StoredName(c.Table.Name) || !c.Table.HidesKeys && e.Where == "" {
			return database.Find(c.Table.Columns, e.ColumnName)
		}
	} else if e, ok := errors.AsType[*mysql.MySQLError](err); ok && lacksValue.MatchString(e.Message) {
		return database.Find(c.Table.Columns, lacksValue.FindStringSubmatch(e.Message)[1])
	}
	return nil
}

// requiredColumn returns a [requiredColumnError] if that is the cause of a change's error, and the sink may make the column nullable.
// A null in a field that was always optional fails its record unless it is from change capture: the constraint may be meant to reject it.
func (df *definer) requiredColumn(err error, c *dbtable.Change) error {
	if c == nil || !c.Whole || !df.mayAlter(c.Table) {
		return nil
	}
	column := df.nullColumn(err, c)
	if column == nil || column.Nullable || column.Key > 0 {
		return nil
	}
	switch i := slices.IndexFunc(c.Params, func(p dbtable.Param) bool { return p.Column.Name == column.Name }); {
	case i < 0, c.Params[i].HadNull && c.Params[i].FollowsNull:
		return requiredColumnError{c.Table, column.Name}
	case c.Params[i].HadNull:
		return df.classify(rebuildError(c.Table.Table, fmt.Errorf("column %s of table %s is NOT NULL: %w", column.Name, c.Table.Table, err)), c)
	}
	return nil
}

// allowNull makes a column nullable. It returns [dbtable.ErrAltered] if it has.
func (df *definer) allowNull(ctx context.Context, t *dbtable.Table, column string) error {
	return df.alterColumn(ctx, t, column, "DROP NOT NULL", func(definition string) string {
		return strings.Replace(definition, " NOT NULL", " NULL", 1)
	})
}

// alterColumn changes a column with an action of PostgreSQL. MySQL needs its whole definition again, which edit gets without the name.
func (df *definer) alterColumn(ctx context.Context, t *dbtable.Table, column, action string, edit func(definition string) string) error {
	if err := df.catalog.Verify(ctx, df.db, []*dbtable.Table{t}); err != nil { // a stale description could undo someone else's change
		return err
	}
	quoted := df.db.Quote(column)
	clause := "ALTER COLUMN " + quoted + " " + action
	if df.db.Kind.IsMySQL() {
		definition := dbtable.ColumnDefinition(t, quoted)
		if !strings.HasPrefix(definition, t.Types[column].Declared) {
			return fmt.Errorf("the records no longer fit column %s of table %s, whose definition cannot be read; alter it by hand", column, t.Table)
		}
		clause = "MODIFY " + quoted + " " + edit(definition)
	}
	return df.alter(ctx, t, column, "ALTER TABLE "+database.Quoted(df.db, t.Table)+" "+clause)
}

// alter runs statements that change a column, and returns [dbtable.ErrAltered] if they succeed. Their failure is never the record's.
func (df *definer) alter(ctx context.Context, t *dbtable.Table, column string, statements ...string) error {
	if cause := df.execDDL(ctx, "ALTER", t.Table, statements...); cause != nil {
		err := rebuildError(t.Table, fmt.Errorf("table %s: column %s cannot follow the records: %s", t.Table, column, cause.Error()))
		if dberror.IsRefusal(cause) {
			err = refusedAlterError{err}
		}
		return migrationError{err}
	}
	delete(df.catalog.Tables, t.Table)
	return dbtable.ErrAltered
}

// refusedAlterError is the error of an ALTER that would fail again.
type refusedAlterError struct{ error }

// Unwrap returns the underlying error.
func (e refusedAlterError) Unwrap() error { return e.error }

// alterFor alters a table if that removes the cause of an error, and otherwise returns the error.
func (df *definer) alterFor(ctx context.Context, err error) error {
	if required, ok := errors.AsType[requiredColumnError](err); ok {
		return df.allowNull(ctx, required.table, required.column)
	}
	if missing, ok := errors.AsType[missingLabelError](err); ok {
		return df.addLabels(ctx, missing)
	}
	return err
}
