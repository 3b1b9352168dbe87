// Package mysqljson carries the documents of MySQL's type JSON from one server to another.
//
// Their text is not enough. The server's parser of JSON misrounds some doubles, reads the decimal 1.50 as the double 1.5, and leaves a
// date a string. Its parser of SQL does none of that. So a document is written as its text, in which JSON_REPLACE then sets those values.
package mysqljson

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Types lists the values of a document that have a type of SQL, by their positions in its text, as in "6:DECIMAL,17:DATE,".
type Types string

// The types, as JSON_TYPE names them.
const (
	Decimal   = "DECIMAL"
	Date      = "DATE"
	Time      = "TIME"
	DateTime  = "DATETIME"
	Timestamp = "TIMESTAMP"
	Unsigned  = "UNSIGNED INTEGER" // only below [FirstUnsigned]
	Signed    = "INTEGER"          // only from there on
)

// FirstUnsigned is the lowest integer that the parser of JSON takes for an unsigned one.
const FirstUnsigned = 1 << 32

// AppendType appends an entry of [Types].
func AppendType(types []byte, position int, name string) []byte {
	return fmt.Appendf(types, "%d:%s,", position, name)
}

func (t Types) parse() map[int]string {
	if t == "" {
		return nil
	}
	types := map[int]string{}
	for entry := range strings.SplitSeq(string(t), ",") {
		position, name, _ := strings.Cut(entry, ":")
		if at, err := strconv.Atoi(position); err == nil {
			types[at] = name
		}
	}
	return types
}

// Listing returns the expression that lists the values of a column whose types JSON lacks, or is NULL. Equal documents have equal listings.
//
// It looks at each value only if there may be such a one. A time or a blob differs from its text, but a number shows no sign of its type.
func Listing(column string) string {
	return fmt.Sprintf("COALESCE(/*!80014 IF(%s = CAST(CAST(%[1]s AS CHAR) AS JSON) AND JSON_STORAGE_SIZE(%[1]s) = JSON_STORAGE_SIZE(CAST(%[1]s AS CHAR)) "+
		"AND CAST(%[1]s AS CHAR) NOT REGEXP '[0-9]([],}]|$)', NULL, "+
		"(SELECT JSON_ARRAYAGG(CONCAT(weir_number, ':', JSON_TYPE(weir_value))) "+
		"FROM JSON_TABLE(JSON_EXTRACT(JSON_ARRAY(%[1]s), '$**.*', '$**[*]'), '$[*]' COLUMNS (weir_number FOR ORDINALITY, weir_value JSON PATH '$')) weir_values "+
		"WHERE JSON_TYPE(weir_value) IN ('%s', '%s', '%s', '%s', '%s', 'BLOB', 'BIT', 'OPAQUE', IF(weir_value < %d, '%s', '%s')))), */ NULL)",
		column, Decimal, Date, Time, DateTime, Timestamp, int64(FirstUnsigned), Unsigned, Signed)
}

// Locate finds the values of a [Listing] in the document's text.
func Locate(text, listing []byte) Types {
	var entries []string
	if len(listing) == 0 || json.Unmarshal(listing, &entries) != nil {
		return ""
	}
	positions, names := listedPositions(text), map[int]string{}
	for number, name := range Types(strings.Join(entries, ",")).parse() {
		if number >= 1 && number <= len(positions) && slices.Contains([]string{Decimal, Date, Time, DateTime, Timestamp, Unsigned, Signed}, name) {
			names[positions[number-1]] = name
		}
	}
	var types []byte
	for _, at := range slices.Sorted(maps.Keys(names)) {
		types = AppendType(types, at, names[at])
	}
	return Types(types)
}

// listedPositions returns the positions of all values in the order in which [Listing] numbers them: the members of each object, then the
// document, and then the elements of each array. The objects and the arrays are in the order in which they begin.
func listedPositions(text []byte) []int {
	type container struct {
		isObject bool
		values   []int
	}
	all := []*container{{}}
	open := slices.Clone(all)
	for d := jsontext.NewDecoder(bytes.NewReader(text)); ; {
		at := len(text) - len(bytes.TrimLeft(text[d.InputOffset():], " \t\r\n,:"))
		_, count := d.StackIndex(d.StackDepth())
		token, err := d.ReadToken()
		if err != nil {
			break
		}
		switch kind, parent := token.Kind(), open[len(open)-1]; {
		case kind == '}' || kind == ']':
			open = open[:len(open)-1]
		case parent.isObject && count%2 == 0: // a name
		default:
			if parent.values = append(parent.values, at); kind == '{' || kind == '[' {
				all = append(all, &container{isObject: kind == '{'})
				open = append(open, all[len(all)-1])
			}
		}
	}
	var members, elements []int
	for _, c := range all {
		if c.isObject {
			members = append(members, c.values...)
		} else {
			elements = append(elements, c.values...)
		}
	}
	return append(members, elements...)
}

