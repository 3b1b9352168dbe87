package rowcodec

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
)

// maxCachedSchema is the size of the largest schema of an envelope that is parsed only once.
const maxCachedSchema = 256 << 10

// jsonReader decodes JSON with or without the envelope.
type jsonReader struct {
	target    *Target
	envelopes cache[*envelope]
}

// envelope is what is known about the records that start with the same schema.
type envelope struct {
	head    []byte // all that precedes the payload
	binding *Binding
	direct  step
}

func (r *jsonReader) read(record []byte, at Pointer) error {
	if e := r.known(record); e != nil && record[len(record)-1] == '}' {
		payload := record[len(e.head) : len(record)-1]
		if rest, ok := e.direct(payload, at); ok && len(rest) == 0 {
			return nil
		}
		if json.Valid(payload) {
			return e.store(payload, at)
		}
	}
	v, err := connectjson.Parse(record)
	if r.isRawText(v, err) {
		reflect.NewAt(r.target.typ, at).Elem().SetString(string(record))
		return nil
	}
	if err != nil {
		return err
	}
	if row, ok := losslessValue(v); ok {
		return r.target.lossless.read(reflect.NewAt(r.target.typ, at).Elem(), row)
	}
	if object, _ := v.(map[string]any); isEnvelope(object) {
		return r.readEnvelope(record, at)
	}
	return r.target.Store(at, data.Value{Data: v})
}

func (r *jsonReader) known(record []byte) *envelope {
	for _, e := range r.envelopes.list() {
		if len(record) > len(e.head) && bytes.HasPrefix(record, e.head) {
			return e
		}
	}
	return nil
}

// isRawText reports whether a string is wanted and the record is one that StringConverter wrote.
func (r *jsonReader) isRawText(v any, err error) bool {
	switch v.(type) {
	case json.Number, bool:
	default:
		if err == nil {
			return false
		}
	}
	return r.target.typ.Kind() == reflect.String
}

func isEnvelope(object map[string]any) bool {
	schema, hasSchema := object["schema"]
	_, hasPayload := object["payload"]
	properties, _ := schema.(map[string]any)
	return len(object) == 2 && hasSchema && hasPayload && (schema == nil || properties["type"] != nil)
}

func (r *jsonReader) readEnvelope(record []byte, at Pointer) error {
	schema, payload, err := connectjson.Split(record)
	if err != nil {
		return err
	}
	head := slices.Concat([]byte(connectjson.BeforeSchema), schema, []byte(connectjson.BeforePayload))
	e := r.known(append(head, '}'))
	if e == nil {
		s, err := connectjson.Codec{}.ReadSchema(schema)
		if err != nil {
			return fmt.Errorf("schema: %w", err)
		}
		e = &envelope{head: head, binding: r.target.Bind(s), direct: func([]byte, Pointer) ([]byte, bool) { return nil, false }}
		if e.binding.Plan != nil {
			e.direct = compileJSON(e.binding.Plan)
		}
		if len(schema) <= maxCachedSchema {
			r.envelopes.add(e)
		}
	}
	return e.store(payload, at)
}

func (e *envelope) store(payload []byte, at Pointer) error {
	v, err := readPayload(e.binding.schema, payload)
	if err != nil {
		return errors.Join(e.binding.err, err)
	}
	return e.binding.Store(at, v)
}

func readPayload(s *data.Schema, payload []byte) (any, error) {
	if s == nil {
		return connectjson.Parse(payload)
	}
	return connectjson.Codec{}.Read(s, payload)
}

// step decodes the value at the start of b, in the compact form that converters write, and returns the rest.
type step func(b []byte, at Pointer) (rest []byte, ok bool)

func compileJSON(p *Plan) step {
	if p == nil {
		return skipValue
	}
	value := valueStep(p)
	null := p.Nullable && p.Schema.Optional
	return func(b []byte, at Pointer) ([]byte, bool) {
		if len(b) >= 4 && string(b[:4]) == "null" {
			return b[4:], null
		}
		return value(b, at)
	}
}

