package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Object is a JSON object that keeps the order of its members. The other JSON values are nil, bool, json.Number,
// string and []any.
type Object []Member

// Member is one member of an Object.
type Member struct {
	Key   string
	Value any
}

// Get returns the value of a member, and reports whether it exists.
func (o Object) Get(key string) (any, bool) {
	for _, m := range o {
		if m.Key == key {
			return m.Value, true
		}
	}
	return nil, false
}

func (o Object) text(key string) (string, bool) {
	v, _ := o.Get(key)
	s, ok := v.(string)
	return s, ok
}

func (o Object) optional(key string) *string {
	if s, ok := o.text(key); ok {
		return &s
	}
	return nil
}

func (o Object) list(key string) ([]any, bool) {
	v, _ := o.Get(key)
	l, ok := v.([]any)
	return l, ok
}

func (o Object) without(keys ...string) Object {
	var rest Object
	for _, m := range o {
		if !slices.Contains(keys, m.Key) {
			rest = append(rest, m)
		}
	}
	return rest
}

func (o Object) index() map[string]any {
	index := make(map[string]any, len(o))
	for _, m := range o {
		index[m.Key] = m.Value
	}
	return index
}

func integer(v any, bits int) (int64, bool) {
	n, _ := v.(json.Number)
	i, err := strconv.ParseInt(string(n), 10, bits)
	return i, err == nil
}

// maxJSONDepth leaves room for the deepest type: an optional record takes four levels of JSON.
const maxJSONDepth = 5 * schemaformat.MaxDepth

var errTooDeep = fmt.Errorf("the nesting is deeper than the limit of %d levels", schemaformat.MaxDepth)

// parseJSON reads one JSON value. Like Java's parser, it allows comments.
func parseJSON(text []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(blankComments(text)))
	d.UseNumber()
	v, err := readJSON(d, 0)
	switch {
	case errors.Is(err, errTooDeep):
		return nil, err
	case errors.Is(err, io.EOF):
		return nil, errors.New("invalid JSON: the text ends too early")
	case err != nil:
		return nil, fmt.Errorf("invalid JSON near byte %d: %w", d.InputOffset(), err)
	}
	end := d.InputOffset()
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("invalid JSON: more text follows the value that ends at byte %d", end)
	}
	return v, nil
}

func readJSON(d *json.Decoder, depth int) (any, error) {
	if depth > maxJSONDepth {
		return nil, errTooDeep
	}
	token, err := d.Token()
	switch token {
	case json.Delim('{'):
		return readObject(d, depth)
	case json.Delim('['):
		list := []any{}
		for d.More() {
			v, err := readJSON(d, depth+1)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err = d.Token()
		return list, err
	}
	return token, err
}

// readObject keeps the first position and the last value of a repeated key, as Java does.
func readObject(d *json.Decoder, depth int) (any, error) {
	object, positions := Object{}, map[string]int{}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		key, _ := token.(string)
		v, err := readJSON(d, depth+1)
		if err != nil {
			return nil, err
		}
		if i, ok := positions[key]; ok {
			object[i].Value = v
			continue
		}
		positions[key] = len(object)
		object = append(object, Member{key, v})
	}
	_, err := d.Token()
	return object, err
}

// blankComments returns a copy of a text with spaces in place of its comments.
func blankComments(text []byte) []byte {
	text = bytes.Clone(text)
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == '/' && !quoted:
			n := commentLength(text[i:])
			if n == 0 {
				return text // invalid, as the decoder will report
			}
			copy(text[i:], bytes.Repeat([]byte{' '}, n))
		}
	}
	return text
}

func commentLength(text []byte) int {
	if bytes.HasPrefix(text, []byte("//")) {
		line, _, _ := bytes.Cut(text, []byte("\n"))
		return len(line)
	}
	if rest, ok := bytes.CutPrefix(text, []byte("/*")); ok {
		if end := bytes.Index(rest, []byte("*/")); end >= 0 {
			return end + len("/**/")
		}
	}
	return 0
}

// AppendJSON prints a JSON value as Jackson does.
func AppendJSON(dst []byte, v any) []byte {
	switch v := v.(type) {
	case bool:
		return strconv.AppendBool(dst, v)
	case string:
		return appendString(dst, v)
	case json.Number:
		if v == "-0" {
			return append(dst, '0')
		}
		if !strings.ContainsAny(string(v), ".eE") {
			return append(dst, v...)
		}
		f, _ := v.Float64() // infinite if out of range, as in Java
		return AppendJSON(dst, f)
	case float64:
		return appendDouble(dst, v)
	case []any:
		dst = append(dst, '[')
		for _, e := range v {
			dst = AppendJSON(comma(dst), e)
		}
		return append(dst, ']')
	case Object:
		dst = append(dst, '{')
		for _, m := range v {
			dst = AppendJSON(appendKey(dst, m.Key), m.Value)
		}
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

// comma separates the next element of an array or an object from the previous one, if there is one.
func comma(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '[' || last == '{' {
		return dst
	}
	return append(dst, ',')
}

func appendKey(dst []byte, key string) []byte { return append(appendString(comma(dst), key), ':') }

func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		dst = appendRune(dst, r)
	}
	return append(dst, '"')
}

func appendRune(dst []byte, r rune) []byte {
	if r >= ' ' && r != '"' && r != '\\' {
		return utf8.AppendRune(dst, r)
	}
	if i := strings.IndexRune("\"\\\b\t\n\f\r", r); i >= 0 {
		return append(dst, '\\', `"\btnfr`[i])
	}
	return fmt.Appendf(dst, `\u%04X`, r)
}

// appendDouble prints a number as Java's Double.toString does. JSON has no NaN and no infinity, so they are strings.
func appendDouble(dst []byte, f float64) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case size == 0 || size >= 1e-3 && size < 1e7:
		return append(dst, withPoint(strconv.FormatFloat(f, 'f', -1, 64))...)
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	if !strings.Contains(digits, ".") { // Java prints at least two digits, and the closest two
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'e', 1, 64), "e")
	}
	e, _ := strconv.Atoi(exponent)
	return fmt.Appendf(dst, "%sE%d", digits, e)
}

func withPoint(digits string) string {
	if strings.Contains(digits, ".") {
		return digits
	}
	return digits + ".0"
}

// excerpt shows a JSON value in a message.
func excerpt(v any) string {
	switch v.(type) {
	case Object:
		return "an object"
	case []any:
		return "an array"
	}
	if s, ok := v.(string); ok {
		return fmt.Sprintf("%.60q", s)
	}
	return fmt.Sprintf("%.60s", AppendJSON(nil, v))
}
