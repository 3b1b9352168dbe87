package database

import (
	"slices"
	"strings"
	"time"
)

// Column describes a column.
type Column struct {
	Name               string
	Kind               string // the database's type, in lower case, without its length
	Nullable           bool
	UnvalidatedNotNull bool // it is NOT NULL, but the constraint was not validated for existing rows
	HasDefault         bool // it has a default value
	AutoIncrement      bool // auto-increment
	Key                int  // position in the primary key, from 1; 0 for none
	Precision          int  // digits of a decimal; 0 for unlimited
	Scale              int
	Unsigned           bool
	Tick               time.Duration // resolution of its times
	Zoned              bool          // its times are instants rather than wall-clock times
	Bits               bool          // a PostgreSQL column; PostgreSQL returns bits as text
	IsSQLite           bool          // a SQLite column; its integers and reals have 64 bits

	Declared  string // the type with its modifiers, such as numeric(9,2)[]; domains are replaced by their types
	Collation string // of text in MariaDB and MySQL
	Number    int    // PostgreSQL's attnum, which a column keeps until it is dropped; 0 in other databases
	Generated bool   // the database computes it, and it cannot be written
	Identity  bool   // GENERATED ALWAYS AS IDENTITY: an INSERT needs OVERRIDING SYSTEM VALUE, and an UPDATE fails
}

// Find returns a column by name. An exact match is preferred to a case-insensitive one.
func Find(columns []Column, name string) *Column {
	for _, same := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		if i := slices.IndexFunc(columns, func(c Column) bool { return same(c.Name, name) }); i >= 0 {
			return &columns[i]
		}
	}
	return nil
}

// IsTimestamp reports whether a type of a column has a date and a time.
func IsTimestamp(kind string) bool {
	return kind == "datetime" || strings.HasPrefix(kind, "timestamp") && !strings.HasSuffix(kind, "[]")
}

// tick returns the resolution of a time with the given fractional digits. A negative number means PostgreSQL's default, six.
func tick(digits int) time.Duration {
	if digits < 0 {
		digits = 6
	}
	between := time.Second
	for range digits {
		between /= 10
	}
	return between
}
