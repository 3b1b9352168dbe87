package table

import (
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/jsonb"
	"github.com/weirstream/weir/internal/schema/mysqljson"
)

// SelectList returns the expressions whose results ScanRow reads. They have no aliases, so ORDER BY refers to the columns.
func (t *Table) SelectList() string {
	list := make([]string, len(t.Columns))
	for i := range t.Columns {
		c := &t.Columns[i]
		list[i] = fmt.Sprintf(c.expression(), quote(c.Name))
	}
	return strings.Join(list, ", ")
}

// TypeListings returns the expressions that may follow SelectList, each after a comma. They tell ScanRow the types of the values in
// documents, which the binlog has too.
func (t *Table) TypeListings() string {
	var list strings.Builder
	for i := range t.Columns {
		if c := &t.Columns[i]; c.Type == JSON {
			list.WriteString(", " + mysqljson.Listing(quote(c.Name)))
		}
	}
	return list.String()
}

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// Operand returns the expression to compare with a column's literals. MariaDB sorts a YEAR(2) with its century, but
// compares it without, so that 2000 would not follow 1999.
func (t *Table) Operand(column string) string {
	if at := t.Index(column); at >= 0 && t.Columns[at].isTwoDigitYear() {
		return fmt.Sprintf(t.Columns[at].expression(), quote(column))
	}
	return quote(column)
}

func (c *Column) isTwoDigitYear() bool { return c.Declared == "year(2)" }

// expression returns the format of an expression that yields the stored value.
func (c *Column) expression() string {
	switch {
	case c.Type == Float, c.Type == Double: // the server would round to six digits, or to the declared scale
		return "%s * 1e0"
	case c.Type == Bit:
		return "CAST(%s AS UNSIGNED)"
	case c.isTwoDigitYear(): // MariaDB stores the century, but does not print it
		return "IF(YEAR(%[1]s) = 1900, 0, YEAR(%[1]s))"
	case c.Type == Enum, c.Type == Set: // the number gives the order, and the catalog's labels may lack characters
		return "CONCAT(CAST(%[1]s AS UNSIGNED), ':', CAST(%[1]s AS BINARY))"
	case c.needsConversion():
		// Conversion can map two keys to the same text, so the bytes are read. String functions return NULL beyond
		// max_allowed_packet; the colon tells that from a real value.
		return "IF(%[1]s IS NULL, NULL, IFNULL(CONCAT(':', CAST(%[1]s AS BINARY)), ''))"
	}
	return "%s"
}

func (c *Column) needsConversion() bool { return c.Type == Text && !c.Collation.Charset.IsUTF8() }

var errTooLarge = errors.New("the value exceeds the server's max_allowed_packet, so raise that")

// ScanRow copies a result row of SelectList. The session must use utf8mb4 and UTC.
func (t *Table) ScanRow(values []sql.RawBytes) (Row, error) {
	row, listings := make(Row, len(t.Columns)), values[len(t.Columns):]
	for i, value := range values[:len(row)] {
		var err error
		if row[i], err = t.Columns[i].scan(value); err != nil {
			return nil, t.columnError(&t.Columns[i], err)
		}
		if t.Columns[i].Type == JSON && len(listings) > 0 {
			row[i].Text, listings = jsonb.Join(row[i].Text, mysqljson.Locate(value, listings[0])), listings[1:]
		}
	}
	return row, nil
}

func (c *Column) scan(value []byte) (Cell, error) {
	switch {
	case value == nil:
		return Cell{Null: true}, nil
	case c.Type == Enum, c.Type == Set:
		number, labels, _ := strings.Cut(string(value), ":")
		cell, err := parseInteger(number)
		cell.Text = c.readable(labels)
		return cell, err
	case !c.needsConversion():
		return c.Parse(string(value))
	case len(value) == 0:
		return Cell{}, errTooLarge
	}
	return Cell{Text: string(value[1:])}, nil
}

// Parse parses a value as the server prints it. Strings and labels are taken as they are.
func (c *Column) Parse(text string) (Cell, error) {
	var cell Cell
	var err error
	switch c.Type {
	case TinyInt, SmallInt, MediumInt, Int, BigInt, Year, Bit:
		return parseInteger(text)
	case Date, Time, DateTime, Timestamp:
		return c.parseTemporal(text)
	case Decimal:
		cell = decimalCell(strings.CutPrefix(text, "-"))
	case Float, Double:
		var f float64
		f, err = strconv.ParseFloat(text, 64)
		cell = floatCell(f)
	case UUID:
		cell, err = textCell(hex.DecodeString(strings.ReplaceAll(text, "-", "")))
	case Inet4, Inet6:
		var address netip.Addr
		address, err = netip.ParseAddr(text)
		cell.Text = string(address.AsSlice())
	default:
		cell.Text = text
	}
	if err != nil {
		return Cell{}, errMalformed
	}
	if c.Type.Logged() == Binary {
		cell = c.padded(cell.Text)
	}
	return cell, nil
}

