package connectjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/slab"
	"github.com/weirstream/weir/schema/data"
)

const whiteSpace = " \t\r\n"

// Template reads envelopes that differ from an earlier one only in their payload, without parsing the schema again.
// The zero value reads none.
type Template struct {
	Schema *data.Schema
	codec  Codec
	prefix []byte // all that precedes the payload

	reader *reader // nil until Prepare
	values *slab.Values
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
	return Template{Schema: s, codec: c, prefix: bytes.Clone(prefix)}
}

// Prepare makes later reads faster, and has v make their values. The template is then no longer safe for concurrent use.
func (t *Template) Prepare(v *slab.Values) {
	if t.reader == nil {
		t.reader, t.values = new(newReader(t.Schema, 0)), v
	}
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
	sc := scanner{jsontext.Scanner{In: text, Pos: len(t.prefix)}, t.codec}
	if t.reader == nil {
		v, ok = sc.typed(t.Schema, 0)
	} else {
		t.values.BeginRow(len(text) - len(t.prefix))
		v, ok = t.reader.read(&sc, t.values, 0)
	}
	return v, ok && sc.Token('}') && sc.AtEnd()
}

// scanner reads valid JSON in one pass. It explains no failure: callers then use encoding/json, whose result counts.
type scanner struct {
	jsontext.Scanner
	codec Codec
}

// maxDepth is the deepest nesting that a scanner reads.
const maxDepth = 32

// typed reads a value as [Codec.typed] would convert it, and avoids the intermediate form for the common cases.
func (sc *scanner) typed(s *data.Schema, depth int) (any, bool) {
	start := sc.Pos
	if v, ok := sc.direct(s, depth); ok {
		return v, true
	}
	sc.Pos = start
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
		number := sc.Number()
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
	if depth >= maxDepth || !sc.Token('{') {
		return nil, false
	}
	fields := make(data.Struct, len(s.Fields))
	for i := range s.Fields {
		if i > 0 && !sc.Token(',') {
			return nil, false
		}
		name, ok := sc.Key()
		if !ok || string(name) != s.Fields[i].Name {
			return nil, false
		}
		if fields[i], ok = sc.typed(s.Fields[i].Schema, depth+1); !ok {
			return nil, false
		}
	}
	return fields, sc.Token('}')
}

func (sc *scanner) integer(bits int) (int64, bool) {
	number := sc.Number()
	if number == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(string(number), 10, bits)
	return n, err == nil
}

func (sc *scanner) decimal(s *data.Schema) (any, bool) {
	text, ok := sc.Text()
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
	switch sc.Peek() {
	case '"':
		text, ok := sc.Text()
		return string(text), ok
	case '{':
		return sc.object(depth)
	case '[':
		return sc.array(depth)
	case 't':
		return true, sc.Literal("true")
	case 'f':
		return false, sc.Literal("false")
	case 'n':
		return nil, sc.Literal("null")
	}
	number := sc.Number()
	return json.Number(number), number != nil
}

func (sc *scanner) object(depth int) (any, bool) {
	sc.Pos++
	object := map[string]any{}
	for !sc.Token('}') {
		if depth >= maxDepth || len(object) > 0 && !sc.Token(',') {
			return nil, false
		}
		key, ok := sc.Key()
		if !ok {
			return nil, false
		}
		name := string(key) // reading the value may overwrite key
		if object[name], ok = sc.value(depth + 1); !ok {
			return nil, false
		}
	}
	return object, true
}

func (sc *scanner) array(depth int) (any, bool) {
	sc.Pos++
	list := []any{}
	for !sc.Token(']') {
		if depth >= maxDepth || len(list) > 0 && !sc.Token(',') {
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
