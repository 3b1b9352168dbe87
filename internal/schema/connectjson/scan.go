package connectjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"unicode/utf8"

	"github.com/weirstream/weir/schema/data"
)

const whiteSpace = " \t\r\n"

// Template reads envelopes that differ from an earlier one only in their payload, without parsing the schema again.
// The zero value reads none.
type Template struct {
	Schema *data.Schema
	codec  Codec
	prefix []byte // all that precedes the payload
}

// TemplateOf returns the template of an envelope, given its payload as [Split] returns it and its schema.
func (c Codec) TemplateOf(text, payload []byte, s *data.Schema) Template {
	prefix := text
	for _, end := range [][]byte{[]byte("}"), payload} {
		var ok bool
		if prefix, ok = bytes.CutSuffix(bytes.TrimRight(prefix, whiteSpace), end); !ok {
			return Template{}
		}
	}
	if !bytes.HasSuffix(bytes.TrimRight(prefix, whiteSpace+":"), []byte(`"payload"`)) || repeatsName(s) {
		return Template{}
	}
	return Template{s, c, bytes.Clone(prefix)}
}

// repeatsName reports whether a struct has two fields of one name, which [scanner.fields] could give different values.
func repeatsName(s *data.Schema) bool {
	if s == nil {
		return false
	}
	names := make(map[string]bool, len(s.Fields))
	for _, f := range s.Fields {
		if names[f.Name] || repeatsName(f.Schema) {
			return true
		}
		names[f.Name] = true
	}
	return false
}

// Read returns the payload of an envelope. If ok is false, [Split] and [Codec.Read] give the result or the error.
func (t *Template) Read(text []byte) (v any, ok bool) {
	if t.prefix == nil || !bytes.HasPrefix(text, t.prefix) {
		return nil, false
	}
	sc := scanner{codec: t.codec, text: text, at: len(t.prefix)}
	v, ok = sc.typed(t.Schema, 0)
	return v, ok && sc.take('}') && sc.done()
}

// scanner reads valid JSON in one pass. It explains no failure: callers then use encoding/json, whose result counts.
type scanner struct {
	codec Codec
	text  []byte
	at    int
}

// maxDepth is the deepest nesting that a scanner reads.
const maxDepth = 32

// peek skips white space and returns the next byte, or 0 at the end.
func (sc *scanner) peek() byte {
	for ; sc.at < len(sc.text); sc.at++ {
		if b := sc.text[sc.at]; b > ' ' || b != ' ' && b != '\n' && b != '\t' && b != '\r' {
			return b
		}
	}
	return 0
}

func (sc *scanner) done() bool { return sc.peek() == 0 && sc.at == len(sc.text) }

// take consumes b if it is the next token.
func (sc *scanner) take(b byte) bool {
	if sc.peek() != b {
		return false
	}
	sc.at++
	return true
}

// typed reads a value as [Codec.typed] would convert it, and avoids the intermediate form for the common cases.
func (sc *scanner) typed(s *data.Schema, depth int) (any, bool) {
	start := sc.at
	if v, ok := sc.direct(s, depth); ok {
		return v, true
	}
	sc.at = start
	v, ok := sc.value(depth)
	if !ok {
		return nil, false
	}
	v, err := sc.codec.typed(s, v)
	return v, err == nil
}

func (sc *scanner) direct(s *data.Schema, depth int) (any, bool) {
	if s == nil {
		return nil, false
	}
	switch s.Name {
	case data.DecimalName:
		return sc.decimal(s)
	case data.TimestampName:
		n, ok := sc.integer(64)
		return fromTemporal(s, n), ok
	case data.DateName, data.TimeName:
		n, ok := sc.integer(32)
		return fromTemporal(s, n), ok
	}
	switch s.Kind {
	case data.Object:
		return sc.fields(s, depth)
	case data.Int64:
		return sc.integer(64)
	case data.Int32:
		n, ok := sc.integer(32)
		return int32(n), ok
	case data.Float64:
		number := sc.number()
		if number == nil {
			return nil, false
		}
		f, err := strconv.ParseFloat(string(number), 64)
		return f, err == nil
	default:
		return nil, false
	}
}

