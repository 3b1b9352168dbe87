package connectjson

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/weirstream/weir/schema/data"
)

// Schemaless converts parsed JSON that has no schema to Connect data.
func Schemaless(v any) (_ any, err error) {
	switch x := v.(type) {
	case json.Number:
		return schemalessNumber(string(x))
	case []any:
		for i := range x {
			if x[i], err = Schemaless(x[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range x {
			if x[name], err = Schemaless(x[name]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// schemalessNumber returns an int64 or a float64 if that keeps every digit, and otherwise a Decimal. A float
// keeps the digits of its shortest decimal form.
func schemalessNumber(text string) (any, error) {
	if isInteger(text) {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n, nil
		}
		return data.ParseDecimal(text)
	}
	f, err := strconv.ParseFloat(text, 64)
	var buffer [32]byte
	if err == nil && sameDigits(text, string(strconv.AppendFloat(buffer[:0], f, 'e', -1, 64))) {
		return f, nil
	}
	return data.ParseDecimal(text)
}

// sameDigits reports whether two numbers have the same significant digits.
func sameDigits(a, b string) bool {
	significant := func(number string) string {
		if i := strings.IndexAny(number, "eE"); i >= 0 {
			number = number[:i]
		}
		return strings.Trim(number, "-0.")
	}
	for a, b = significant(a), significant(b); a != "" && b != ""; a, b = a[1:], b[1:] {
		if a, b = strings.TrimPrefix(a, "."), strings.TrimPrefix(b, "."); a[0] != b[0] {
			return false
		}
	}
	return a == b
}

func isInteger(number string) bool {
	for i := range len(number) {
		if b := number[i]; b == '.' || b == 'e' || b == 'E' {
			return false
		}
	}
	return true
}

// typed converts parsed JSON to the types that a schema specifies.
func (c Codec) typed(s *data.Schema, v any) (any, error) {
	if s == nil {
		return Schemaless(v)
	}
	if v == nil {
		switch {
		case s.Default != nil && (c.Defaults || !s.Optional):
			return s.Default, nil
		case s.Optional:
			return nil, nil
		}
		return nil, fmt.Errorf("null for a required %v", s.Kind)
	}
	switch s.Name {
	case data.DecimalName:
		return readDecimal(s, v)
	case data.DateName, data.TimeName, data.TimestampName:
		n, err := integer(v, map[bool]int{true: 64, false: 32}[s.Name == data.TimestampName])
		return fromTemporal(s, n), err
	}
	switch s.Kind {
	case data.Object:
		return c.typedStruct(s, v)
	case data.List:
		return c.typedList(s, v)
	case data.Map:
		return c.typedMap(s, v)
	default:
		return typedScalar(s.Kind, v)
	}
}

func typedScalar(kind data.Kind, v any) (any, error) {
	switch kind {
	case data.Int8:
		n, err := integer(v, 8)
		return int8(n), err
	case data.Int16:
		n, err := integer(v, 16)
		return int16(n), err
	case data.Int32:
		n, err := integer(v, 32)
		return int32(n), err
	case data.Int64:
		return integer(v, 64)
	case data.Float32:
		f, err := float(v, 32)
		return float32(f), err
	case data.Float64:
		return float(v, 64)
	case data.Bool:
		if b, ok := v.(bool); ok {
			return b, nil
		}
	case data.String:
		if text, ok := v.(string); ok {
			return text, nil
		}
	case data.Bytes:
		if text, ok := v.(string); ok {
			return base64.StdEncoding.DecodeString(text)
		}
	default: // not a scalar
	}
	return nil, mismatch(kind.String(), v)
}

func mismatch(want string, v any) error {
	text, _ := json.Marshal(v)
	return fmt.Errorf("%.60s does not match the schema type %s", text, want)
}

// integer parses an integer of the given width. It rejects one that overflows, which Kafka's converter would
// silently truncate.
func integer(v any, bits int) (int64, error) {
	number, ok := v.(json.Number)
	if !ok {
		return 0, mismatch("integer", v)
	}
	if n, err := strconv.ParseInt(string(number), 10, bits); err == nil {
		return n, nil
	}
	if d, err := data.ParseDecimal(string(number)); err == nil { // 1.0 and 1e3 are integers too
		if d, exact := d.Rescale(0); exact && d.Unscaled.IsInt64() && d.Unscaled.BitLen() < bits {
			return d.Unscaled.Int64(), nil
		}
	}
	return 0, fmt.Errorf("%s is not a valid int%d", number, bits)
}

func float(v any, bits int) (float64, error) {
	switch x := v.(type) {
	case json.Number:
		f, err := strconv.ParseFloat(string(x), bits)
		if err != nil {
			return 0, fmt.Errorf("%s is not a valid float%d", x, bits)
		}
		return f, nil
	case string: // JSON cannot represent these as numbers
		switch x {
		case "NaN":
			return math.NaN(), nil
		case "Infinity":
			return math.Inf(1), nil
		case "-Infinity":
			return math.Inf(-1), nil
		}
	}
	return 0, mismatch("number", v)
}

func readDecimal(s *data.Schema, v any) (any, error) {
	switch x := v.(type) {
	case json.Number:
		return data.ParseDecimal(string(x))
	case string:
		raw, err := base64.StdEncoding.DecodeString(x)
		if err != nil {
			return nil, fmt.Errorf("decimal: %w", err)
		}
		return decimalOf(s, raw)
	}
	return nil, mismatch("decimal", v)
}

func (c Codec) typedStruct(s *data.Schema, v any) (any, error) {
	object, ok := v.(map[string]any)
	if !ok {
		return nil, mismatch("struct", v)
	}
	fields := make(data.Struct, len(s.Fields))
	for i := range s.Fields {
		var err error
		if fields[i], err = c.typed(s.Fields[i].Schema, object[s.Fields[i].Name]); err != nil {
			return nil, fmt.Errorf("field %s: %w", s.Fields[i].Name, err)
		}
	}
	return fields, nil
}

func (c Codec) typedList(s *data.Schema, v any) (any, error) {
	list, ok := v.([]any)
	if !ok {
		return nil, mismatch("array", v)
	}
	for i := range list {
		var err error
		if list[i], err = c.typed(s.Elem, list[i]); err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return list, nil
}

func (c Codec) typedMap(s *data.Schema, v any) (any, error) {
	if s.Key == nil || s.Key.Kind == data.String {
		object, ok := v.(map[string]any)
		if !ok {
			return nil, mismatch("map with string keys", v)
		}
		for name := range object {
			var err error
			if object[name], err = c.typed(s.Elem, object[name]); err != nil {
				return nil, fmt.Errorf("entry %s: %w", name, err)
			}
		}
		return object, nil
	}
	list, ok := v.([]any)
	if !ok {
		return nil, mismatch("map, as a list of pairs", v)
	}
	entries := make([]data.Entry, len(list))
	for i := range list {
		pair, ok := list[i].([]any)
		if !ok || len(pair) != 2 {
			return nil, mismatch("map, as a list of pairs", list[i])
		}
		key, err := c.typed(s.Key, pair[0])
		if err != nil {
			return nil, fmt.Errorf("key %d: %w", i, err)
		}
		value, err := c.typed(s.Elem, pair[1])
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		entries[i] = data.Entry{Key: key, Value: value}
	}
	return entries, nil
}
