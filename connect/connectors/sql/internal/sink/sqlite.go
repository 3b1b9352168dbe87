package sink

import (
	"errors"
	"math"

	driver "modernc.org/sqlite"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

type sqlite struct{ database.Dialect }

func (s sqlite) upsert(key, others []string) string { return conflictClause(s, key, others) }

func (sqlite) typeOf(s *plugin.Schema, _ bool) (string, error) {
	return types{
		named: map[string]string{plugin.DecimalName: "NUMERIC", plugin.DateName: "DATE", plugin.TimeName: "TIME", plugin.TimestampName: "TIMESTAMP"},
		kinds: map[plugin.Kind]string{
			plugin.Int8: "INTEGER", plugin.Int16: "INTEGER", plugin.Int32: "INTEGER", plugin.Int64: "INTEGER", plugin.Float32: "REAL",
			plugin.Float64: "REAL", plugin.Bool: "BOOLEAN", plugin.String: "TEXT", plugin.Bytes: "BLOB",
		},
	}.of(s)
}

func (sqlite) value(s *plugin.Schema, data any) any { return written(s, data) }

// refuse knows that SQLite keeps NULL for what is no number.
func (sqlite) refuse(_ *database.Column, f float64) bool { return math.IsNaN(f) }

func (sqlite) blames(err error) bool {
	e := (*driver.Error)(nil)
	if !errors.As(err, &e) {
		return false
	}
	switch e.Code() & 0xff {
	case 18, 19, 20: // too big, constraint, mismatch
		return true
	}
	return false
}

func (sqlite) duplicate(err error) bool {
	e := (*driver.Error)(nil)
	return errors.As(err, &e) && (e.Code() == 1555 || e.Code() == 2067) // primary key, unique
}
