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
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// With auto.evolve, a column follows a source that has widened or dropped it. That happens only when a record with a schema would
// otherwise fail, or when a copy (see fieldtypes.go) would store another value. SQLite cannot alter a column.

func (s *sink) mayAlter(t *table) bool { return (s.evolve || t.owned) && s.db.Kind != database.SQLite }

// rejectValue widens a column that rejects a value, or else returns the error of the record.
func (s *sink) rejectValue(ctx context.Context, t *table, r *record, p *param, cause error) error {
	cause = fmt.Errorf("table %s: %w", t.Table, cause)
	if r.schemas[p.field] == nil {
		return recordError{cause}
	}
	if err := s.widen(ctx, t, r, p); err != nil {
		return err
	}
	if s.fitsNewColumn(r, p.field) || changeevent.IsTimeAsNumber(r.schemas[p.field], p.column.Declared) {
		return migrationError{recordError{rebuildError(t.Table, cause)}}
	}
	return recordError{cause}
}

// roundValue widens a column that would round a value, if it is a copy or the sink has made it. Otherwise the record fails, unless the
// user accepts that, or no type of the database would do better.
func (s *sink) roundValue(ctx context.Context, t *table, r *record, p *param) error {
	schema, refused := r.schemas[p.field], false
	if first, _ := r.firstType(p.field); schema != nil && schema != p.rounds && (t.owned || first.Created || r.isCopy(p.field)) {
		err := s.widen(ctx, t, r, p)
		if refused = errors.As(err, new(refusedAlterError)); refused {
			s.warnOnce(t, p.column.Name, err.Error())
		} else if err != nil {
			return err
		}
	}
	f, isDouble := r.values[p.field].(float64)
	switch {
	case isDouble && float64(float32(f)) == f && !p.column.RoundsByDesign(): // a real has fewer digits only as text
		return nil
	case schema != nil && schema == p.rounds, p.column.IsFinest(), p.column.RoundsByDesign() && r.captured:
	case schema != nil && !refused && r.isCopy(p.field) && s.fitsNewColumn(r, p.field) && (!s.rounds || r.exact == nil):
		return wouldAlter(t, p)
	case !s.rounds:
		return lossError(t, p, "round the value; give it a wider type")
	}
	p.rounds = schema
	s.raise(codes.ValuesRounded, t.Table, p.column.Name, "has less precision than the values, and rounds them")
	return nil
}

func lossError(t *table, p *param, what string) error {
	return recordError{fmt.Errorf("table %s: column %s (%s) would %s, or set %s=true", t.Table, p.column.Name, p.column.Declared, what, sinkkeys.Round)}
}

func wouldAlter(t *table, p *param) error {
	return needsRebuild(t.Table, fmt.Errorf("table %s: column %s (%s) would round or alter a value", t.Table, p.column.Name, p.column.Declared))
}

// respellValue handles text that a column of another type would store in a form of its own. A field that has become text needs a text
// column. Other text is how many sources send decimals, times and UUIDs, so only for integers is that suspect.
func (s *sink) respellValue(ctx context.Context, t *table, r *record, p *param) error {
	schema := r.schemas[p.field]
	becameText := schema.Kind == plugin.String && !changeevent.IsDebeziumType(schema) && r.retyped(p.field)
	if becameText || r.captured && p.column.IsInteger() {
		if err := s.widen(ctx, t, r, p); err != nil {
			return err
		}
		if s.fitsNewColumn(r, p.field) {
			return wouldAlter(t, p)
		}
	}
	p.respells = schema
	return nil
}

// keepPrefix handles text such as 007 for a column of numbers.
func (s *sink) keepPrefix(ctx context.Context, t *table, r *record, p *param) error {
	if schema := r.schemas[p.field]; schema != nil && schema != p.respells {
		if err := s.respellValue(ctx, t, r, p); err != nil {
			return err
		}
	}
	if !s.rounds {
		return lossError(t, p, "store text such as 007 as 7; give it a text type")
	}
	s.raise(codes.ValuesRounded, t.Table, p.column.Name, "stores text such as 007 as a number")
	return nil
}

