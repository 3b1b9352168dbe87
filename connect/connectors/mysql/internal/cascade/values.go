package cascade

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// A value is this text, an integer, bytes as 0x0102, or a string after a quote. Other types have none, and neither has a string that
// [table.IsPlain] rejects: a collation lets a child's text differ from its parent's.
const null = "NULL"

func columnIndex(t *table.Table, name string) int {
	return slices.IndexFunc(t.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, name) })
}

func isBytes(c *table.Column) bool { return c.Type.Logged() == table.Binary || c.Type == table.Blob }

// differ reports whether two rows may differ in some columns. The keys are today's, so the table may have other names for those.
func differ(t *table.Table, a, b table.Row, columns []string) bool {
	return slices.ContainsFunc(columns, func(name string) bool {
		at := columnIndex(t, name)
		return at < 0 || a[at] != b[at]
	})
}

// values returns some values of a row, which may be nil, and whether it has all of them.
func values(t *table.Table, row table.Row, columns []string) (texts []string, known bool) {
	if row == nil {
		return nil, true
	}
	for _, name := range columns {
		switch at := columnIndex(t, name); {
		case at < 0:
		case row[at].Null:
			texts = append(texts, null)
		case t.Columns[at].Type.IsInteger():
			texts = append(texts, t.Text(row, at))
		case t.Columns[at].Type == table.Text:
			if text, err := t.Columns[at].Collation.Charset.Decode(row[at].Text); err == nil && table.IsPlain(text) {
				texts = append(texts, "'"+text)
			}
		case isBytes(&t.Columns[at]):
			texts = append(texts, "0x"+hex.EncodeToString([]byte(row[at].Text)))
		}
	}
	return texts, len(texts) == len(columns)
}

// Selection is the values of some changes, for the table as it is now.
type Selection struct {
	Columns []int // their indexes in the table
	Rows    []table.Row
}

// Select parses the values of changes. It returns nil if they do not fit the table, which may have been altered since.
func Select(t *table.Table, columns []string, texts [][]string) *Selection {
	s := &Selection{}
	for _, name := range columns {
		s.Columns = append(s.Columns, columnIndex(t, name))
	}
	if len(columns) == 0 || len(texts) == 0 || slices.Contains(s.Columns, -1) {
		return nil
	}
	for _, values := range texts {
		if len(values) != len(columns) {
			return nil
		}
		row := make(table.Row, len(t.Columns))
		for i, at := range s.Columns {
			var ok bool
			if row[at], ok = parse(&t.Columns[at], values[i]); !ok {
				return nil
			}
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

func parse(c *table.Column, text string) (table.Cell, bool) {
	if text == null {
		return table.Cell{Null: true}, true
	}
	if plain, ok := strings.CutPrefix(text, "'"); ok {
		return table.Cell{Text: plain}, c.Type == table.Text && c.Collation.Fold() != nil && table.IsPlain(plain)
	}
	if digits, ok := strings.CutPrefix(text, "0x"); ok {
		raw, err := hex.DecodeString(digits)
		return table.Cell{Text: string(raw)}, err == nil && isBytes(c) && (c.Type == table.Blob || len(raw) == c.Length)
	}
	cell, err := c.Parse(text)
	return cell, err == nil && c.Type.IsInteger()
}

// Condition returns the SQL that selects the rows.
func (s *Selection) Condition(t *table.Table) string {
	names := make([]string, len(s.Columns))
	for i, at := range s.Columns {
		names[i] = t.Columns[at].Name
	}
	terms := make([]string, len(s.Rows))
	for n, row := range s.Rows {
		literals, _ := t.Literals(row, names) // Select has found the columns
		for i, name := range names {
			literals[i] = t.Operand(name) + " <=> " + literals[i]
		}
		terms[n] = strings.Join(literals, " AND ")
	}
	return strings.Join(terms, " OR ")
}