func parseInteger(text string) (Cell, error) {
	digits, negative := strings.CutPrefix(text, "-")
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return Cell{}, errMalformed
	}
	if negative {
		n = -n
	}
	return Cell{Number: int64(n)}, nil
}

// Text returns a value of a row as readable text, or "" for NULL.
func (t *Table) Text(row Row, column int) string {
	if row[column].Null {
		return ""
	}
	return t.Columns[column].Format(row[column])
}

// Format returns a value as readable text. Bytes and invalid text are hexadecimal.
func (c *Column) Format(cell Cell) string {
	switch text := cell.Text; c.Type {
	case TinyInt, SmallInt, MediumInt, Int, BigInt, Year, Bit:
		if c.Unsigned || c.Type == Bit {
			return strconv.FormatUint(uint64(cell.Number), 10)
		}
		return strconv.FormatInt(cell.Number, 10)
	case Float, Double: // with an exponent, or SQL would take it for a decimal
		return strconv.FormatFloat(cell.Float(), 'e', -1, 64)
	case Date, Time, DateTime, Timestamp:
		return c.formatTemporal(cell.Number)
	case Decimal, Enum, Set:
		return text
	case JSON:
		text, _ = jsonb.Cut(text)
		return text
	case Text:
		return c.readable(text)
	case UUID:
		return fmt.Sprintf("%x-%x-%x-%x-%x", text[:4], text[4:6], text[6:8], text[8:10], text[10:])
	case Inet4, Inet6:
		address, _ := netip.AddrFromSlice([]byte(text)) // the cell has the column's length
		return address.String()
	default:
		return fmt.Sprintf("0x%x", text)
	}
}

// readable returns stored text in UTF-8, or in hexadecimal if it is invalid.
func (c *Column) readable(raw string) string {
	text, err := c.Collation.Charset.Decode(raw)
	if err != nil {
		return fmt.Sprintf("0x%x", raw)
	}
	return text
}

// Literals returns some values of a row as SQL literals in ASCII, or false if a column is missing. They compare with their
// Operand in the order of ORDER BY.
func (t *Table) Literals(row Row, columns []string) ([]string, bool) {
	literals := make([]string, len(columns))
	for i, name := range columns {
		at := t.Index(name)
		if at < 0 {
			return nil, false
		}
		literals[i] = t.Columns[at].literal(row[at])
	}
	return literals, true
}

// Comparable reports whether the literals of some columns also compare with each other in the order of ORDER BY. The order
// of a UUID column depends on the version of MariaDB that created it.
func (t *Table) Comparable(columns []string) bool {
	return !slices.ContainsFunc(columns, func(name string) bool {
		at := t.Index(name)
		return at < 0 || t.Columns[at].Type == UUID
	})
}

func (c *Column) literal(cell Cell) string {
	if cell.Null {
		return "NULL"
	}
	switch c.Type {
	case Enum, Set:
		return strconv.FormatUint(uint64(cell.Number), 10)
	case Date, DateTime, Timestamp:
		return "'" + c.Format(cell) + "'"
	case Time:
		return "TIME'" + c.Format(cell) + "'"
	case UUID, Inet4, Inet6:
		return fmt.Sprintf("CAST('%s' AS %s)", c.Format(cell), c.Type)
	case Text:
		return fmt.Sprintf("_%s X'%x' COLLATE %s", c.Collation.Charset.Name, cell.Text, c.Collation.Name)
	case Binary, Blob, JSON, Point, Geometry, Vector:
		return fmt.Sprintf("_binary X'%x'", cell.Text)
	default:
		return c.Format(cell)
	}
}

var literalPattern = regexp.MustCompile(`^(NULL|-?\d+(\.\d+)?(e[-+]\d+)?|(TIME)?'[-\d:. ]+'|` +
	`CAST\('[-\da-f:.]+' AS (uuid|inet4|inet6)\)|_\w+ X'[\da-f]*'( COLLATE \w+)?)$`)

// IsLiteral reports whether text could be a result of Literals. Offsets hold literals, and users can edit them.
func IsLiteral(text string) bool { return literalPattern.MatchString(text) }