// shortenValue widens a copy's column of 32-bit floats for a double. The value reads the same in either, so the task goes on without.
func (s *sink) shortenValue(ctx context.Context, t *table, r *record, p *param) error {
	if r.isCopy(p.field) {
		if err := s.widen(ctx, t, r, p); err != nil && !errors.As(err, new(refusedAlterError)) {
			return err
		}
	}
	p.shortens = r.schemas[p.field]
	return nil
}

// fitsNewColumn reports whether a new table would store the value of a field unchanged.
func (s *sink) fitsNewColumn(r *record, i int) bool {
	fresh, err := s.newColumn(r, i)
	if err != nil {
		return false
	}
	_, rounded, err := fresh.Convert(r.schemas[i], r.values[i])
	return err == nil && !rounded
}

// widen gives the column of a field a type that holds the value and all values of the present type. It returns errAltered if it has.
func (s *sink) widen(ctx context.Context, t *table, r *record, p *param) error {
	schema, data := r.schemas[p.field], r.values[p.field]
	_, isNumber := changeevent.Integer(data)
	// A time that is stored as a number outgrows its column when its unit changes, and the old rows would keep the old unit.
	if !s.mayAlter(t) || isNumber && changeevent.IsTimeAsNumber(schema, p.column.Declared) {
		return nil
	}
	fresh, err := s.newColumn(r, p.field)
	if err != nil {
		return nil //nolint:nilerr // the field has no type to compare
	}
	wider := p.column.Widened(fresh, schema, data, r.isCopy(p.field))
	if wider == "" {
		return nil
	}
	return s.alterColumn(ctx, t, p.column.Name, "TYPE "+wider, func(definition string) string {
		return wider + strings.TrimPrefix(definition, p.column.Declared)
	})
}

// missingLabelError is the error of a change with a value that an enum of PostgreSQL lacks.
type missingLabelError struct {
	change *change
	param  int
}

func (e missingLabelError) Error() string {
	return fmt.Sprintf("the type of column %s lacks a label", e.change.params[e.param].column.Name)
}

var parameterNumber = regexp.MustCompile(`\$(\d+)`)

// missingLabel returns a [missingLabelError] if that is the cause of a change's error and the sink may add labels, and else the error
// of the record with its column. It returns nil for other causes.
func (s *sink) missingLabel(err error, c *change) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || c == nil || e.Routine != "enum_in" {
		return nil
	}
	n, _ := strconv.Atoi(strings.TrimPrefix(parameterNumber.FindString(e.Where), "$"))
	if n < 1 || n > len(c.params) {
		return nil
	}
	p := c.params[n-1]
	if p.isEnum && s.mayAlter(c.table) {
		return missingLabelError{c, n - 1}
	}
	return plugin.BadRecord(-1, rebuildError(c.table.Table, fmt.Errorf("%s %s: column %s: %w", c.kind, c.table.Table, p.column.Name, err)))
}

// addLabels adds the values of a change to the end of an enum. It returns errAltered if it has.
func (s *sink) addLabels(ctx context.Context, e missingLabelError) error {
	column := e.change.params[e.param].column
	var statements []string
	for row := range e.change.rows {
		label, isText := e.change.valuesOf(row, 1)[e.param].(string)
		literal, err := database.TextLiteral(s.db.Kind, column.Declared, label)
		statement := "ALTER TYPE " + column.Declared + " ADD VALUE IF NOT EXISTS " + literal
		if isText && err == nil && !slices.Contains(statements, statement) {
			statements = append(statements, statement)
		}
	}
	return s.alter(ctx, e.change.table, column.Name, statements...)
}

// requiredColumnError is the error of a change whose source has dropped a column that needs a value, or has made it nullable.
type requiredColumnError struct {
	table  *table
	column string
}