// fields reads an object that has exactly the fields of a struct, in their order.
func (sc *scanner) fields(s *data.Schema, depth int) (any, bool) {
	if depth >= maxDepth || !sc.take('{') {
		return nil, false
	}
	fields := make(data.Struct, len(s.Fields))
	for i := range s.Fields {
		if i > 0 && !sc.take(',') {
			return nil, false
		}
		name, ok := sc.quoted()
		if !ok || string(name) != s.Fields[i].Name || !sc.take(':') {
			return nil, false
		}
		if fields[i], ok = sc.typed(s.Fields[i].Schema, depth+1); !ok {
			return nil, false
		}
	}
	return fields, sc.take('}')
}

func (sc *scanner) integer(bits int) (int64, bool) {
	number := sc.number()
	if number == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(string(number), 10, bits)
	return n, err == nil
}

func (sc *scanner) decimal(s *data.Schema) (any, bool) {
	text, ok := sc.quoted()
	if !ok {
		return nil, false
	}
	var buffer [32]byte
	raw, err := base64.StdEncoding.AppendDecode(buffer[:0], text)
	if err != nil {
		return nil, false
	}
	d, err := decimalOf(s, raw)
	return d, err == nil
}

// value reads any value, as [Parse] returns it.
func (sc *scanner) value(depth int) (any, bool) {
	switch sc.peek() {
	case '"':
		text, ok := sc.quoted()
		return string(text), ok
	case '{':
		return sc.object(depth)
	case '[':
		return sc.array(depth)
	case 't':
		return true, sc.word("true")
	case 'f':
		return false, sc.word("false")
	case 'n':
		return nil, sc.word("null")
	}
	number := sc.number()
	return json.Number(number), number != nil
}

func (sc *scanner) word(w string) bool {
	start := sc.at
	sc.at = min(start+len(w), len(sc.text))
	return string(sc.text[start:sc.at]) == w
}

func (sc *scanner) object(depth int) (any, bool) {
	sc.at++
	object := map[string]any{}
	for !sc.take('}') {
		if depth >= maxDepth || len(object) > 0 && !sc.take(',') {
			return nil, false
		}
		name, ok := sc.quoted()
		if !ok || !sc.take(':') {
			return nil, false
		}
		if object[string(name)], ok = sc.value(depth + 1); !ok {
			return nil, false
		}
	}
	return object, true
}

func (sc *scanner) array(depth int) (any, bool) {
	sc.at++
	list := []any{}
	for !sc.take(']') {
		if depth >= maxDepth || len(list) > 0 && !sc.take(',') {
			return nil, false
		}
		v, ok := sc.value(depth + 1)
		if !ok {
			return nil, false
		}
		list = append(list, v)
	}
	return list, true
}

// quoted reads a string and returns its content, which may be a part of the text.
func (sc *scanner) quoted() ([]byte, bool) {
	if !sc.take('"') {
		return nil, false
	}
	text, start, plain, bits := sc.text, sc.at, true, byte(0)
	for i := start; i < len(text); i++ {
		switch b := text[i]; {
		case b == '"':
			sc.at = i + 1
			if plain && (bits < utf8.RuneSelf || utf8.Valid(text[start:i])) {
				return text[start:i], true
			}
			var unquoted string
			err := json.Unmarshal(text[start-1:i+1], &unquoted)
			return []byte(unquoted), err == nil
		case b == '\\':
			plain = false
			i++
		case b < ' ':
			return nil, false
		default:
			bits |= b
		}
	}
	return nil, false
}

// number reads a number, and returns nil if there is none.
func (sc *scanner) number() []byte {
	sc.peek()
	start := sc.at
	sc.either('-', '-')
	ok := sc.either('0', '0') || sc.digits()
	if ok && sc.either('.', '.') {
		ok = sc.digits()
	}
	if ok && sc.either('e', 'E') {
		sc.either('+', '-')
		ok = sc.digits()
	}
	if !ok {
		return nil
	}
	return sc.text[start:sc.at]
}

// either consumes the next byte if it is a or b.
func (sc *scanner) either(a, b byte) bool {
	if sc.at == len(sc.text) || sc.text[sc.at] != a && sc.text[sc.at] != b {
		return false
	}
	sc.at++
	return true
}

func (sc *scanner) digits() bool {
	start := sc.at
	for sc.at < len(sc.text) && sc.text[sc.at]-'0' <= 9 {
		sc.at++
	}
	return sc.at > start
}
