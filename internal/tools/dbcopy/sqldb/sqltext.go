package sqldb

import (
	"bytes"
	"encoding/hex"
	"math/big"
	"strings"
	"unicode/utf8"
)

// Quote returns an identifier in quotes.
func (k Kind) Quote(name string) string {
	mark := `"`
	if k == MySQL {
		mark = "`"
	}
	return mark + strings.ReplaceAll(name, mark, mark+mark) + mark
}

// QuoteAll returns a list of identifiers in quotes.
func (k Kind) QuoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = k.Quote(name)
	}
	return strings.Join(quoted, ", ")
}

// Qualified returns the name of a table in quotes, with its schema in PostgreSQL.
func (k Kind) Qualified(name Name) string {
	if k != PostgreSQL {
		return k.Quote(name.Table)
	}
	return k.Quote(name.Schema) + "." + k.Quote(name.Table)
}

// From returns a table as a statement names it to get its rows: those of its partitions, but not of the tables that inherit from it.
func (k Kind) From(t *Table) string {
	if k == PostgreSQL && !t.Partitioned {
		return "ONLY " + k.Qualified(t.Name)
	}
	return k.Qualified(t.Name)
}

// Selected returns the expression that reads all of a column's value.
func (k Kind) Selected(c *Column) string {
	switch {
	case k == SQLite: // the driver would parse the text of a column that is declared as a time
		return "+" + k.Quote(c.Name)
	case k == MySQL && (c.Class == Float32 || c.Class == Float64): // a FLOAT is printed with six digits
		return k.Quote(c.Name) + " + 0e0"
	}
	return k.Quote(c.Name)
}

// Literal returns a value of a column, given as [DB.Each] has it, as SQL. No setting of the session changes its meaning.
func (k Kind) Literal(c *Column, value []byte) string {
	switch {
	case value == nil:
		return "NULL"
	case k == PostgreSQL:
	case k == MySQL && c.Class == Number && isDecimal(value): // as text it would be compared as a float
		return string(value)
	case c.Class == Bits: // MariaDB would compare it with the digits that the bytes begin with
		return new(big.Int).SetBytes(value).String()
	case c.Class == Bytes:
		return "X'" + hex.EncodeToString(value) + "'"
	}
	return k.Text(string(value))
}

// Text returns a string as SQL. Text that PostgreSQL cannot hold becomes NULL, which equals nothing.
func (k Kind) Text(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 +-.:_"
	quoted, valid := "'"+strings.ReplaceAll(text, "'", "''")+"'", utf8.ValidString(text) && !strings.Contains(text, "\x00")
	switch {
	case strings.Trim(text, plain) == "", k == SQLite && valid:
		return quoted
	case k == SQLite:
		return "CAST(X'" + hex.EncodeToString([]byte(text)) + "' AS TEXT)"
	case k == MySQL:
		return "_utf8mb4 X'" + hex.EncodeToString([]byte(text)) + "'"
	case valid:
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return "NULL"
}

func isDecimal(text []byte) bool {
	whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(text, []byte("-")), []byte("."))
	return len(whole) > 0 && len(bytes.Trim(whole, "0123456789")) == 0 && len(bytes.Trim(fraction, "0123456789")) == 0
}
