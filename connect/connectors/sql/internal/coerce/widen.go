package coerce

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// EnumName is the schema name of an enum in change events.
const EnumName = "io.debezium.data.Enum"

// maxIndexedChars is the longest VARCHAR that MySQL can index in full.
const maxIndexedChars = 768

// Widened returns a type that holds every value of the column, and also a value that the column rejects or rounds. It returns "" if there
// is no such type. fresh is the column that the value's field would get in a new table. Integers become text only if retype is set,
// since text in a field for numbers is usually a mistake.
func (c *Column) Widened(fresh *Column, s *plugin.Schema, data any, retype bool) string {
	desc := c.Description
	if desc.Declared = c.widerType(fresh, s, data, retype); desc.Declared == "" || desc.Declared == c.Declared {
		return ""
	}
	if _, _, err := NewColumn(c.database, desc, c.zone).convert(s, data); err != nil {
		return ""
	}
	return desc.Declared
}

func (c *Column) widerType(fresh *Column, s *plugin.Schema, data any, retype bool) string {
	text, isText := data.(string)
	switch cl := c.rule.class; {
	case cl == times, cl == timestamps:
		return c.finerTime()
	case cl == texts && isText, cl == integers && fresh.rule.class == texts && isText && retype:
		return c.longerText(utf8.RuneCountInString(text))
	case cl == enums && s.Name == EnumName:
		return c.withMember(text)
	case fresh.rule.class == decimals:
		return c.widerDecimal(fresh)
	case fresh.holdsAllOf(c):
		return fresh.Declared
	case retype && fresh.rule.class == integers:
		return c.widerForIntegers(fresh)
	}
	return ""
}

// widerForIntegers makes room in a column that [Column.Covers] another.
func (c *Column) widerForIntegers(fresh *Column) string {
	digits := len(strconv.FormatUint(fresh.max, 10))
	switch c.rule.class {
	case texts:
		return c.longerText(digits + 1)
	case decimals:
		return c.widerDecimal(&Column{base: c.base, precision: digits})
	default:
		return ""
	}
}

// finerTime returns the column's type with the most digits for fractions of a second.
func (c *Column) finerTime() string {
	switch {
	case c.tick <= time.Microsecond:
		return ""
	case c.database == PostgreSQL:
		return c.base
	}
	return c.base + "(6)"
}

// longerText keeps a VARCHAR in MySQL as long as it can, because a LONGTEXT cannot have an index or a plain default.
func (c *Column) longerText(chars int) string {
	switch {
	case c.base == "character": // the source has padded the value to its new length
		return fmt.Sprintf("character(%d)", max(chars, int(c.chars)))
	case c.database == PostgreSQL && c.base != "citext":
		return "text"
	case c.database == PostgreSQL:
		return ""
	case max(chars, int(c.chars)) > maxIndexedChars || c.bytes > 0:
		return "longtext"
	case c.rule.class != texts:
		return fmt.Sprintf("varchar(%d)%s", max(chars, 256), sqltypes.ExactText)
	}
	return fmt.Sprintf("varchar(%d)", min(max(chars, 2*int(c.chars)), maxIndexedChars))
}

// withMember extends an ENUM of MySQL. The catalog shows some characters as question marks, and sql_mode decides what a backslash means.
func (c *Column) withMember(member string) string {
	if strings.ContainsAny(c.Declared+member, "?\\\x00") || strings.HasSuffix(member, " ") {
		return ""
	}
	return strings.TrimSuffix(c.Declared, ")") + ",'" + strings.ReplaceAll(member, "'", "''") + "')"
}

// widerDecimal returns a decimal with the digits of both columns, before the point and after it.
func (c *Column) widerDecimal(fresh *Column) string {
	whole := c.precision - c.scale
	switch {
	case c.rule.class == integers && c.base != "year":
		whole = len(strconv.FormatUint(c.max, 10))
	case c.rule.class != decimals || c.precision == 0 || c.base == "money":
		return ""
	}
	if fresh.precision == 0 {
		return fresh.Declared
	}
	scale := max(c.scale, fresh.scale)
	precision := max(whole, fresh.precision-fresh.scale) + scale
	if c.database.isMySQL() { // the server refuses the change if a row needs the digits that this takes away
		precision = min(precision, maxMySQLPrecision)
	}
	return fmt.Sprintf("%s(%d,%d)", fresh.base, precision, scale)
}

// holdsAllOf reports whether the column holds every value of another, and more.
func (c *Column) holdsAllOf(narrow *Column) bool {
	switch [2]class{narrow.rule.class, c.rule.class} {
	case [2]class{integers, integers}, [2]class{bits, bits}:
		return narrow.base != "year" && c.min <= narrow.min && c.max > narrow.max
	case [2]class{integers, floats}:
		return c.precision == 64 && narrow.max < 1<<53
	case [2]class{floats, floats}:
		return c.precision > narrow.precision && !narrow.scaled
	case [2]class{dates, timestamps}:
		return !c.zoned // otherwise the time zone of the session would decide
	case [2]class{binaries, binaries}:
		return c.bytes > narrow.bytes
	case [2]class{arrays, arrays}:
		return c.elem.holdsAllOf(narrow.elem)
	}
	return false
}

