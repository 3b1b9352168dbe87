// Package sqltypes is the one table of types for new columns. The JDBC sink looks up the type of a field in it, and weir copy that of a
// column in another kind of database, so a column is the same whichever creates it. It does no I/O.
package sqltypes

import "fmt"

// Database is a kind of database.
type Database int8

// The databases. MySQL includes MariaDB.
const (
	PostgreSQL Database = iota
	MySQL
	SQLite
)

// Kind is what a column holds.
type Kind int8

// The kinds.
const (
	Text Kind = iota
	Bytes
	Bool
	Int8
	Int16
	Int32
	Int64
	Year
	Float32
	Float64
	Decimal
	Number // of JSON: the 100 of one record may be 104.99 in the next
	Bits
	Date
	Time
	TimeMillis
	ZonedTime  // in UTC, where the database has none
	OffsetTime // as text, where the database has none
	Timestamp
	TimestampMillis
	ZonedTimestamp
	Interval // as text, where the database has none
	Duration // in microseconds, where the database has none
	UUID
	JSON     // the text of a document
	Document // a document or a list, without its spelling
	Point
	Geometry
)

// Type is a kind with its limits.
type Type struct {
	Kind Kind
	// Length is the precision of a decimal, or the number of bits. It is 0 if there is no limit.
	Length int
	Scale  int  // of a decimal
	Key    bool // the column is a part of the primary key
}

// ExactText is a collation clause for text types in MariaDB and MySQL, so that a, A, ä and "a " are four distinct keys.
// The two servers name the collation differently, and each executes only its own conditional comment.
const ExactText = " CHARACTER SET utf8mb4 COLLATE /*M!100202 utf8mb4_nopad_bin */ /*!80017 utf8mb4_0900_bin */"

// The limits of DECIMAL in MySQL.
const (
	MaxMySQLPrecision = 65
	MaxMySQLScale     = 30
)

// In returns the type of a new column. It is empty for a column of SQLite that stores values as they are.
func (t Type) In(d Database) string {
	switch t.Kind {
	case Decimal:
		return t.decimal(d)
	case Bits:
		return t.bits(d)
	default:
	}
	if types, differs := keyTypes(t.Kind); differs && t.Key {
		return types[d]
	}
	// MySQL's TIMESTAMP is not used, because it ends in 2038.
	return [...][3]string{
		Text:            {"text", "LONGTEXT", "TEXT"},
		Bytes:           {"bytea", "LONGBLOB", "BLOB"},
		Bool:            {"boolean", "TINYINT(1)", "BOOLEAN"},
		Int8:            {"smallint", "TINYINT", "INTEGER"},
		Int16:           {"smallint", "SMALLINT", "INTEGER"},
		Int32:           {"integer", "INT", "INTEGER"},
		Int64:           {"bigint", "BIGINT", "INTEGER"},
		Year:            {"smallint", "YEAR", "INTEGER"},
		Float32:         {"real", "FLOAT", "REAL"},
		Float64:         {"double precision", "DOUBLE", "REAL"},
		Number:          {"numeric", "DECIMAL(65,30)", ""},
		Date:            {"date", "DATE", "DATE"},
		Time:            {"time", "TIME(6)", "TIME"},
		TimeMillis:      {"time", "TIME(3)", "TIME"},
		ZonedTime:       {"timetz", "TIME(6)", "TIME"},
		OffsetTime:      {"timetz", "VARCHAR(32)", "TEXT"},
		Timestamp:       {"timestamp", "DATETIME(6)", "TIMESTAMP"},
		TimestampMillis: {"timestamp", "DATETIME(3)", "TIMESTAMP"},
		ZonedTimestamp:  {"timestamptz", "DATETIME(6)", "TIMESTAMP"},
		Interval:        {"interval", "LONGTEXT", "TEXT"},
		Duration:        {"interval", "BIGINT", "INTEGER"},
		UUID:            {"uuid", "CHAR(36)", "TEXT"},
		JSON:            {"json", "JSON", "TEXT"},
		Document:        {"jsonb", "JSON", "TEXT"},
		Point:           {"point", "POINT", "TEXT"},
		Geometry:        {"text", "GEOMETRY", "TEXT"},
	}[t.Kind][d]
}

// keyTypes returns the types that differ in a key. MySQL cannot index its long types in full, PostgreSQL's json has no equality, and in
// a column of SQLite without a type, the "1" of a tombstone's key would not find the row of 1.
func keyTypes(k Kind) (types [3]string, differs bool) {
	const short = "VARCHAR(256)" + ExactText
	types, differs = map[Kind][3]string{
		Text:     {"text", short, "TEXT"},
		Bytes:    {"bytea", "VARBINARY(256)", "BLOB"},
		Number:   {"numeric", "DECIMAL(65,30)", "NUMERIC"},
		Interval: {"interval", short, "TEXT"},
		JSON:     {"jsonb", short, "TEXT"},
	}[k]
	return types, differs
}

func (t Type) decimal(d Database) string {
	const floatDigits, maxPostgres = 15, 1000 // a NUMERIC column of SQLite stores floats
	scale := max(t.Scale, 0)
	precision := max(t.Length-t.Scale, 0) + scale
	switch {
	case d == SQLite && t.Length > 0 && t.Length <= floatDigits:
		return "NUMERIC"
	case d == PostgreSQL && (t.Length == 0 || precision > maxPostgres):
		return "numeric"
	case d == PostgreSQL:
		return fmt.Sprintf("numeric(%d,%d)", precision, scale)
	case d == MySQL && t.Length == 0:
		return fmt.Sprintf("DECIMAL(%d,%d)", MaxMySQLPrecision, min(scale, MaxMySQLScale))
	case d == MySQL && precision <= MaxMySQLPrecision && scale <= MaxMySQLScale:
		return fmt.Sprintf("DECIMAL(%d,%d)", precision, scale)
	}
	return Type{Kind: Text, Key: t.Key}.In(d)
}

func (t Type) bits(d Database) string {
	const maxMySQL = 64
	switch {
	case d == PostgreSQL && t.Length == 0:
		return "bit varying"
	case d == PostgreSQL:
		return fmt.Sprintf("bit(%d)", t.Length)
	case d == MySQL && t.Length > 0 && t.Length <= maxMySQL:
		return fmt.Sprintf("BIT(%d)", t.Length)
	}
	return Type{Kind: Bytes, Key: t.Key}.In(d)
}