// Replacements returns the arguments of JSON_REPLACE that follow a document's text, each after a comma, or "" if the text suffices.
// The text must be valid JSON. The result is ASCII, and has no question mark.
func Replacements(text []byte, types Types) string {
	var out []byte
	names := types.parse()
	walk(text, func(path []step, from, to int) {
		if literal := exactLiteral(text[from:to], names[from]); literal != "" {
			out = append(append(hex.AppendEncode(append(out, ",_utf8mb4 x'"...), formatPath(path)), "',"...), literal...)
		}
	})
	if out != nil && !jsontext.Value(text).IsValid() { // it has a name twice, and a path would mean the other member
		return ""
	}
	return string(out)
}

// step is a part of a path: the name of a member in its quotes, or else an index.
type step struct {
	name     []byte
	index    int
	isObject bool
}

// walk calls visit with the path and the position of each number and string.
func walk(text []byte, visit func(path []step, from, to int)) {
	path := make([]step, 0, 8)
	for i := 0; i < len(text); i++ {
		switch c, last := text[i], len(path)-1; c {
		case '{', '[':
			path = append(path, step{isObject: c == '{'})
		case '}', ']':
			path = path[:last]
		case ',':
			path[last].index, path[last].name = path[last].index+1, nil
		case '"':
			end := endOfString(text, i)
			if last >= 0 && path[last].isObject && path[last].name == nil {
				path[last].name = text[i:end]
			} else {
				visit(path, i, end)
			}
			i = end - 1
		case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
			end := len(text) - len(bytes.TrimLeft(text[i:], "0123456789+-.eE"))
			visit(path, i, end)
			i = end - 1
		}
	}
}

func endOfString(text []byte, quote int) int {
	i := quote + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

func formatPath(path []step) []byte {
	out := []byte{'$'}
	for _, s := range path {
		if s.isObject {
			out = append(append(out, '.'), s.name...)
		} else {
			out = append(strconv.AppendInt(append(out, '['), int64(s.index), 10), ']')
		}
	}
	return out
}

// exactLiteral returns SQL for a number or a string, or "" if the parser of JSON reads it as it is.
func exactLiteral(value []byte, name string) string {
	switch isDigits := len(bytes.Trim(value, "0123456789")) == 0; {
	case isDigits && name == Unsigned:
		return "CAST(" + string(value) + " AS UNSIGNED)"
	case isDigits && name == Signed:
		return "CAST(" + string(value) + " AS SIGNED)"
	case value[0] != '"':
		return exactNumber(string(value), name == Decimal)
	}
	content := value[1 : len(value)-1]
	if len(bytes.Trim(content, "0123456789-:. ")) > 0 {
		return ""
	}
	switch name {
	case Date:
		return fmt.Sprintf("CAST('%s' AS DATE)", content)
	case Time, DateTime:
		return fmt.Sprintf("CAST('%s' AS %s(6))", content, name)
	case Timestamp:
		return fmt.Sprintf(asTimestamp, content)
	}
	return ""
}

// asTimestamp has a column, since no cast gives that type. A time that the session's zone lacks would change, and stays a DATETIME.
const asTimestamp = `(SELECT IF(weir_time = '%s', CAST(weir_time AS JSON), CAST(CAST('%[1]s' AS DATETIME(6)) AS JSON)) ` +
	`FROM JSON_TABLE('"%[1]s"', '$' COLUMNS (weir_time TIMESTAMP(6) PATH '$')) weir_times)`

// IsDecimal reports whether a DECIMAL can hold a number of JSON as it is written.
func IsDecimal(number string) bool {
	const maxDigits, maxScale = 65, 30
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(number, "-"), ".")
	return !strings.ContainsAny(number, "eE") && len(whole)+len(fraction) <= maxDigits && len(fraction) <= maxScale
}

func exactNumber(text string, isDecimal bool) string {
	const exactDigits = 15 // a quotient of two exact doubles is rounded correctly
	whole, fraction, hasPoint := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	_, notSigned := strconv.ParseInt(text, 10, 64)
	switch {
	case strings.ContainsAny(text, "eE"):
		return text
	case !IsDecimal(text):
		return text + "e0"
	case isDecimal:
		return fmt.Sprintf("CAST(%s AS DECIMAL(%d,%d))", text, len(whole)+len(fraction), len(fraction))
	case notSigned == nil:
		return ""
	case !hasPoint:
		return text
	}
	double, _ := strconv.ParseFloat(text, 64) // it has few enough digits
	switch shortest := strconv.FormatFloat(double, 'f', -1, 64); {
	case text != shortest && text != shortest+".0":
		return text // only a decimal prints so
	case len(text) > exactDigits:
		return text + "e0"
	}
	return ""
}
