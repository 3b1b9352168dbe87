package database

import (
	"slices"
	"strings"
	"time"
)

// Column describes a column.
type Column struct {
	Name      string
	Kind      string // the database's type, in lower case, without its length
	Nullable  bool
	OldNulls  bool // it is NOT NULL, but that is not validated for the rows from before
	Defaulted bool // the database fills it in
	Auto      bool // it counts up by itself
	Key       int  // its place in the primary key, from 1; 0 for none
	Precision int  // digits of a decimal; 0 for any number of them
	Scale     int
	Unsigned  bool
	Tick      time.Duration // between two of its times that can be told apart
	Zoned     bool          // its times are moments; others are what a clock showed
	Bits      bool          // of PostgreSQL, which writes bits as text
	Lite      bool          // of SQLite, whose integers and reals are the widest

	Declared  string // the type with its modifiers, such as numeric(9,2)[]; domains are replaced by their types
	Collation string // of text in MariaDB and MySQL
	Generated bool   // the database computes it, and it cannot be written
	Identity  bool   // GENERATED ALWAYS AS IDENTITY: an INSERT needs OVERRIDING SYSTEM VALUE, and an UPDATE is refused
}

// Find returns a column by its name, in any case if no other fits.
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

// tick is the time between two that can be told apart with some digits behind the second; a
// negative number stands for the six of PostgreSQL.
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
