package verify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// The indexes of the two sides.
const (
	source = 0
	target = 1
)

// side is a table of the source or the target, as it is compared. The columns of both sides correspond, and those of the key are first.
type side struct {
	db      *sqldb.DB
	table   *sqldb.Table
	columns []*sqldb.Column
	forms   []form
	reads   []string // the expression for each column
	keyed   int      // how many columns are the key; all of them if the source has none
	indexed bool     // rows can be looked up by that key
	// respells has the columns of the key that hold values of another type as text, which can have several spellings.
	respells []int
	uuids    []int // the columns of the key that hold UUIDs
	oddKeys  bool  // the scan has met a key that a lookup could miss

	mixed        bool    // see [side.checkStorage]
	unsearchable bool    // it is read by one query without a condition
	counts       bool    // see [Options.Quiet]
	scanned      version // all rows that the scan has read
	buffer       []byte
}

// checkStorage finds out whether a key of SQLite has bytes in a column of text or numbers, or the reverse. The text of a value does not
// show that, so its literal would not find it.
func (s *side) checkStorage(ctx context.Context) (err error) {
	if s.db.Kind != sqldb.SQLite || s.keyed == 0 {
		return nil
	}
	terms := make([]string, s.keyed)
	for i, c := range s.columns[:s.keyed] { // bytes are sorted after all else
		if terms[i] = s.db.Kind.Quote(c.Name) + " >= X''"; c.Class == sqldb.Bytes {
			terms[i] = s.db.Kind.Quote(c.Name) + " < X''"
		}
	}
	s.mixed, err = s.db.HasRows(ctx, s.table, strings.Join(terms, " OR "))
	return err
}

// equals returns the condition that a column has a value, as it was read.
func (s *side) equals(c *sqldb.Column, text []byte) string {
	name := s.db.Kind.Quote(c.Name)
	switch {
	case text == nil:
		return name + " IS NULL"
	case s.mixed:
		return fmt.Sprintf("(%s = %s OR CAST(%[1]s AS BLOB) = X'%[3]x')", name, s.db.Kind.Literal(c, text), text)
	}
	return name + " = " + s.db.Kind.Literal(c, text)
}

// isOddKey reports whether a row has a key that a lookup could miss, or could find under only one of its spellings.
func (s *side) isOddKey(row [][]byte) bool {
	for i, text := range row[:s.keyed] {
		// MySQL prints a question mark for a character that it cannot convert.
		if c := s.columns[i]; s.db.Kind == sqldb.MySQL && c.Class == sqldb.Text && bytes.IndexByte(text, '?') >= 0 && !strings.HasPrefix(c.Collation, "utf") {
			return true
		}
	}
	return slices.ContainsFunc(s.respells, func(i int) bool {
		if s.buffer = s.forms[i](s.buffer[:0], row[i]); slices.Contains(s.uuids, i) {
			return !slices.ContainsFunc(uuidSpellings(s.buffer), func(text []byte) bool { return bytes.Equal(text, row[i]) })
		}
		return !bytes.Equal(s.buffer, row[i])
	})
}

// digest identifies the values of a row, or of its first columns.
func (s *side) digest(row [][]byte) uint64 {
	s.buffer = s.buffer[:0]
	for i, text := range row[:min(len(row), len(s.forms))] {
		s.buffer = appendValue(s.buffer, text, s.forms[i])
	}
	return xxh3.Hash(s.buffer)
}

// appendKey encodes the key of a row as it was read, because that text is sure to find the row again.
func (s *side) appendKey(out []byte, row [][]byte) []byte {
	for _, text := range row[:s.keyed] {
		if text == nil {
			out = append(out, 0)
		} else {
			out = append(binary.AppendUvarint(out, uint64(len(text))+1), text...)
		}
	}
	return out
}

// decodeKey is the inverse of [side.appendKey].
func decodeKey(encoded []byte) (key [][]byte) {
	for len(encoded) > 0 {
		size, n := binary.Uvarint(encoded)
		if encoded = encoded[n:]; size == 0 {
			key = append(key, nil)
		} else {
			key, encoded = append(key, encoded[:size-1:size-1]), encoded[size-1:]
		}
	}
	return key
}

