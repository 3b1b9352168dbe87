package database

import (
	"strings"
)

// OffsetsTable stores the offsets of each sink in its target database.
const OffsetsTable = "weir_offsets"

// PositionsTable stores the order in which the source has changed the rows that a sink has written.
const PositionsTable = "weir_positions"

// Table names a table. Schema is empty for the connection's current schema.
type Table struct{ Schema, Name string }

// String returns the name without quotes.
func (t Table) String() string {
	if t.Schema == "" {
		return t.Name
	}
	return t.Schema + "." + t.Name
}

// ParseTable reads a name such as public.orders.
func ParseTable(text string) Table {
	t, _ := cutTable(text, "")
	return t
}

// ParseTables parses a comma-separated list of names in the format of QuotedName.
func ParseTables(text string) []Table {
	var all []Table
	for text != "" {
		var t Table
		t, text = cutTable(text, ",")
		all = append(all, t)
	}
	return all
}

// cutTable parses a name at the start of text, up to end. Quoted text is taken literally, with a doubled quote as an
// escape.
func cutTable(text, end string) (t Table, rest string) {
	var parts []string
	for {
		part, after, quoted := cutQuoted(text)
		if !quoted || after != "" && !strings.Contains("."+end, after[:1]) {
			at := len(text)
			if i := strings.IndexAny(text, "."+end); i >= 0 {
				at = i
			}
			part, after = text[:at], text[at:]
		}
		parts = append(parts, part)
		text, quoted = strings.CutPrefix(after, ".")
		if !quoted {
			break
		}
	}
	rest = strings.TrimPrefix(text, end)
	if len(parts) == 1 {
		return Table{Name: parts[0]}, rest
	}
	return Table{Schema: parts[len(parts)-2], Name: parts[len(parts)-1]}, rest // a leading catalog name is ignored: it is the connection's
}

// cutQuoted reads a name in quotes, if text begins with one.
func cutQuoted(text string) (name, rest string, ok bool) {
	if text == "" || text[0] != '"' && text[0] != '`' {
		return "", text, false
	}
	quote, from := text[:1], 1
	for {
		i := strings.Index(text[from:], quote)
		if i < 0 {
			return "", text, false
		}
		if from += i + 1; !strings.HasPrefix(text[from:], quote) {
			return strings.ReplaceAll(text[1:from-1], quote+quote, quote), text[from:], true
		}
		from++
	}
}

// Quoted returns the table's name for a statement.
func Quoted(d Dialect, t Table) string {
	if t.Schema == "" {
		return d.Quote(t.Name)
	}
	return d.Quote(t.Schema) + "." + d.Quote(t.Name)
}

// QuotedList returns names for a statement.
func QuotedList(d Dialect, names []string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = d.Quote(name)
	}
	return strings.Join(all, ", ")
}

// QuotedName formats a table name so that ParseTable can parse it.
func QuotedName(t Table) string {
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	if t.Schema == "" {
		return quote(t.Name)
	}
	return quote(t.Schema) + "." + quote(t.Name)
}
