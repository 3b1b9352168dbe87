package convert

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// schemaless converts parsed JSON that has no schema to Connect data.
func schemaless(data any) (_ any, err error) {
	switch x := data.(type) {
	case json.Number:
		return schemalessNumber(string(x))
	case []any:
		for i := range x {
			if x[i], err = schemaless(x[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range x {
			if x[name], err = schemaless(x[name]); err != nil {
				return nil, err
			}
		}
	}
	return data, nil
}

// schemalessNumber returns an int64 or a float64 if that keeps every digit, and otherwise a Decimal. A float
// keeps the digits of its shortest decimal form.
func schemalessNumber(text string) (any, error) {
	if isInteger(text) {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n, nil
		}
		return plugin.ParseDecimal(text)
	}
	f, err := strconv.ParseFloat(text, 64)
	var buffer [32]byte
	if err == nil && sameDigits(text, string(strconv.AppendFloat(buffer[:0], f, 'e', -1, 64))) {
		return f, nil
	}
	return plugin.ParseDecimal(text)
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
func (c *jsonConverter) typed(s *plugin.Schema, data any) (any, error) {
	if s == nil {
		return schemaless(data)
	}
	if data == nil {
		switch {
		case s.Default != nil && c.defaults:
			return s.Default, nil
		case s.Optional:
			return nil, nil
		}
		return nil, fmt.Errorf("null for a required %v", s.Kind)
	}
	switch s.Name {
	case plugin.DecimalName:
		return readDecimal(s, data)
	case plugin.DateName, plugin.TimeName, plugin.TimestampName:
		n, err := integer(data, map[bool]int{true: 64, false: 32}[s.Name == plugin.TimestampName])
		return fromTemporal(s, n), err
	}
	switch s.Kind {
	case plugin.Object:
		return c.typedStruct(s, data)
	case plugin.List:
		return c.typedList(s, data)
	case plugin.Map:
		return c.typedMap(s, data)
	default:
		return typedScalar(s.Kind, data)
	}
}

func typedScalar(kind plugin.Kind, data any) (any, error) {
	switch kind {
	case plugin.Int8:
		n, err := integer(data, 8)
		return int8(n), err
	case plugin.Int16:
		n, err := integer(data, 16)
		return int16(n), err
	case plugin.Int32:
		n, err := integer(data, 32)
		return int32(n), err
	case plugin.Int64:
		return integer(data, 64)
	case plugin.Float32:
		f, err := float(data, 32)
		return float32(f), err
	case plugin.Float64:
		return float(data, 64)
	case plugin.Bool:
		if b, ok := data.(bool); ok {
			return b, nil
		}
	case plugin.String:
		if text, ok := data.(string); ok {
			return text, nil
		}
	case plugin.Bytes:
		if text, ok := data.(string); ok {
			return base64.StdEncoding.DecodeString(text)
		}
	default: // not a scalar
	}
	return nil, mismatch(kind.String(), data)
}

func mismatch(want string, data any) error {
	text, _ := json.Marshal(data)
	return fmt.Errorf("%.60s does not match the schema type %s", text, want)
}

// integer parses an integer of the given width. It rejects one that overflows, which Kafka's converter would
// silently truncate.
func integer(data any, bits int) (int64, error) {
	number, ok := data.(json.Number)
	if !ok {
		return 0, mismatch("integer", data)
	}
	if n, err := strconv.ParseInt(string(number), 10, bits); err == nil {
		return n, nil
	}
	if d, err := plugin.ParseDecimal(string(number)); err == nil { // 1.0 and 1e3 are integers too
		if d, exact := d.Rescale(0); exact && d.Unscaled.IsInt64() && d.Unscaled.BitLen() < bits {
			return d.Unscaled.Int64(), nil
		}
	}
	return 0, fmt.Errorf("%s is not a valid int%d", number, bits)
}

func float(data any, bits int) (float64, error) {
	switch x := data.(type) {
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
	return 0, mismatch("number", data)
}

func readDecimal(s *plugin.Schema, data any) (any, error) {
	switch x := data.(type) {
	case json.Number:
		return plugin.ParseDecimal(string(x))
	case string:
		raw, err := base64.StdEncoding.DecodeString(x)
		if err != nil {
			return nil, fmt.Errorf("decimal: %w", err)
		}
		return decimalOf(s, raw)
	}
	return nil, mismatch("decimal", data)
}

func (c *jsonConverter) typedStruct(s *plugin.Schema, data any) (any, error) {
	object, ok := data.(map[string]any)
	if !ok {
		return nil, mismatch("struct", data)
	}
	fields := make(plugin.Struct, len(s.Fields))
	for i := range s.Fields {
		var err error
		if fields[i], err = c.typed(s.Fields[i].Schema, object[s.Fields[i].Name]); err != nil {
			return nil, fmt.Errorf("field %s: %w", s.Fields[i].Name, err)
		}
	}
	return fields, nil
}

func (c *jsonConverter) typedList(s *plugin.Schema, data any) (any, error) {
	list, ok := data.([]any)
	if !ok {
		return nil, mismatch("array", data)
	}
	for i := range list {
		var err error
		if list[i], err = c.typed(s.Elem, list[i]); err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return list, nil
}

func (c *jsonConverter) typedMap(s *plugin.Schema, data any) (any, error) {
	if s.Key == nil || s.Key.Kind == plugin.String {
		object, ok := data.(map[string]any)
		if !ok {
			return nil, mismatch("map with string keys", data)
		}
		for name := range object {
			var err error
			if object[name], err = c.typed(s.Elem, object[name]); err != nil {
				return nil, fmt.Errorf("entry %s: %w", name, err)
			}
		}
		return object, nil
	}
	list, ok := data.([]any)
	if !ok {
		return nil, mismatch("map, as a list of pairs", data)
	}
	entries := make([]plugin.Entry, len(list))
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
		entries[i] = plugin.Entry{Key: key, Value: value}
	}
	return entries, nil
}
