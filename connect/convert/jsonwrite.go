package convert

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
)

// append appends a value according to its schema, or to its Go type if s is nil.
func (c *jsonConverter) append(out []byte, s *plugin.Schema, data any) ([]byte, error) {
	if data == nil {
		switch {
		case s == nil:
			return append(out, "null"...), nil
		case s.Default != nil && c.defaults:
			return c.append(out, s, s.Default)
		case s.Optional:
			return append(out, "null"...), nil
		}
		return nil, fmt.Errorf("null for a required %v without a default", s.Kind)
	}
	switch x := data.(type) {
	case plugin.Struct:
		return c.appendStruct(out, s, x)
	case []any:
		return c.appendList(out, s, x)
	case map[string]any:
		return c.appendMap(out, s, x)
	case []plugin.Entry:
		return c.appendEntries(out, s, x)
	case plugin.Decimal:
		return c.appendDecimal(out, s, x)
	case time.Time:
		n, err := temporal(s, x)
		return strconv.AppendInt(out, n, 10), err
	}
	return appendScalar(out, data)
}

func appendScalar(out []byte, data any) ([]byte, error) {
	switch x := data.(type) {
	case string:
		return appendString(out, x), nil
	case int64:
		return strconv.AppendInt(out, x, 10), nil
	case int32:
		return strconv.AppendInt(out, int64(x), 10), nil
	case int16:
		return strconv.AppendInt(out, int64(x), 10), nil
	case int8:
		return strconv.AppendInt(out, int64(x), 10), nil
	case float64:
		return appendNumber(out, x, 64), nil
	case float32:
		return appendNumber(out, float64(x), 32), nil
	case bool:
		return strconv.AppendBool(out, x), nil
	case []byte:
		out = append(out, '"')
		return append(base64.StdEncoding.AppendEncode(out, x), '"'), nil
	}
	return nil, fmt.Errorf("%T is not a Connect data type", data)
}

// appendNumber appends a float. NaN and the infinities, which JSON cannot represent, become strings.
func appendNumber(out []byte, f float64, bits int) []byte {
	text := javaFloat(f, bits)
	if f != f || f-f != 0 {
		return append(append(append(out, '"'), text...), '"')
	}
	return append(out, text...)
}

func (c *jsonConverter) appendStruct(out []byte, s *plugin.Schema, fields plugin.Struct) ([]byte, error) {
	if s == nil || len(fields) != len(s.Fields) {
		return nil, fmt.Errorf("a struct of %d fields does not match its schema", len(fields))
	}
	out = append(out, '{')
	var err error
	for i, data := range fields {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(appendString(out, s.Fields[i].Name), ':')
		if out, err = c.append(out, s.Fields[i].Schema, data); err != nil {
			return nil, fmt.Errorf("field %s: %w", s.Fields[i].Name, err)
		}
	}
	return append(out, '}'), nil
}

func (c *jsonConverter) appendList(out []byte, s *plugin.Schema, list []any) ([]byte, error) {
	out = append(out, '[')
	var err error
	for i, data := range list {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = c.append(out, elem(s), data); err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return append(out, ']'), nil
}

// appendMap sorts the entries, so that equal maps serialize to equal bytes. Compaction relies on that for keys.
func (c *jsonConverter) appendMap(out []byte, s *plugin.Schema, m map[string]any) ([]byte, error) {
	out = append(out, '{')
	var err error
	for i, name := range slices.Sorted(maps.Keys(m)) {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(appendString(out, name), ':')
		if out, err = c.append(out, elem(s), m[name]); err != nil {
			return nil, fmt.Errorf("entry %s: %w", name, err)
		}
	}
	return append(out, '}'), nil
}

func (c *jsonConverter) appendEntries(out []byte, s *plugin.Schema, entries []plugin.Entry) ([]byte, error) {
	var keys *plugin.Schema
	if s != nil {
		keys = s.Key
	}
	out = append(out, '[')
	var err error
	for i, e := range entries {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = c.append(append(out, '['), keys, e.Key); err != nil {
			return nil, fmt.Errorf("key %d: %w", i, err)
		}
		if out, err = c.append(append(out, ','), elem(s), e.Value); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		out = append(out, ']')
	}
	return append(out, ']'), nil
}

func elem(s *plugin.Schema) *plugin.Schema {
	if s == nil {
		return nil
	}
	return s.Elem
}

func (c *jsonConverter) appendDecimal(out []byte, s *plugin.Schema, d plugin.Decimal) ([]byte, error) {
	if c.numeric || s == nil {
		return append(out, d.String()...), nil
	}
	raw, err := decimalBytes(s, d)
	if err != nil {
		return nil, err
	}
	return appendScalar(out, raw)
}

// appendString escapes a string exactly as Kafka Connect does, so that equal keys go to the same partition
// regardless of which one wrote them.
func appendString(out []byte, text string) []byte {
	const hex = "0123456789ABCDEF"
	out = append(out, '"')
	from := 0
	for i := 0; i < len(text); {
		b := text[i]
		if b >= utf8.RuneSelf {
			r, size := utf8.DecodeRuneInString(text[i:])
			if r == utf8.RuneError && size == 1 {
				out = append(append(out, text[from:i]...), "\uFFFD"...)
				from = i + 1
			}
			if high, low := utf16.EncodeRune(r); size == 4 {
				out = fmt.Appendf(append(out, text[from:i]...), `\u%04X\u%04X`, high, low)
				from = i + size
			}
			i += size
			continue
		}
		if b >= ' ' && b != '"' && b != '\\' {
			i++
			continue
		}
		out = append(out, text[from:i]...)
		switch b {
		case '"', '\\':
			out = append(out, '\\', b)
		case '\b':
			out = append(out, '\\', 'b')
		case '\f':
			out = append(out, '\\', 'f')
		case '\n':
			out = append(out, '\\', 'n')
		case '\r':
			out = append(out, '\\', 'r')
		case '\t':
			out = append(out, '\\', 't')
		default:
			out = append(out, '\\', 'u', '0', '0', hex[b>>4], hex[b&15])
		}
		i++
		from = i
	}
	return append(append(out, text[from:]...), '"')
}
