// Package table models MySQL tables and their rows.
//
// Rows arrive in two encodings: packed in the binlog, and as text from a snapshot's SELECT. Both are decoded to the same
// cells, so that nothing after this package can treat a snapshot row differently from a change.
package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/charset"
)

// Type is a column type.
type Type string

// The types, with the content of their cells.
const (
	TinyInt   Type = "tinyint" // Number, as for all integers; an unsigned BIGINT wraps around
	SmallInt  Type = "smallint"
	MediumInt Type = "mediumint"
	Int       Type = "int"
	BigInt    Type = "bigint"
	Year      Type = "year"
	Bit       Type = "bit"
	Float     Type = "float" // Number has the bits of a float64
	Double    Type = "double"
	Decimal   Type = "decimal" // Text, with all fractional digits and no leading zeros
	Time      Type = "time"    // Number of microseconds
	Date      Type = "date"    // see Cell.Time
	DateTime  Type = "datetime"
	Timestamp Type = "timestamp" // in UTC
	Enum      Type = "enum"      // Number as stored, and Text in UTF-8
	Set       Type = "set"
	Text      Type = "text"   // Text in the column's character set: CHAR, VARCHAR and TEXT
	JSON      Type = "json"   // Text as [jsonb.Cut] takes it
	Binary    Type = "binary" // Text has the bytes, as for all types below
	Blob      Type = "blob"   // also VARBINARY
	Point     Type = "point"  // the SRID, followed by well-known binary
	Geometry  Type = "geometry"
	Vector    Type = "vector"
	UUID      Type = "uuid"
	Inet4     Type = "inet4"
	Inet6     Type = "inet6"
)

// Unlimited is the Length of TEXT and BLOB columns.
const Unlimited = -1

// Cell is one value of a row. Cells of a column are equal if their stored values are identical.
type Cell struct {
	Text   string
	Number int64
	Null   bool
}

// Row has a cell for each column of a table.
type Row []Cell

// Collation is a sort order of a character set.
type Collation struct {
	Name    string
	Charset *charset.Charset
}

// Column is a column.
type Column struct {
	Name      string
	Type      Type
	Nullable  bool
	Unsigned  bool      // of an integer
	Length    int       // characters, bytes, bits or decimal digits
	Scale     int       // fractional digits of a decimal or a time
	Collation Collation // of Text, Enum and Set
	Labels    []string  // of Enum and Set
	Details

	format byte // the type code in the binlog
	cell   int  // index in a row image
}

// Details are the properties of a column that only the catalog has.
type Details struct {
	Declared string // the type, such as "tinyint(1)"
	Default  *Cell  // nil for none; text is in UTF-8
	Comment  string
	// Fill is what the existing rows got when the column was added, if a sink cannot tell that from the default. It is NULL if unknown.
	Fill *Cell
	// Current is the column in today's catalog, if its default at the time of a change is unknown. See [Table.ForKey].
	Current *Column

	AutoIncrement bool
	DefaultsToNow bool
}

// Table is a table.
type Table struct {
	Database, Name string
	Columns        []Column
	// Unique is the primary key, or the unique index of NOT NULL columns that the server uses in its place, or nil.
	Unique []string
}

// String returns the name with its database.
func (t *Table) String() string { return t.Database + "." + t.Name }

// Index returns the index of a column, or -1.
func (t *Table) Index(column string) int {
	for i := range t.Columns {
		if t.Columns[i].Name == column {
			return i
		}
	}
	return -1
}

// ForKey returns the table with today's details in place of unknown ones. A default never stands in for a value in a key, but
// the schema is part of the key's bytes, which choose a row's partition. So the likeliest default is better than none.
func (t *Table) ForKey() *Table {
	presumed := *t
	presumed.Columns = slices.Clone(t.Columns)
	for i := range presumed.Columns {
		c, current := &presumed.Columns[i], t.Columns[i].Current
		if current == nil || current.loggedSignature() != c.loggedSignature() {
			continue
		}
		if c.Type, c.Details = current.Type, current.Details; c.Nullable != current.Nullable {
			c.Default, c.DefaultsToNow = nil, false
		}
	}
	return &presumed
}

// Names returns the column names.
func (t *Table) Names() []string {
	names := make([]string, len(t.Columns))
	for i := range t.Columns {
		names[i] = t.Columns[i].Name
	}
	return names
}

// Signature describes the names and types of some columns, or of all if columns is nil. If it changes, their literals may
// have another meaning or order.
func (t *Table) Signature(columns []string) string {
	if columns == nil {
		columns = t.Names()
	}
	parts := slices.Clone(columns)
	for i, name := range columns {
		if at := t.Index(name); at >= 0 {
			parts[i] += " " + t.Columns[at].Signature()
		}
	}
	return strings.Join(parts, "; ")
}

// Signature describes the column's type, as far as both the binlog and the catalog have it.
func (c *Column) Signature() string {
	text := fmt.Sprintf("%s(%d,%d)%s", c.Type, c.Length, c.Scale, c.Collation.Name)
	if c.Unsigned {
		text += "unsigned"
	}
	if c.Labels == nil {
		return text
	}
	// The catalog is in utf8mb3, and has question marks for other characters.
	return text + " " + strings.Map(func(r rune) rune {
		if r == '?' || r > 0xffff {
			return -1
		}
		return r
	}, strings.Join(c.Labels, ","))
}

// MayLackCharacters reports whether the labels are from the catalog, and may have question marks in place of characters such as emoji.
func (c *Column) MayLackCharacters() bool {
	set := c.Collation.Charset
	return c.format == 0 && set != nil && set.MaxBytes == 4 && strings.Contains(strings.Join(c.Labels, ""), "?")
}

func (c *Column) loggedSignature() string {
	logged := *c
	logged.Type = c.Type.Logged()
	return logged.Signature()
}

// IsInteger reports whether a type is one of TINYINT to BIGINT.
func (t Type) IsInteger() bool {
	return t == TinyInt || t == SmallInt || t == MediumInt || t == Int || t == BigInt
}

// Logged returns the type that the binlog shows. It lacks MariaDB's own types.
func (t Type) Logged() Type {
	if t == UUID || t == Inet4 || t == Inet6 {
		return Binary
	}
	return t
}
