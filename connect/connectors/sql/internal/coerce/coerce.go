// Package coerce converts record values for database columns.
//
// Databases silently round, truncate and reinterpret many values. So every value reaches a statement through
// [Column.Convert], which looks up the value type and column class in one rule table, and returns either a parameter
// that the column stores unchanged or an error. The package does no I/O.
package coerce

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// Database is a kind of database.
type Database int8

// The databases.
const (
	PostgreSQL Database = iota
	MariaDB
	MySQL
	SQLite
)

func (d Database) isMySQL() bool { return d == MariaDB || d == MySQL }

// Columns returns the database as the table of types for new columns names it.
func (d Database) Columns() sqltypes.Database {
	return [...]sqltypes.Database{PostgreSQL: sqltypes.PostgreSQL, MariaDB: sqltypes.MySQL, MySQL: sqltypes.MySQL, SQLite: sqltypes.SQLite}[d]
}

// Type is the type of a value, at the granularity that matters to columns.
type Type int8

// The types of values.
const (
	Integer Type = iota
	Float
	Decimal
	Boolean
	String
	Bytes
	Date
	Time
	Timestamp
	Array
	Object // a map or a struct
	typeCount
)

// String returns the name of the type in messages and in the reference.
func (t Type) String() string {
	return [...]string{"integer", "float", "decimal", "boolean", "string", "bytes", "date", "time", "timestamp", "array", "object"}[t]
}

// typeOf returns the type of data that is not null.
func typeOf(s *plugin.Schema, data any) (Type, bool) {
	switch data.(type) {
	case int8, int16, int32, int64:
		return Integer, true
	case float32, float64:
		return Float, true
	case plugin.Decimal:
		return Decimal, true
	case bool:
		return Boolean, true
	case string:
		return String, true
	case []byte:
		return Bytes, true
	case time.Time:
		return timeType(s), true
	case []any:
		return Array, true
	case map[string]any, []plugin.Entry, plugin.Struct:
		return Object, true
	}
	return 0, false
}

// value is a value that is not null.
type value struct {
	Type
	schema *plugin.Schema // nil if the record has none
	data   any
}

// Convert returns the parameter of a statement that stores data in the column: nil, a bool, an
// int64, a uint64, a float64, a string or bytes. rounded reports whether a float or time column has less
// precision than the value. An error means that the record fails.
func (c *Column) Convert(s *plugin.Schema, data any) (param any, rounded bool, err error) {
	if param, rounded, err = c.convert(s, data); err != nil {
		return nil, false, fmt.Errorf("column %s (%s) %w", c.Name, c.Declared, err)
	}
	return param, rounded, nil
}

func (c *Column) convert(s *plugin.Schema, data any) (param any, rounded bool, err error) {
	if data == nil {
		if c.nullIsNow {
			return nil, false, errNullIsNow
		}
		return nil, false, nil
	}
	t, known := typeOf(s, data)
	if !known {
		return nil, false, fmt.Errorf("cannot hold a %T, which is not a type of Connect data", data)
	}
	if c.rule.conversions[t] == rejected {
		return nil, false, fmt.Errorf("does not accept values of type %v; %s", t, advice(t, c.rule.class))
	}
	return c.rule.convert(c, value{t, s, data})
}

// advice returns how to get a value into a column that rejects its type.
func advice(t Type, c class) string {
	switch {
	case t == Object:
		return "the transform Flatten gives each field a column, and a JSON column stores the whole object"
	case c == dates || c == times || c == timestamps || t == Date || t == Time || t == Timestamp:
		return "convert the field with the transform TimestampConverter, or change the type of the column"
	default:
		return "convert the field with the transform Cast, or change the type of the column"
	}
}
