package value

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/readable"
)

// The form of a jsonb is any valid text of it, so that a column needs no conversion. What jsonb does not keep, such as spaces, the order of
// keys and all but the last of equal ones, is ignored wherever a form is read.

// maxJSONDepth bounds the work on a document, since each level reads those below it.
const maxJSONDepth = 500

// goodEscapes matches a document without a NUL character and without half of a surrogate pair.
var goodEscapes = regexp.MustCompile(`(?i)^(?:[^\\]|\\[^u]|\\u(?:0{0,3}[1-9a-c]|0{1,3}d|0{0,3}[ef]|d[0-7]|d[89ab]..\\ud[c-f]))*$`)

func parseJSON(t Type, text string) (Value, error) {
	if !json.Valid([]byte(text)) || t == JSONB && strings.Contains(text, `\u`) && !goodEscapes.MatchString(text) {
		return Value{}, errSyntax
	}
	return OfText(text), nil
}

// TrimJSON returns a document without the spaces around it.
func TrimJSON(text string) []byte { return []byte(strings.Trim(text, " \t\r\n")) }

// Member is a member of an object.
type Member struct {
	Key   string
	Value []byte
}

// Members returns the members of an object, for jsonb without repeated keys and in its order.
func Members(t Type, object []byte) (members []Member) {
	last := map[string][]byte{}
	for key, v := range readable.Members(object) {
		members, last[string(key)] = append(members, Member{string(key), v}), v
	}
	if t != JSONB {
		return members
	}
	members = members[:0]
	for _, key := range slices.SortedFunc(maps.Keys(last), func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }) {
		members = append(members, Member{key, last[key]})
	}
	return members
}

// JSONKind returns what jsonb_typeof does.
func JSONKind(text []byte) string {
	switch text[0] {
	case 'n':
		return "null"
	case '"':
		return "string"
	case 't', 'f':
		return "boolean"
	case '[':
		return "array"
	case '{':
		return "object"
	}
	return "number"
}

// JSONText returns what ->> makes of a part of a document that is not null.
func JSONText(t Type, text []byte) (_ string, err error) {
	if text[0] == '"' {
		text, _ = readable.Unquote(text)
	} else if t == JSONB {
		text, err = AppendJSONB(nil, text)
	}
	return string(text), err
}

// AppendJSONB appends a document as PostgreSQL prints a jsonb.
func AppendJSONB(dst, text []byte) ([]byte, error) {
	return appendJSONB(dst, bytes.Trim(text, " \t\r\n"), 0)
}

func appendJSONB(dst, text []byte, depth int) (_ []byte, err error) {
	var members []Member
	switch JSONKind(text) {
	case "string":
		unquoted, _ := readable.Unquote(text)
		return AppendJSONString(dst, string(unquoted)), nil
	case "number":
		n, err := Numeric.Parse(string(text))
		if err != nil {
			return nil, err
		}
		return append(dst, formatNumeric(n.Text)...), nil
	case "object":
		members = Members(JSONB, text)
	case "array":
		for element := range readable.Elements(text) {
			members = append(members, Member{Value: element})
		}
	default:
		return append(dst, text...), nil
	}
	if dst = append(dst, text[0]); depth == maxJSONDepth {
		return nil, fmt.Errorf("a JSON document has more than %d levels", maxJSONDepth)
	}
	for i, m := range members {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		if text[0] == '{' {
			dst = append(AppendJSONString(dst, m.Key), ": "...)
		}
		if dst, err = appendJSONB(dst, m.Value, depth+1); err != nil {
			return nil, err
		}
	}
	return append(dst, text[len(text)-1]), nil
}

// AppendJSONString appends a string with the escapes that PostgreSQL writes.
func AppendJSONString(dst []byte, text string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(text) {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[i])
		} else if c < ' ' {
			dst = fmt.Appendf(dst, `\u%04x`, c)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// CompareJSON orders two jsonb documents. At the top, and only there, an empty array precedes all else.
func CompareJSON(a, b []byte) int {
	a, b = bytes.Trim(a, " \t\r\n"), bytes.Trim(b, " \t\r\n")
	rank := func(text []byte) int {
		if text[0] == '[' && len(bytes.Trim(text[1:], " \t\r\n")) == 1 {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), compareJSON(a, b))
}

func compareJSON(a, b []byte) int {
	const kinds = "null string number boolean array object"
	kind := JSONKind(a)
	if order := cmp.Compare(strings.Index(kinds, kind), strings.Index(kinds, JSONKind(b))); order != 0 || bytes.Equal(a, b) {
		return order
	}
	switch kind {
	case "string":
		x, _ := readable.Unquote(a)
		y, _ := readable.Unquote(b)
		return bytes.Compare(x, y)
	case "number":
		x, errX := Numeric.Parse(string(a))
		if y, errY := Numeric.Parse(string(b)); errX == nil && errY == nil {
			return Numeric.Compare(x, y)
		}
	case "array":
		x, y := slices.Collect(readable.Elements(a)), slices.Collect(readable.Elements(b))
		return cmp.Or(cmp.Compare(len(x), len(y)), slices.CompareFunc(x, y, compareJSON))
	case "object":
		x, y := Members(JSONB, a), Members(JSONB, b)
		return cmp.Or(cmp.Compare(len(x), len(y)),
			slices.CompareFunc(x, y, func(m, n Member) int { return cmp.Or(strings.Compare(m.Key, n.Key), compareJSON(m.Value, n.Value)) }))
	}
	return bytes.Compare(a, b)
}
