// Package value has PostgreSQL's types, and the forms in which SQLite holds their values.
//
// The invariant: under its type's collation, a form sorts and equals as the value does in PostgreSQL. So SQLite can compare, join, group and
// sort, while all that computes is written in Go. A form is never shown, and never stored beyond its query.
//
//	boolean, integers        an integer
//	real, double precision   a float; NaN is a text, which follows all numbers
//	numeric                  a text, see [OfDecimal]
//	date, timestamps         microseconds since 1970, in UTC; the largest and the smallest integer are infinite
//	time                     microseconds since midnight
//	interval                 a text with its three fields
//	text, uuid, json, jsonb  a text
//	char(n), timetz          a text as PostgreSQL shows it
package value

import (
	"cmp"
	"math"
	"strings"
)

// Type is the type of a column or an expression.
type Type uint8

// The types. Among numbers, and among points in time, each converts implicitly to those after it.
const (
	Unknown Type = iota // of NULL, of a literal in quotes, and of a column without values; the context decides
	Bool
	Int2
	Int4
	Int8
	Numeric
	Float4
	Float8
	Date
	Timestamp
	TimestampTZ
	Time
	Interval
	Text
	UUID
	Enum // its form is its label, which equals as in PostgreSQL, but does not sort so
	Bytes
	JSON
	JSONB
	TimeTZ // it can only be shown, or cast to text
	Opaque // of a captured column that is sent as text, but does not compare so; it can only be shown or cast
	Inet   // likewise; its cast to text adds a mask
	Char   // char(n), whose spaces at the end count only where it is shown or matched
	Mixed  // of a column whose values have several types; they are held as JSON, and can only be shown or cast
	// Encoded is of a captured column that is not sent in a form of its own type, such as money or a point. It is held as JSON, and since its
	// text in the database is unknown, it can only be shown, or cast to jsonb or a number.
	Encoded
	Collection // likewise, but its JSON is what to_json gives, as for an array of integers
)

// String returns PostgreSQL's name.
func (t Type) String() string {
	return [...]string{
		"unknown", "boolean", "smallint", "integer", "bigint", "numeric", "real", "double precision", "date", "timestamp", "timestamptz", "time",
		"interval", "text", "uuid", "enum", "bytea", "json", "jsonb", "timetz", "opaque", "inet", "character", "mixed", "encoded", "collection",
	}[t]
}

// IsInteger reports whether the type is one of the three integers.
func (t Type) IsInteger() bool { return Int2 <= t && t <= Int8 }

// IsFloat reports whether the type is real or double precision.
func (t Type) IsFloat() bool { return t == Float4 || t == Float8 }

// IsNumber reports whether the type is an integer, numeric or a float.
func (t Type) IsNumber() bool { return Int2 <= t && t <= Float8 }

// IsInstant reports whether the type is a date or a timestamp.
func (t Type) IsInstant() bool { return Date <= t && t <= TimestampTZ }

// IsText reports whether the type holds any text.
func (t Type) IsText() bool {
	return t == Text || t == Enum || t == Char || t.IsOpaque()
}

// IsOpaque reports whether the text of a value is all that is known of the type.
func (t Type) IsOpaque() bool { return t == Opaque || t == Inet }

// IsEncoded reports whether not even the text of a value is known.
func (t Type) IsEncoded() bool { return t == Encoded || t == Collection }

// IsHeldAsJSON reports whether the form of a value is JSON, which holds any value.
func (t Type) IsHeldAsJSON() bool { return t == JSON || t == JSONB || t == Mixed || t.IsEncoded() }

// IsOrdered reports whether values of the type can be compared.
func (t Type) IsOrdered() bool {
	return t != JSON && t != TimeTZ && t != Mixed && !t.IsOpaque() && !t.IsEncoded()
}

// Widens reports whether values of the type convert implicitly to another.
func (t Type) Widens(to Type) bool {
	return t == to || t == Unknown || t < to && (t.IsNumber() && to.IsNumber() || t.IsInstant() && to.IsInstant()) ||
		(t == UUID || t == Enum || t == Char) && to == Text || t == JSON && to == JSONB || t == Time && to == Interval
}

// Collation returns the name of the collation that orders the type's forms, or "" if they are not texts.
func (t Type) Collation() string {
	switch t {
	case Numeric, Char:
		return "rtrim"
	case Interval, JSONB:
		return t.String()
	case Text, UUID, Enum, Float4, Float8:
		return "binary"
	default:
		return ""
	}
}

// Class is one of SQLite's storage classes.
type Class uint8

// The classes.
const (
	Null Class = iota
	Integer
	Real
	String
	Blob
)

// Value is the form of a value. The zero Value is null. The text of an argument is in SQLite's memory, and valid only during the call.
type Value struct {
	Class Class
	Int   int64
	Float float64
	Text  string
}

// OfInt returns the form of an integer.
func OfInt(n int64) Value { return Value{Class: Integer, Int: n} }

// OfBool returns the form of a boolean.
func OfBool(b bool) Value {
	if b {
		return OfInt(1)
	}
	return OfInt(0)
}

// OfFloat returns the form of a float.
func OfFloat(f float64) Value {
	if math.IsNaN(f) { // SQLite would make it null
		return OfText("NaN")
	}
	return Value{Class: Real, Float: f}
}

// OfText returns the form of a text.
func OfText(text string) Value { return Value{Class: String, Text: text} }

// OfBytes returns the form of a bytea.
func OfBytes(data string) Value { return Value{Class: Blob, Text: data} }

// IsNull reports whether the value is null.
func (v Value) IsNull() bool { return v.Class == Null }

// AsFloat returns the float of a form.
func (v Value) AsFloat() float64 {
	if v.Class == String {
		return math.NaN()
	}
	return v.Float
}

// Clone returns a value that outlives the call.
func (v Value) Clone() Value {
	v.Text = strings.Clone(v.Text)
	return v
}

// Compare orders two values of a type that are not null, as SQLite does under the type's collation.
func (t Type) Compare(a, b Value) int {
	switch t {
	case Numeric, Char:
		return strings.Compare(strings.TrimRight(a.Text, " "), strings.TrimRight(b.Text, " "))
	case Interval:
		return a.AsSpan().Compare(b.AsSpan())
	case JSONB:
		return CompareJSON([]byte(a.Text), []byte(b.Text))
	default:
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Int, b.Int), cmp.Compare(a.Float, b.Float), strings.Compare(a.Text, b.Text))
	}
}
