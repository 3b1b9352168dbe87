package history

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// keepsValues reports whether a column's new definition leaves its values as they are. In strict mode, the server refuses
// the statement rather than replace a NULL or a character, or clip a value. It still rounds.
func (t *Table) keepsValues(old, c *Column, strict bool) bool {
	isKey := hasName(t.Key, old.Name)
	if old.Type == "" { // any value has an exact text, and an integer key was not a fraction
		return strict && (c.Type == table.Text && !c.isPadded() || c.Type.IsInteger() && isKey)
	}
	return (widens(old, c) || strict && onlyClips(old, c)) && !generatesValues(old, c, isKey, strict) && t.keepsCharacters(old, c, strict)
}

// generatesValues reports whether the server may put values in the place of a column's zeros or nulls.
func generatesValues(old, c *Column, isKey, strict bool) bool {
	if c.AutoIncrement && !old.AutoIncrement && (old.Declared != "" || !isKey) { // a table map shows neither
		return true
	}
	return old.Nullable && !c.Nullable && !isKey && (!strict || c.Type == table.Timestamp)
}

func (t *Table) keepsCharacters(old, c *Column, strict bool) bool {
	switch {
	case !c.hasCharset(), !old.hasCharset():
		return true
	case c.Charset == "":
		return strict || t.hasOneCharset()
	}
	return holdsCharset(old.Charset, c.Charset)
}

// onlyClips reports whether a new type keeps each value that is within its range.
func onlyClips(old, c *Column) bool {
	switch {
	case old.Type.IsInteger():
		return c.Type.IsInteger() || c.Type == table.Decimal || c.Type == table.Text && !old.isZerofill()
	case old.Type != c.Type:
		return false
	case c.Type == table.Decimal:
		return c.Scale >= old.Scale
	}
	return c.Type == table.Text && (old.isPadded() || !c.isPadded())
}

func (c *Column) isZerofill() bool { return strings.Contains(c.Declared, "zerofill") }

// widens reports whether a new type keeps each value of an old one as it is. Character sets are compared separately.
func widens(old, c *Column) bool {
	switch {
	case old.Type.IsInteger():
		return holdsInteger(old, c)
	case old.Type == table.Float && c.Type == table.Double:
		return !strings.Contains(c.Declared, ",")
	case old.Type == table.Date && c.Type == table.DateTime:
		return true
	case old.Type == table.Enum && c.Type == table.Text:
		return !slices.ContainsFunc(old.Labels, func(label string) bool { return int64(len(label)) > capacity(c) })
	}
	return old.Type == c.Type && grows(old, c)
}

// holdsInteger reports whether a type has all values of an integer type.
func holdsInteger(old, c *Column) bool {
	if strings.Contains(c.Declared, "unsigned") && !old.Unsigned {
		return false
	}
	digits := len(strconv.FormatUint(math.MaxUint64>>(64-valueBits(old)), 10))
	switch c.Type {
	case table.Decimal:
		return c.Length-c.Scale >= digits
	case table.Double:
		return old.Type != table.BigInt && !strings.Contains(c.Declared, ",")
	case table.Text:
		return capacity(c) > int64(digits) && !old.isZerofill()
	default:
		return c.Type.IsInteger() && valueBits(c) >= valueBits(old)
	}
}

// grows compares two columns of one type.
func grows(old, c *Column) bool {
	switch c.Type {
	case table.Decimal, table.Time, table.DateTime, table.Timestamp:
		return c.Scale >= old.Scale && (c.Type != table.Decimal || c.Length-c.Scale >= old.Length-old.Scale)
	case table.Text, table.Blob:
		return capacity(c) >= capacity(old) && (old.isPadded() || !c.isPadded())
	case table.Float, table.Double:
		return !strings.Contains(c.Declared, ",") || c.Declared == old.Declared
	case table.Enum, table.Set: // a set is printed in the order of its labels
		kept := slices.DeleteFunc(slices.Clone(c.Labels), func(label string) bool { return !slices.Contains(old.Labels, label) })
		return slices.Equal(kept, old.Labels) || c.Type == table.Enum && len(kept) == len(old.Labels)
	default:
		return c.Length == old.Length
	}
}

// valueBits returns the bits of an integer's largest value.
func valueBits(c *Column) int {
	bits := map[table.Type]int{table.TinyInt: 7, table.SmallInt: 15, table.MediumInt: 23, table.Int: 31, table.BigInt: 63}[c.Type]
	if c.Unsigned {
		bits++
	}
	return bits
}

// capacity returns the length of a string type.
func capacity(c *Column) int64 {
	switch {
	case c.Length != table.Unlimited:
		return int64(c.Length)
	case strings.HasPrefix(c.Declared, "tiny"):
		return 1<<8 - 1
	case strings.HasPrefix(c.Declared, "medium"):
		return 1<<24 - 1
	case strings.HasPrefix(c.Declared, "long"):
		return 1<<32 - 1
	}
	return 1<<16 - 1
}

func (c *Column) hasCharset() bool {
	return c.Type == table.Text || c.Type == table.Enum || c.Type == table.Set
}

// holdsCharset reports whether a character set has all characters of an old one, which is "" if it is unknown.
func holdsCharset(old, set string) bool {
	isUTF8MB3 := func(name string) bool { return name == "utf8" || name == "utf8mb3" }
	switch set {
	case old, "utf8mb4", "utf16", "utf16le", "utf32":
		return true
	case "utf8", "utf8mb3":
		return isUTF8MB3(old) || old == "latin1" || old == "ascii"
	}
	return old == "ascii" && set == "latin1"
}

// hasOneCharset reports whether all columns have the same character set, which is then taken for the table's.
func (t *Table) hasOneCharset() bool {
	sets := map[string]bool{}
	for i := range t.Columns {
		if c := &t.Columns[i]; c.hasCharset() && c.Charset != "" {
			sets[c.Charset] = true
		}
	}
	return len(sets) <= 1
}
