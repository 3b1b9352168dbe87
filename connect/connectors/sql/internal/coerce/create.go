package coerce

import (
	"fmt"
	"strconv"

	"github.com/weirstream/weir/connect/plugin"
)

// ExactText is a collation clause for text types in MariaDB and MySQL, so that a, A, ä and "a " are four distinct keys.
// The two servers name the collation differently, and each executes only its own conditional comment.
const ExactText = " CHARACTER SET utf8mb4 COLLATE /*M!100202 utf8mb4_nopad_bin */ /*!80017 utf8mb4_0900_bin */"

// ColumnType returns the type of a new column for a value. s is nil if the record has no schema.
// keyed reports whether the column is part of the primary key. The type is empty for a column of SQLite
// that stores values as they are.
func ColumnType(d Database, s *plugin.Schema, data any, keyed bool) (string, error) {
	pick := func(postgres, mysql, sqlite string) (string, error) {
		return [...]string{PostgreSQL: postgres, MariaDB: mysql, MySQL: mysql, SQLite: sqlite}[d], nil
	}
	if s == nil {
		switch t, _ := typeOf(nil, data); {
		case data == nil: // text accepts any later value
			s = &plugin.Schema{Kind: plugin.String}
		case t == Integer || t == Float || t == Decimal:
			// JSON has one type of numbers: the 100 of this record may be 104.99 in the next.
			mysql := mysqlNumberType(value{t, nil, data}, keyed)
			if keyed { // in a column without a type, the "1" of a tombstone's key would not find the row of 1
				return pick("NUMERIC", mysql, "NUMERIC")
			}
			return pick("NUMERIC", mysql, "")
		default:
			s = map[Type]*plugin.Schema{
				Boolean: {Kind: plugin.Bool}, String: {Kind: plugin.String}, Bytes: {Kind: plugin.Bytes},
				Timestamp: {Name: plugin.TimestampName}, Array: {Kind: plugin.Map}, Object: {Kind: plugin.Map},
			}[t]
		}
	}
	if s.Name == plugin.DecimalName {
		return pick(decimalTypes(s))
	}
	if s.Kind == plugin.List && d == PostgreSQL && s.Elem != nil && s.Elem.Kind < plugin.List {
		elem, err := ColumnType(d, s.Elem, nil, false)
		return elem + "[]", err
	}
	types, ok := schemaTypes(s, keyed)
	if !ok {
		return "", fmt.Errorf("no column is created for a %v; the transform Flatten gives each field a column, or add a JSON column", s.Kind)
	}
	return pick(types[0], types[1], types[2])
}

// mysqlNumberType returns a type that holds the first number of a field without a schema.
func mysqlNumberType(v value, keyed bool) string {
	switch n, _ := parseNumber(v.numberText()); {
	case n.scale() <= maxMySQLScale && n.point <= maxMySQLPrecision-maxMySQLScale:
		return "DECIMAL(65,30)"
	case keyed: // later keys must not be rounded to the same float
		return "VARCHAR(256)" + ExactText
	case v.Type == Float:
		return "DOUBLE"
	}
	return "LONGTEXT"
}

func decimalTypes(s *plugin.Schema) (postgres, mysql, sqlite string) {
	scale, err := strconv.Atoi(s.Params[plugin.ScaleParam])
	if err != nil { // in Protobuf, each value may have its own scale
		scale = maxMySQLScale
	}
	sqlite = "TEXT" // NUMERIC makes floats, which are exact up to 15 digits
	if precision, err := strconv.Atoi(s.Params["connect.decimal.precision"]); err == nil && precision <= 15 {
		sqlite = "NUMERIC"
	}
	return "DECIMAL", "DECIMAL(65," + strconv.Itoa(max(0, min(scale, 30))) + ")", sqlite
}

// schemaTypes returns the column types of a schema for PostgreSQL, MySQL and SQLite.
func schemaTypes(s *plugin.Schema, keyed bool) (types [3]string, ok bool) {
	if types, ok = map[string][3]string{
		plugin.DateName:      {"DATE", "DATE", "DATE"},
		plugin.TimeName:      {"TIME", "TIME(3)", "TIME"},
		plugin.TimestampName: {"TIMESTAMP", "DATETIME(3)", "TIMESTAMP"},
	}[s.Name]; ok {
		return types, true
	}
	text, blob := "LONGTEXT", "LONGBLOB"
	if keyed { // MySQL cannot index those types in full
		text, blob = "VARCHAR(256)"+ExactText, "VARBINARY(256)"
	}
	types, ok = map[plugin.Kind][3]string{
		plugin.Int8:    {"SMALLINT", "TINYINT", "INTEGER"},
		plugin.Int16:   {"SMALLINT", "SMALLINT", "INTEGER"},
		plugin.Int32:   {"INT", "INT", "INTEGER"},
		plugin.Int64:   {"BIGINT", "BIGINT", "INTEGER"},
		plugin.Float32: {"REAL", "FLOAT", "REAL"},
		plugin.Float64: {"DOUBLE PRECISION", "DOUBLE", "REAL"},
		plugin.Bool:    {"BOOLEAN", "TINYINT(1)", "BOOLEAN"},
		plugin.String:  {"TEXT", text, "TEXT"},
		plugin.Bytes:   {"BYTEA", blob, "BLOB"},
		plugin.List:    {"JSONB", "JSON", "TEXT"},
		plugin.Map:     {"JSONB", "JSON", "TEXT"},
	}[s.Kind]
	return types, ok
}