func valueStep(p *Plan) step {
	switch kind := p.Schema.Kind; {
	case isAny(p.typ), p.value != nil:
	case p.Columns != nil:
		return objectStep(p)
	case kind <= data.Int64:
		return integerStep(p)
	case kind == data.Float32:
		return floatStep(p, 32)
	case kind == data.Float64:
		return floatStep(p, 64)
	case kind == data.Bool:
		return func(b []byte, at Pointer) ([]byte, bool) {
			word, rest := token(b)
			return rest, (string(word) == "true" || string(word) == "false") && p.PutBool(p.Enter(at), word[0] == 't')
		}
	case kind == data.String:
		return textStep(p)
	case kind == data.Bytes:
		return bytesStep(p)
	}
	return p.generalStep
}

// generalStep takes the general path for one value.
func (p *Plan) generalStep(b []byte, at Pointer) ([]byte, bool) {
	rest, ok := skipValue(b, nil)
	if !ok {
		return nil, false
	}
	v, err := readPayload(p.Schema, b[:len(b)-len(rest)])
	var unchanged []string
	return rest, err == nil && p.store(at, v, &unchanged) == nil && unchanged == nil
}

func objectStep(p *Plan) step {
	keys, steps := make([]string, len(p.Columns)), make([]step, len(p.Columns))
	for i, c := range p.Columns {
		keys[i], steps[i] = ","+string(connectjson.AppendString(nil, p.Schema.Fields[i].Name))+":", compileJSON(c.Plan)
	}
	if len(keys) == 0 {
		return p.generalStep
	}
	keys[0] = "{" + keys[0][1:]
	return func(b []byte, at Pointer) (_ []byte, ok bool) {
		at = p.Enter(at)
		for i, key := range keys {
			if len(b) < len(key) || string(b[:len(key)]) != key {
				return nil, false
			}
			if b, ok = steps[i](b[len(key):], p.Columns[i].In(at)); !ok {
				return nil, false
			}
		}
		return bytes.CutPrefix(b, []byte("}"))
	}
}

func integerStep(p *Plan) step {
	bits := 4 << p.Schema.Kind
	return func(b []byte, at Pointer) ([]byte, bool) {
		word, rest := token(b)
		n, err := strconv.ParseInt(string(word), 10, bits)
		return rest, err == nil && p.PutInt(p.Enter(at), n)
	}
}

func floatStep(p *Plan, bits int) step {
	return func(b []byte, at Pointer) ([]byte, bool) {
		word, rest := token(b)
		f, err := strconv.ParseFloat(string(word), bits)
		return rest, err == nil && f-f == 0 && p.PutFloat(p.Enter(at), f)
	}
}

func textStep(p *Plan) step {
	return func(b []byte, at Pointer) ([]byte, bool) {
		text, rest, ok := plainString(b)
		if !ok {
			return p.generalStep(b, at)
		}
		return rest, p.PutText(p.Enter(at), text)
	}
}

func bytesStep(p *Plan) step {
	return func(b []byte, at Pointer) ([]byte, bool) {
		text, rest, ok := plainString(b)
		if !ok {
			return p.generalStep(b, at)
		}
		raw, err := base64.StdEncoding.AppendDecode(nil, text)
		return rest, err == nil && p.PutBytes(p.Enter(at), raw)
	}
}

// token splits b after a number or a literal.
func token(b []byte) (word, rest []byte) {
	for i, c := range b {
		if c == ',' || c == '}' {
			return b[:i], b[i:]
		}
	}
	return b, nil
}

// plainString splits b after a string, if that has no escapes.
func plainString(b []byte) (text, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != '"' {
		return nil, nil, false
	}
	var all byte
	for i, c := range b[1:] {
		if c == '"' {
			return b[1 : i+1], b[i+2:], all < utf8.RuneSelf || utf8.Valid(b[1:i+1])
		}
		if all |= c; c == '\\' || c < ' ' {
			break
		}
	}
	return nil, nil, false
}

// skipValue is the step for a column that no field reads.
func skipValue(b []byte, _ Pointer) ([]byte, bool) {
	if _, rest, ok := plainString(b); ok {
		return rest, true
	}
	end, depth, quoted := 0, 0, false
	for ; end < len(b) && (quoted || depth > 0 || b[end] != ',' && b[end] != '}'); end++ {
		switch c := b[end]; {
		case c == '\\':
			end++
		case c == '"':
			quoted = !quoted
		case !quoted:
			depth += nesting(c)
		}
	}
	end = min(end, len(b))
	return b[end:], json.Valid(b[:end])
}

func nesting(c byte) int {
	switch c {
	case '{', '[':
		return 1
	case '}', ']':
		return -1
	}
	return 0
}