func (s *side) selectFrom(columns []*sqldb.Column) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		if list[i] = s.db.Kind.Selected(c); i < len(s.reads) {
			list[i] = s.reads[i]
		}
	}
	return "SELECT " + cmp.Or(strings.Join(list, ", "), "1") + " FROM " + s.db.Kind.From(s.table)
}

// readingOf returns the expression for one of two columns that are compared.
func readingOf(own, from, to typed) string {
	name := own.kind.Selected(own.Column)
	switch {
	case !haveOneType(from, to):
	case own.kind == sqldb.PostgreSQL && strings.HasPrefix(own.Declared, "reg"): // such as regclass, which omits a schema that is on the search path
		return "CASE WHEN (SELECT set_config('search_path', 'pg_catalog', true)) <> '' THEN " + name + " END"
	case own.kind == sqldb.MySQL && from.Collation == to.Collation && !from.Unique && !to.Unique: // no lookup needs its text
		return storedInMySQL(own.Column, name)
	}
	return name
}

// withTypes is a document of MySQL with the number and the type of each value that has none of the usual types.
const withTypes = `concat(%s, coalesce(/*!80014 (SELECT concat(' with the types ', json_arrayagg(concat(weir_number, ':', json_type(weir_value))))
	FROM json_table(json_extract(json_array(%[1]s), '$**.*', '$**[*]'), '$[*]' COLUMNS (weir_number FOR ORDINALITY, weir_value json PATH '$')) weir_values
	WHERE json_type(weir_value) NOT IN ('OBJECT', 'ARRAY', 'STRING', 'INTEGER', 'DOUBLE', 'BOOLEAN', 'NULL')), */ ''))`

// storedInMySQL returns an expression that also differs for the values that MySQL prints alike.
func storedInMySQL(c *sqldb.Column, name string) string {
	switch {
	case c.Type == "json": // a date or a blob in a document is printed as a string, and a decimal as a double
		return fmt.Sprintf(withTypes, name)
	case hasTwins(c):
		return "CAST(" + name + " AS BINARY)"
	}
	return name
}

// hasTwins reports whether two codes in a column of MySQL may stand for one character of Unicode, as in cp932.
func hasTwins(c *sqldb.Column) bool {
	charset, _, _ := strings.Cut(c.Collation, "_")
	return c.Class == sqldb.Text && !slices.Contains([]string{"", "ascii", "latin1", "ucs2"}, charset) && !strings.HasPrefix(charset, "utf")
}

// addBytes adds a unique column of MySQL once more, as its bytes, if its text does not tell them. A lookup needs the text.
func (s *side) addBytes(own, from, to typed) {
	if own.kind == sqldb.MySQL && haveOneType(from, to) && from.Collation == to.Collation && (from.Unique || to.Unique) && hasTwins(own.Column) {
		s.columns, s.forms = append(s.columns, own.Column), append(s.forms, asIs)
		s.reads = append(s.reads, storedInMySQL(own.Column, own.kind.Selected(own.Column)))
	}
}

// scan visits all rows, in short queries that each continue after the last one's key. A table that cannot be read in the order of a key
// takes one query.
func (s *side) scan(ctx context.Context, chunkRows int, visit func(row [][]byte) error) error {
	order := s.order()
	if order == nil || s.unsearchable {
		return s.db.Each(ctx, s.selectFrom(s.columns), visit)
	}
	columns, places := slices.Clone(s.columns), make([]int, len(order))
	for i, name := range order {
		if places[i] = slices.Index(columns, s.table.Column(name)); places[i] < 0 {
			places[i], columns = len(columns), append(columns, s.table.Column(name))
		}
	}
	head, tail := s.selectFrom(columns), " ORDER BY "+s.db.Kind.QuoteAll(order)+" LIMIT "+strconv.Itoa(chunkRows)
	total := 0
	for after, more := "", true; more; {
		rows, before := 0, after
		more = false
		err := s.db.Each(ctx, head+after+tail, func(row [][]byte) error {
			if rows++; rows == chunkRows {
				last := make([]string, len(order))
				for i, at := range places {
					last[i] = s.db.Kind.Literal(columns[at], row[at])
				}
				after, more = " WHERE "+s.after(order, last), true
			}
			return visit(row)
		})
		if err != nil {
			return err
		} else if more && after == before {
			return fmt.Errorf("%s cannot be read in the order of its key, whose values have another type than their column", s.table.Name)
		}
		total += rows
	}
	if s.counts && total >= chunkRows {
		return s.checkCount(ctx, total)
	}
	return nil
}

