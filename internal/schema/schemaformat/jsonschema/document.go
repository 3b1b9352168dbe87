package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

const (
	// maxSubschemas bounds the objects and booleans of a schema with its references. The time to compile a schema
	// grows with the square of their number.
	maxSubschemas = 20_000
	// maxDigits bounds the length and the exponent of a number, because numbers are compared exactly.
	maxDigits = 2_000
)

// object is a JSON object that keeps the order of its keys.
type object struct {
	keys   []string
	values map[string]any
}

func newObject() *object { return &object{values: map[string]any{}} }

// set adds or replaces a member. A key that is repeated keeps its first position.
func (o *object) set(key string, v any) *object {
	if _, ok := o.values[key]; !ok {
		o.keys = append(o.keys, key)
	}
	o.values[key] = v
	return o
}

// get returns a member, or nil. The object may be nil.
func (o *object) get(key string) any {
	if o == nil {
		return nil
	}
	return o.values[key]
}

func (o *object) text(key string) string {
	s, _ := o.get(key).(string)
	return s
}

func (o *object) child(key string) *object {
	child, _ := o.get(key).(*object)
	return child
}

func (o *object) integer(key string) (int, bool) {
	number, _ := o.get(key).(json.Number)
	n, err := strconv.Atoi(string(number))
	return n, err == nil
}

// documentReader reads the documents of one schema, which share its limits.
type documentReader struct{ subschemas int }

func (r *documentReader) read(text string) (any, error) {
	if len(text) > schemaformat.MaxSize {
		return nil, fmt.Errorf("the schema has %d bytes and the limit is %d: make it smaller", len(text), schemaformat.MaxSize)
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	v, err := r.value(d, 0)
	var syntax *json.SyntaxError
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &syntax) {
		return nil, fmt.Errorf("the schema is not JSON near byte %d: %w", d.InputOffset(), err)
	}
	if err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the schema is not JSON: text follows its end")
	}
	return v, nil
}

func (r *documentReader) value(d *json.Decoder, depth int) (any, error) {
	if depth > schemaformat.MaxDepth {
		return nil, fmt.Errorf("the schema is nested more than %d levels deep: move parts of it to definitions", schemaformat.MaxDepth)
	}
	if r.subschemas > maxSubschemas {
		return nil, fmt.Errorf("the schema and its references have more than %d subschemas: make it smaller", maxSubschemas)
	}
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch token := token.(type) {
	case json.Number:
		return token, checkNumber(token)
	case bool:
		r.subschemas++
	case json.Delim:
		return r.container(d, token == '{', depth)
	}
	return token, nil
}

func (r *documentReader) container(d *json.Decoder, isObject bool, depth int) (any, error) {
	list := []any{}
	for d.More() {
		v, err := r.value(d, depth+1)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	if _, err := d.Token(); err != nil || !isObject {
		return list, err
	}
	r.subschemas++
	o := newObject()
	for member := range slices.Chunk(list, 2) {
		key, _ := member[0].(string)
		o.set(key, member[1])
	}
	return o, nil
}

func checkNumber(n json.Number) error {
	exponent, err := 0, error(nil)
	if i := strings.IndexAny(string(n), "eE"); i >= 0 {
		exponent, err = strconv.Atoi(string(n[i+1:]))
	}
	if err != nil || len(n) > maxDigits || exponent > maxDigits || exponent < -maxDigits {
		return fmt.Errorf("the number %.20s has more than %d digits: write it as a string", n, maxDigits)
	}
	return nil
}

// appendDocument prints compact JSON, with the keys as they came or sorted.
func appendDocument(dst []byte, v any, sorted bool) []byte {
	switch v := v.(type) {
	case *object:
		keys := v.keys
		if sorted {
			keys = slices.Sorted(slices.Values(keys))
		}
		dst = append(dst, '{')
		for i, key := range keys {
			dst = append(appendString(comma(dst, i), key), ':')
			dst = appendDocument(dst, v.values[key], sorted)
		}
		return append(dst, '}')
	case []any:
		dst = append(dst, '[')
		for i, item := range v {
			dst = appendDocument(comma(dst, i), item, sorted)
		}
		return append(dst, ']')
	case string:
		return appendString(dst, v)
	case json.RawMessage:
		return append(dst, v...)
	case nil:
		return append(dst, "null"...)
	}
	return fmt.Append(dst, v)
}

func comma(dst []byte, i int) []byte {
	if i > 0 {
		return append(dst, ',')
	}
	return dst
}

// appendString escapes only what JSON demands, as Java's printer does, so that both compute the same GUID.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		if r >= ' ' && r != '"' && r != '\\' {
			dst = utf8.AppendRune(dst, r)
		} else if i := strings.IndexRune("\"\\\b\f\n\r\t", r); i >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[i])
		} else {
			dst = fmt.Appendf(dst, `\u%04X`, r)
		}
	}
	return append(dst, '"')
}

// DecodePayload parses the JSON of a record. Numbers are json.Number, so that none loses digits.
func DecodePayload(payload []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("the record is not JSON: %w", err)
	}
	if len(bytes.TrimSpace(payload[d.InputOffset():])) > 0 {
		return nil, errors.New("the record is not JSON: text follows its end")
	}
	return v, checkPayload(v, 0)
}

// maxPayloadDepth bounds the nesting of a record, which a recursive schema does not.
const maxPayloadDepth = 500

func checkPayload(v any, depth int) error {
	if depth > maxPayloadDepth {
		return fmt.Errorf("the record is nested more than %d levels deep", maxPayloadDepth)
	}
	switch v := v.(type) {
	case json.Number:
		return checkNumber(v)
	case []any:
		for _, item := range v {
			if err := checkPayload(item, depth+1); err != nil {
				return err
			}
		}
	case map[string]any:
		for _, item := range v {
			if err := checkPayload(item, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}
