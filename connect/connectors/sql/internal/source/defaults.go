package source

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// A column that is added with a default gives the existing rows that value without changing their time or number, so they are not
// sent again. A copy learns the value from the schema of the next record.

// columnDefault is the constant default of a column.
type columnDefault struct {
	column  string
	expr    string // evaluates it
	fromRow bool   // expr needs a row of the table
	certain bool   // the catalog says that the rows which predate the column have this value
}

// literal matches a constant as MariaDB and SQLite show it.
var literal = regexp.MustCompile(`(?is)^(?:[bx]?'(?:[^']|'')*'|[+-]?[\d.]+(?:e[+-]?\d+)?|0x[\da-f]+|true|false)$`)

// defaults holds the defaults of a table as the driver returns them.
type defaults struct {
	columns []database.Column // for which they were read
	values  map[string]any
}

// loadDefaults reads the defaults if the table's columns have changed. It must run between passes, since it would wait for an
// ALTER TABLE that waits for the open statement. It returns false if it needs a row and the table has none.
func (s *scan) loadDefaults(ctx context.Context) (loaded bool, err error) {
	if s.query != "" || slices.Equal(s.defaults.columns, s.columns) {
		return true, nil
	}
	all, err := s.db.constantDefaults(ctx, s.db.DB, s.table)
	if err != nil {
		return false, err
	}
	values := map[string]any{}
	for _, d := range all {
		c := database.Find(s.columns, d.column)
		if c == nil || c.Generated || inKey(s.config, *c) {
			continue
		}
		if values[c.Name], err = s.evaluate(ctx, d, *c); errors.Is(err, sql.ErrNoRows) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	s.defaults = defaults{s.columns, values}
	return true, nil
}

// oldValue returns what the rows that predate a column have in it. The catalog's default stands in where the scan has not seen them.
func (s *scan) oldValue(c database.Column) any {
	if value, known := s.history.fill(c.Name); known && !inKey(s.config, c) {
		return value
	}
	return s.defaults.values[c.Name]
}

// inKey reports whether a column may be in a record's key. Its schema then has no default, because a key's bytes choose the partition.
func inKey(config plugin.Config, c database.Column) bool {
	all := config.All()
	isColumn := func(field string) bool { // field.syntax.version=V2 allows backticks
		return strings.TrimSpace(field) == c.Name || strings.TrimSpace(field) == "`"+c.Name+"`"
	}
	for key, class := range all {
		transform, isType := strings.CutSuffix(key, ".type")
		if isType && strings.HasSuffix(strings.TrimSpace(class), "ValueToKey") &&
			slices.ContainsFunc(strings.Split(all[transform+".fields"], ","), isColumn) {
			return true
		}
	}
	return c.Key > 0
}

// evaluate returns the value of a default, or nil if the rows that predate the column do not have it.
func (s *scan) evaluate(ctx context.Context, d columnDefault, c database.Column) (value any, err error) {
	if c.Nullable && !d.certain {
		if later, err := s.setLater(ctx, c); err != nil || later {
			return nil, err
		}
	}
	switch {
	case s.db.Kind == database.PostgreSQL:
		err = s.db.QueryRowContext(ctx, "SELECT CAST("+d.expr+" AS "+c.Declared+")").Scan(&value)
		if code := s.db.errorCode(err); code == "42501" || strings.HasPrefix(code, "22") { // the user may not name its type, or it is invalid
			return nil, nil
		}
	case d.fromRow: // with a parameter the statement is prepared, without which floats are rounded
		err = s.db.QueryRowContext(ctx, "SELECT "+d.expr+" FROM "+s.from+" LIMIT ?", 1).Scan(&value)
	default:
		err = s.db.QueryRowContext(ctx, "SELECT "+d.expr).Scan(&value)
	}
	return value, err
}

// setLater reports whether a sample of the rows that were already sent has only nulls in a column. The column was then added
// without the default that it has now.
func (s *scan) setLater(ctx context.Context, c database.Column) (later bool, err error) {
	f := &filter{db: s.db}
	switch {
	case s.timed() && s.pos.timed:
		f.add(s.timeOperand(s.pos), "<=")
	case s.mode == incrementing:
		f.add(s.numberOperand(s.pos.number), "<=")
	default:
		return false, nil
	}
	sample := "SELECT " + s.db.Quote(c.Name) + " AS v FROM " + s.from + f.where() + " LIMIT 100"
	err = s.db.QueryRowContext(ctx, "SELECT count(*) > 0 AND count(v) = 0 FROM ("+sample+") AS sent", f.args...).Scan(&later)
	return later, err
}