// Covers reports whether the column takes the values of another family as they are, if need be once it is widened.
func (c *Column) Covers(narrow *Column) bool {
	switch [2]class{narrow.rule.class, c.rule.class} {
	case [2]class{dates, timestamps}, [2]class{integers, decimals}, [2]class{integers, texts}, [2]class{times, texts}:
		return true
	}
	return c.holdsAllOf(narrow)
}

// RoundsByDesign reports whether the column is one such as FLOAT(7,2), whose source sends floats with more digits than it shows.
func (c *Column) RoundsByDesign() bool { return c.rule.class == floats && c.scaled }

// IsInteger reports whether the column is one for integers.
func (c *Column) IsInteger() bool {
	return c.rule.class == integers || c.rule.class == numerics && strings.EqualFold(c.Declared, "integer")
}

// Respells reports whether the column may store text as a value that reads differently, such as 7.00 for 007. param is the result of
// [Column.Convert].
func (c *Column) Respells(data, param any) bool {
	text, isText := data.(string)
	if !isText {
		return false
	}
	var buffer [32]byte
	switch stored := param.(type) {
	case int64:
		return text != string(strconv.AppendInt(buffer[:0], stored, 10))
	case uint64:
		return text != string(strconv.AppendUint(buffer[:0], stored, 10))
	case float64:
		return text != string(appendFloat(buffer[:0], stored, cmp.Or(c.precision, 64)))
	case string:
		return c.respellsText(text, stored)
	}
	return true
}

func (c *Column) respellsText(text, param string) bool {
	switch c.rule.class {
	case decimals:
		n, _ := parseNumber(text)
		zeros, isPlain := strings.CutPrefix(text, n.String())
		_, fraction, _ := strings.Cut(text, ".")
		return !isPlain || strings.Trim(zeros, ".0") != "" || c.scaled && len(fraction) != c.scale
	case others, documents, arrays, vectors: // the server parses the text
		return c.database != PostgreSQL || c.base != "json"
	default:
		return text != param
	}
}

// Conflates reports whether the collation of a column of MySQL takes text for equal to a plainer one: in lower case, without accents,
// or without trailing spaces. Of two keys that it takes for equal, that is true for at least one.
func (c *Column) Conflates(text string) bool {
	if strings.HasSuffix(text, " ") && !strings.Contains(c.Collation, "_nopad_") && !strings.Contains(c.Collation, "_0900_") {
		return true
	}
	return c.rule.class == texts && strings.HasSuffix(c.Collation, "_ci") &&
		strings.ContainsFunc(text, func(r rune) bool { return r >= 'A' && r <= 'Z' || r >= utf8.RuneSelf })
}

// Shortens reports whether a column of 32-bit floats would store a double such as 0.1 as a float that only reads the same. The
// difference would show if the column were widened later.
func (c *Column) Shortens(data any) bool {
	f, isDouble := data.(float64)
	return isDouble && c.rule.class == floats && c.precision < 64 && !c.scaled && float64(float32(f)) != f && !math.IsNaN(f)
}

// Family returns a name that columns share if they differ only in their limits.
func (c *Column) Family() string {
	switch {
	case c.database == SQLite:
		name, _, _ := strings.Cut(strings.ToLower(c.Declared), "(")
		return name
	case c.elem != nil:
		return c.elem.Family() + "[]"
	case c.rule.class == others:
		return c.base
	case c.zoned && c.database == PostgreSQL:
		return c.rule.class.String() + " with time zone"
	}
	return c.rule.class.String()
}

// HasDates reports whether the column is one for dates or timestamps.
func (c *Column) HasDates() bool { return c.rule.class == dates || c.rule.class == timestamps }

// IsFinest reports whether the database has no type of the column's kind that rounds less: times end at microseconds, and the numbers in
// MySQL's JSON are floats.
func (c *Column) IsFinest() bool {
	if c.elem != nil {
		return c.elem.IsFinest()
	}
	return c.tick == time.Microsecond || c.rule.class == documents
}

// DropsPrefix reports whether a column for numbers would lose the start of text such as 007 or +49.
func (c *Column) DropsPrefix(data any) bool {
	text, _ := data.(string)
	digits := strings.TrimPrefix(text, "-")
	if len(digits) < 2 || digits[0] != '+' && (digits[0] != '0' || digits[1] < '0' || digits[1] > '9') {
		return false
	}
	_, isNumber := parseNumber(text)
	return isNumber && c.base != "year" && slices.Contains([]class{integers, decimals, floats, numerics}, c.rule.class)
}

// KeepsDouble reports whether a double is one that a column of 32-bit floats stores unchanged, and shows with fewer digits only as text.
func (c *Column) KeepsDouble(data any) bool {
	f, isDouble := data.(float64)
	return isDouble && c.rule.class == floats && !c.scaled && float64(float32(f)) == f
}