func (e requiredColumnError) Error() string {
	return fmt.Sprintf("column %s of table %s needs a value", e.column, e.table.Table)
}

var lacksValue = regexp.MustCompile(`^(?:Field|Column) '(.*)' (?:doesn't have a default value|cannot be null)$`)

// nullColumn returns the column whose NOT NULL constraint a change has violated, or nil.
func (s *sink) nullColumn(err error, c *change) *database.Column {
	const notNullViolation = "23502"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == notNullViolation {
		// The error names the partition. One from another table has the context of a trigger or a foreign key.
		if e.TableName == s.storedName(c.table.Name) || !c.table.hidesKeys && e.Where == "" {
			return database.Find(c.table.columns, e.ColumnName)
		}
	} else if e, ok := errors.AsType[*mysql.MySQLError](err); ok && lacksValue.MatchString(e.Message) {
		return database.Find(c.table.columns, lacksValue.FindStringSubmatch(e.Message)[1])
	}
	return nil
}

// requiredColumn returns a [requiredColumnError] if that is the cause of a change's error, and the sink may make the column nullable.
// A null in a field that was always optional fails its record unless it is from change capture: the constraint may be meant to reject it.
func (s *sink) requiredColumn(err error, c *change) error {
	if c == nil || !c.whole || !s.mayAlter(c.table) {
		return nil
	}
	column := s.nullColumn(err, c)
	if column == nil || column.Nullable || column.Key > 0 {
		return nil
	}
	switch i := slices.IndexFunc(c.params, func(p param) bool { return p.column.Name == column.Name }); {
	case i < 0, c.params[i].hadNull && c.params[i].followsNull:
		return requiredColumnError{c.table, column.Name}
	case c.params[i].hadNull:
		return s.classify(rebuildError(c.table.Table, fmt.Errorf("column %s of table %s is NOT NULL: %w", column.Name, c.table.Table, err)), c)
	}
	return nil
}

// allowNull makes a column nullable. It returns errAltered if it has.
func (s *sink) allowNull(ctx context.Context, t *table, column string) error {
	return s.alterColumn(ctx, t, column, "DROP NOT NULL", func(definition string) string {
		return strings.Replace(definition, " NOT NULL", " NULL", 1)
	})
}

// alterColumn changes a column with an action of PostgreSQL. MySQL needs its whole definition again, which edit gets without the name.
func (s *sink) alterColumn(ctx context.Context, t *table, column, action string, edit func(definition string) string) error {
	if err := s.verify(ctx, s.db, []*table{t}); err != nil { // a stale description could undo someone else's change
		return err
	}
	quoted := s.db.Quote(column)
	clause := "ALTER COLUMN " + quoted + " " + action
	if s.db.Kind.IsMySQL() {
		definition := columnDefinition(t, quoted)
		if !strings.HasPrefix(definition, t.types[column].Declared) {
			return fmt.Errorf("the records no longer fit column %s of table %s, whose definition cannot be read; alter it by hand", column, t.Table)
		}
		clause = "MODIFY " + quoted + " " + edit(definition)
	}
	return s.alter(ctx, t, column, "ALTER TABLE "+database.Quoted(s.db, t.Table)+" "+clause)
}

// alter runs statements that change a column, and returns errAltered if they succeed. Their failure is never the record's.
func (s *sink) alter(ctx context.Context, t *table, column string, statements ...string) error {
	if cause := s.execDDL(ctx, "ALTER", t.Table, statements...); cause != nil {
		err := rebuildError(t.Table, fmt.Errorf("table %s: column %s cannot follow the records: %s", t.Table, column, cause.Error()))
		if dberror.IsRefusal(cause) {
			err = refusedAlterError{err}
		}
		return migrationError{err}
	}
	delete(s.tables, t.Table)
	return errAltered
}

// refusedAlterError is the error of an ALTER that would fail again.
type refusedAlterError struct{ error }

// Unwrap returns the underlying error.
func (e refusedAlterError) Unwrap() error { return e.error }