func (s *side) checkCount(ctx context.Context, read int) error {
	count, err := s.db.Value(ctx, "SELECT count(*) FROM "+s.db.Kind.From(s.table))
	if err == nil && count != strconv.Itoa(read) {
		err = fmt.Errorf("%s has %s rows, but %d in the order of its key", s.table.Name, count, read)
	}
	return err
}

// order returns the columns by which the table is read, or nil. The compared key is best, as the other side has the same order.
func (s *side) order() []string {
	if s.indexed {
		return s.table.KeyOn(names(s.columns[:s.keyed])).Columns
	}
	for _, key := range s.table.Keys {
		if key.Sorted {
			return key.Columns
		}
	}
	return nil
}

// after returns the condition for the rows that follow a key.
func (s *side) after(columns, literals []string) (condition string) {
	if s.db.Kind != sqldb.MySQL {
		return "(" + s.db.Kind.QuoteAll(columns) + ") > (" + strings.Join(literals, ", ") + ")"
	}
	// MySQL uses no index for a comparison of rows.
	for i, name := range slices.Backward(columns) {
		if name = s.db.Kind.Quote(name); condition != "" {
			condition = " OR " + name + " = " + literals[i] + " AND (" + condition + ")"
		}
		condition = name + " > " + literals[i] + condition
	}
	return condition
}

// among returns a condition that holds at least for the rows with some keys. Each value is listed as it was read, and as the canonical
// form of the other side's. With several columns, the lists also select other combinations; in return every server uses its index.
func (s *side) among(own int, other *side, suspects []*suspect) string {
	terms := make([]string, s.keyed)
	for i, c := range s.columns[:s.keyed] {
		var literals []string
		for _, x := range suspects {
			if key := x.keys[own]; key != nil {
				literals = append(literals, s.db.Kind.Literal(c, key[i]))
				continue
			}
			for _, text := range s.spellings(i, other, x.keys[1-own][i]) {
				literals = append(literals, s.db.Kind.Literal(c, text))
			}
		}
		slices.Sort(literals)
		terms[i] = s.db.Kind.Quote(c.Name) + " IN (" + strings.Join(slices.Compact(literals), ", ") + ")"
	}
	return strings.Join(terms, " AND ")
}

// spellings returns how a column may have the value that the other side has as text.
func (s *side) spellings(column int, other *side, text []byte) [][]byte {
	own, theirs := s.columns[column], other.columns[column]
	if text == nil || s.db.Kind == other.db.Kind && own.Declared == theirs.Declared {
		return [][]byte{text}
	}
	canonical := other.forms[column]([]byte{}, text)
	if slices.Contains(s.uuids, column) && own.Class == sqldb.Text {
		return append(uuidSpellings(canonical), text)
	} else if raw, err := hex.DecodeString(strings.ReplaceAll(string(canonical), "-", "")); err == nil && slices.Contains(s.uuids, column) && own.Class == sqldb.Bytes {
		canonical = raw
	}
	switch {
	case own.Class == sqldb.Bytes && s.db.Kind == sqldb.PostgreSQL:
		return [][]byte{hex.AppendEncode([]byte(`\x`), canonical)}
	case own.Class == sqldb.Text:
		return [][]byte{canonical, text}
	}
	return [][]byte{canonical}
}

func names(columns []*sqldb.Column) []string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = c.Name
	}
	return list
}
