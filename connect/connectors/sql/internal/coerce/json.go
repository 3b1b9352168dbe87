package coerce

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/mysqljson"
)

var errNotJSON = errors.New("takes a string as the text of a JSON document, and this one is not valid JSON")

// toJSONText writes a value as JSON. A string is the text of a document already: that is how
// sources send JSON columns.
func toJSONText(_ *Column, v value) (any, bool, error) {
	if raw, ok := v.data.([]byte); ok {
		return string(raw), false, nil
	}
	if v.Type == String {
		return v.data, false, nil
	}
	text, err := jsonText(v)
	return text, false, err
}

func toJSON(c *Column, v value) (any, bool, error) {
	param, _, err := toJSONText(c, v)
	text, _ := param.(string)
	switch {
	case err != nil:
		return nil, false, err
	case !utf8.ValidString(text) || (v.Type == String || v.Type == Bytes) && !json.Valid([]byte(text)):
		return nil, false, errNotJSON
	case c.database == MySQL:
		return param, false, checkJSONNumbers(text)
	}
	return param, false, nil
}

// checkJSONNumbers rejects numbers that MySQL cannot store: its JSON has only floats, and the decimals that [mysqljson.Replacements] sets.
func checkJSONNumbers(text string) error {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	for token, end := d.Token(); end == nil; token, end = d.Token() {
		literal, ok := token.(json.Number)
		if !ok || mysqljson.IsDecimal(string(literal)) {
			continue
		}
		f, _ := literal.Float64()
		n, _ := parseNumber(string(literal))
		// Programs that print floats with %.17g write 0.10000000000000001 for 0.1.
		if long, _ := parseNumber(strconv.FormatFloat(f, 'e', 16, 64)); !n.isFloat(f, 64) && n != long {
			return fmt.Errorf("would round %.60s to a float; a column of type LONGTEXT keeps every digit", literal)
		}
	}
	return nil
}

func jsonText(v value) (string, error) {
	tree, err := jsonTree(v.schema, v.data)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(tree); err != nil {
		return "", fmt.Errorf("cannot hold the value as JSON: %w", err)
	}
	return strings.TrimSuffix(out.String(), "\n"), nil
}

// jsonTree returns data in the types that encoding/json writes. Decimals are numbers, times ISO 8601
// strings, bytes base64, and a map whose keys are not strings is a list of pairs.
func jsonTree(s *plugin.Schema, data any) (any, error) {
	switch x := data.(type) {
	case string:
		if !utf8.ValidString(x) {
			return nil, errNotUTF8
		}
	case plugin.Decimal:
		return json.Number(x.String()), nil
	case time.Time:
		return x.UTC().Format(map[Type]string{Date: dateLayout, Time: clockLayout, Timestamp: time.RFC3339Nano}[timeType(s)]), nil
	case []any:
		return jsonList(x, func(int) *plugin.Schema { return elemOf(s) })
	case []plugin.Entry:
		return jsonPairs(s, x)
	case map[string]any:
		object := make(map[string]any, len(x))
		for name, item := range x {
			var err error
			if object[name], err = jsonTree(elemOf(s), item); err != nil {
				return nil, err
			}
		}
		return object, nil
	case plugin.Struct:
		return jsonStruct(s, x)
	}
	return data, nil
}

func jsonList(items []any, schema func(int) *plugin.Schema) ([]any, error) {
	list := make([]any, len(items))
	for i, item := range items {
		var err error
		if list[i], err = jsonTree(schema(i), item); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func jsonPairs(s *plugin.Schema, entries []plugin.Entry) (any, error) {
	var schemas [2]*plugin.Schema
	if s != nil {
		schemas = [2]*plugin.Schema{s.Key, s.Elem}
	}
	pairs := make([]any, len(entries))
	for i, e := range entries {
		var err error
		if pairs[i], err = jsonList([]any{e.Key, e.Value}, func(i int) *plugin.Schema { return schemas[i] }); err != nil {
			return nil, err
		}
	}
	return pairs, nil
}

func jsonStruct(s *plugin.Schema, fields plugin.Struct) (any, error) {
	if s == nil || len(s.Fields) != len(fields) {
		return nil, errors.New("cannot hold a struct that lacks its schema")
	}
	values, err := jsonList(fields, func(i int) *plugin.Schema { return s.Fields[i].Schema })
	object := make(map[string]any, len(values))
	for i, v := range values {
		object[s.Fields[i].Name] = v
	}
	return object, err
}

func elemOf(s *plugin.Schema) *plugin.Schema {
	if s == nil {
		return nil
	}
	return s.Elem
}
