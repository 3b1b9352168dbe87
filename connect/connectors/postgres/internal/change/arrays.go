package change

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// array returns the codec for a one-dimensional array. Kafka Connect has no schema for arrays whose number of
// dimensions varies by row.
func (f *Format) array(t *Type, modifier int32) (codec, bool) {
	element, ok := f.codec(t.Element, modifier)
	if !ok {
		return codec{}, false
	}
	element.schema.Optional = true
	delimiter := ","
	switch base, _ := resolve(t.Element, -1); base.Name {
	case "box":
		delimiter = ";"
	case "geometry", "geography":
		delimiter = ":"
	}
	return codec{
		schema: plugin.Schema{Kind: plugin.List, Elem: &element.schema}, zero: []any{},
		placeholder: f.placeholderList(&element.schema, element.placeholder),
		read: func(text string) (any, error) {
			cells, err := parseArray(text, delimiter)
			if err != nil {
				return nil, err
			}
			list := make([]any, len(cells))
			for i, c := range cells {
				if c.Kind == Null {
					continue
				}
				if list[i], err = element.read(c.Text); err != nil {
					return nil, fmt.Errorf("item %d: %w", i+1, err)
				}
			}
			return list, nil
		},
	}, true
}

// parseArray reads an array such as {1,NULL,"a, b"}.
func parseArray(text, delimiter string) ([]Cell, error) {
	if strings.HasPrefix(text, "[") { // a lower bound other than 1 is written as a prefix
		_, text, _ = strings.Cut(text, "=")
	}
	inner, begins := strings.CutPrefix(text, "{")
	inner, ends := strings.CutSuffix(inner, "}")
	if !begins || !ends {
		return nil, fmt.Errorf("%.40q is not an array", text)
	}
	if strings.HasPrefix(inner, "{") {
		return nil, &plugin.TaskError{
			Cause:  errors.New("an array of several dimensions has no schema in Kafka Connect"),
			Remedy: "omit the column with column.exclude.list, or skip the record with errors.tolerance=all",
		}
	}
	cells := []Cell{}
	for inner != "" {
		item, rest, quoted := cutItem(inner, delimiter)
		if c := (Cell{Kind: Text, Text: item}); quoted || !strings.EqualFold(item, "NULL") {
			cells = append(cells, c)
		} else {
			cells = append(cells, Cell{Kind: Null})
		}
		inner = strings.TrimPrefix(rest, delimiter)
	}
	return cells, nil
}

// cutItem parses an item up to any of the characters in ends. A quoted item may contain backslash escapes.
func cutItem(text, ends string) (item, rest string, quoted bool) {
	if !strings.HasPrefix(text, `"`) {
		if at := strings.IndexAny(text, ends); at >= 0 {
			return text[:at], text[at:], false
		}
		return text, "", false
	}
	var out strings.Builder
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			if i++; i < len(text) {
				out.WriteByte(text[i])
			}
		case '"':
			return out.String(), text[i+1:], true
		default:
			out.WriteByte(text[i])
		}
	}
	return out.String(), "", true
}

// extension returns the codec for an extension type that has its own schema.
func (f *Format) extension(name string, _ int32) (codec, bool) {
	switch name {
	case "hstore":
		return f.hstore(), true
	case "vector":
		s := named(plugin.List, "io.debezium.data.DoubleVector")
		s.Elem = &plugin.Schema{Kind: plugin.Float64}
		return codec{schema: s, zero: []any{}, read: vector(64)}, true
	case "halfvec":
		s := named(plugin.List, "io.debezium.data.FloatVector")
		s.Elem = &plugin.Schema{Kind: plugin.Float32}
		return codec{schema: s, zero: []any{}, read: vector(32)}, true
	case "geometry":
		return geometry("Geometry"), true
	case "geography":
		return geometry("Geography"), true
	}
	return codec{}, false
}

// vector reads numbers such as [1,2.5].
func vector(bits int) reader {
	return func(text string) (any, error) {
		list := []any{}
		for item := range strings.SplitSeq(strings.Trim(text, "[]"), ",") {
			n, err := strconv.ParseFloat(strings.TrimSpace(item), bits)
			if err != nil {
				return nil, err
			}
			if bits == 32 {
				list = append(list, float32(n))
			} else {
				list = append(list, n)
			}
		}
		return list, nil
	}
}

// hstore returns the codec for hstore, represented as JSON or as a map.
func (f *Format) hstore() codec {
	if f.Hstore == "map" {
		s := plugin.Schema{Kind: plugin.Map, Key: &plugin.Schema{Kind: plugin.String}, Elem: &plugin.Schema{Kind: plugin.String, Optional: true}}
		return codec{schema: s, zero: map[string]any{}, placeholder: map[string]any{f.Placeholder: f.Placeholder}, read: func(text string) (any, error) {
			all := map[string]any{}
			return all, eachPair(text, func(name string, value any) { all[name] = value })
		}}
	}
	x := f.text("io.debezium.data.Json")
	quote := func(v any) string {
		b, _ := json.Marshal(v) // cannot fail for a string or nil
		return string(b)
	}
	x.zero, x.placeholder = "{}", "{"+quote(f.Placeholder)+":"+quote(f.Placeholder)+"}"
	x.read = func(text string) (any, error) {
		pairs := []string{}
		err := eachPair(text, func(name string, value any) { pairs = append(pairs, quote(name)+":"+quote(value)) })
		return "{" + strings.Join(pairs, ",") + "}", err
	}
	return x
}

// eachPair reads pairs such as "a"=>"1", "b"=>NULL.
func eachPair(text string, yield func(name string, value any)) error {
	for text != "" {
		name, rest, _ := cutItem(text, "=")
		rest, ok := strings.CutPrefix(rest, "=>")
		if !ok {
			return fmt.Errorf("%.40q is not an hstore value", text)
		}
		item, rest, quoted := cutItem(rest, ",")
		if value := any(item); quoted || item != "NULL" {
			yield(name, value)
		} else {
			yield(name, nil)
		}
		text = strings.TrimLeft(rest, ", ")
	}
	return nil
}
