package history

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// widens reports whether a new type keeps each value of an old one as it is. Character sets are compared separately.
func widens(old, c *Column) bool {
	switch {
	case old.Type.IsInteger() && c.Type.IsInteger():
		return (old.Unsigned || !c.Unsigned) && valueBits(c) >= valueBits(old)
	case old.Type == table.Float && c.Type == table.Double:
		return !strings.Contains(c.Declared, ",")
	case old.Type == table.Enum && c.Type == table.Text:
		return !slices.ContainsFunc(old.Labels, func(label string) bool { return int64(len(label)) > capacity(c) })
	}
	return old.Type == c.Type && c.Type != "" && grows(old, c)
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

// CheckCharsets returns the cause of a gap if a table map shows that a column has lost characters. MODIFY gives a column the
// table's character set unless it names one.
func (h *History) CheckCharsets(logged *table.Table) (cause string) {
	t := h.Tables[logged.String()]
	if t == nil || t.Empty {
		return ""
	}
	for i := range logged.Columns {
		c, set := t.column(logged.Columns[i].Name), charsetOf(&logged.Columns[i])
		if c != nil && c.Charset != "" && set != "" && !holdsCharset(c.Charset, set) {
			return "column " + c.Name + " was converted to the character set " + set + ", which may have rewritten its text"
		}
	}
	return ""
}
