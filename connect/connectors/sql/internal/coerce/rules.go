package coerce

import "slices"

// conversion is how a column class handles a value type.
type conversion int8

const (
	// rejected means that the record fails.
	rejected conversion = iota
	// exact means that the column stores the value unchanged. A value that it would round or truncate fails.
	exact
	// converted means that the column stores the equal value of its own type, such as 12 for "12". A value without an
	// equivalent fails.
	converted
	// nearest means that the column keeps as much precision as it has, and the caller decides whether that will do.
	nearest
)

// class is a group of column types that treat values alike.
type class int8

const (
	others class = iota
	integers
	decimals
	floats
	booleans
	texts
	enums
	sets
	binaries
	bits
	dates
	times
	timestamps
	documents
	arrays
	vectors
	numerics // SQLite's INTEGER and NUMERIC affinities
	untyped  // SQLite's BLOB affinity
)

// String returns a name that is stored, and must not change.
func (c class) String() string {
	return [...]string{
		"other", "integer", "decimal", "float", "boolean", "text", "enum", "set", "binary", "bits", "date", "time", "timestamp", "json", "array",
		"vector", "numeric", "untyped",
	}[c]
}

// rule is one row of the rule table.
type rule struct {
	class       class
	conversions [typeCount]conversion
	convert     func(*Column, value) (param any, rounded bool, err error)
	columns     string // the types of the class, for the reference
}

// rules returns the table of a database.
func rules(d Database) []rule {
	const o, e, c, n = rejected, exact, converted, nearest
	type row = [typeCount]conversion
	// The order in a row: integer, float, decimal, boolean, string, bytes, date, time, timestamp, array, object.
	switch d {
	case PostgreSQL:
		return []rule{
			{integers, row{e, c, c, c, c, o, o, o, o, o, o}, toInteger, "smallint, integer, bigint, oid"},
			{decimals, row{e, c, e, c, c, o, o, o, o, o, o}, toDecimal, "numeric, money"},
			{floats, row{n, n, n, c, n, o, o, o, o, o, o}, toFloat, "real, double precision"},
			{booleans, row{c, c, c, e, c, o, o, o, o, o, o}, toBoolean, "boolean"},
			{texts, row{c, c, c, c, e, c, c, c, c, c, c}, toText, "text, varchar, char, name, citext"},
			{binaries, row{o, o, o, o, c, e, o, o, o, o, o}, toBinary, "bytea"},
			{bits, row{o, o, o, c, c, o, o, o, o, o, o}, toBitString, "bit, bit varying"},
			{dates, row{o, o, o, o, n, o, e, o, n, o, o}, toTimestamp, "date"},
			{times, row{o, o, o, o, n, o, o, n, o, o, o}, toTime, "time, timetz"},
			{timestamps, row{o, o, o, o, n, o, c, o, n, o, o}, toTimestamp, "timestamp, timestamptz"},
			{documents, row{c, c, c, c, c, c, c, c, c, c, c}, toJSON, "json, jsonb"},
			{arrays, row{o, o, o, o, c, o, o, o, o, c, o}, toArray, "arrays, item by item"},
			{vectors, row{o, o, o, o, c, o, o, o, o, c, o}, toJSONText, "vector, halfvec"},
			{others, row{o, o, o, o, c, c, o, o, o, o, o}, toOther, "uuid, enums, interval and all others"},
		}
	case SQLite:
		return []rule{
			{numerics, row{e, c, c, c, c, e, c, c, c, c, c}, toNumeric, "INTEGER, NUMERIC, DECIMAL, BOOLEAN, DATE and all others"},
			{floats, row{n, n, n, c, n, e, c, c, c, c, c}, toReal, "REAL, FLOAT, DOUBLE"},
			{texts, row{c, c, c, c, e, e, c, c, c, c, c}, toText, "TEXT, VARCHAR, CHAR, CLOB"},
			{untyped, row{e, e, c, c, e, e, c, c, c, c, c}, toUntyped, "BLOB, and columns without a type"},
		}
	default:
		return []rule{
			{integers, row{e, c, c, c, c, o, o, o, o, o, o}, toInteger, "TINYINT to BIGINT, BOOLEAN, YEAR"},
			{decimals, row{e, c, e, c, c, o, o, o, o, o, o}, toDecimal, "DECIMAL"},
			{floats, row{n, n, n, c, n, o, o, o, o, o, o}, toFloat, "FLOAT, DOUBLE"},
			{texts, row{c, c, c, c, e, c, c, c, c, c, c}, toText, "CHAR, VARCHAR, TINYTEXT to LONGTEXT, MariaDB's JSON"},
			{enums, row{c, c, c, o, e, o, o, o, o, o, o}, toEnum, "ENUM"},
			{sets, row{o, o, o, o, c, o, o, o, o, c, o}, toSet, "SET"},
			{binaries, row{o, o, o, o, c, e, o, o, o, o, o}, toBinary, "BINARY, VARBINARY, TINYBLOB to LONGBLOB"},
			{bits, row{c, c, c, c, o, c, o, o, o, o, o}, toBits, "BIT"},
			{dates, row{o, o, o, o, n, o, e, o, n, o, o}, toTimestamp, "DATE"},
			{times, row{o, o, o, o, n, o, o, n, o, o, o}, toTime, "TIME"},
			{timestamps, row{o, o, o, o, n, o, c, o, n, o, o}, toTimestamp, "DATETIME, TIMESTAMP"},
			{documents, row{c, n, n, c, n, n, c, c, c, n, n}, toJSON, "MySQL's JSON"},
			{others, row{o, o, o, o, c, c, o, o, o, o, o}, toOther, "UUID, INET6, geometries and all others"},
		}
	}
}

func ruleOf(d Database, c class) rule {
	all := rules(d)
	return all[slices.IndexFunc(all, func(r rule) bool { return r.class == c })]
}
