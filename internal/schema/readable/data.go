package readable

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// AppendData appends a value of Connect's data model as JSON. Its schema may be nil.
func AppendData(dst []byte, s *data.Schema, v any) []byte {
	if text, ok := v.(json.RawMessage); ok {
		return appendJSON(dst, s, bytes.TrimSpace(text))
	}
	if s == nil {
		s = &data.Schema{}
	}
	if out, ok := appendLogical(dst, s, v); ok {
		return out
	}
	switch v := v.(type) {
	case data.Struct:
		return appendStruct(dst, s, v)
	case []any:
		dst = append(dst, '[')
		for _, element := range v {
			dst = AppendData(jsontext.Comma(dst), s.Elem, element)
		}
		return append(dst, ']')
	case []data.Entry:
		return appendEntries(dst, s, v)
	case map[string]any:
		dst = append(dst, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			dst = AppendData(jsontext.Terminal.AppendKey(dst, name), s.Elem, v[name])
		}
		return append(dst, '}')
	}
	return appendPrimitive(dst, v)
}

// appendEntries appends a map as an object, as Protobuf's JSON does, or as pairs if its keys have parts.
func appendEntries(dst []byte, s *data.Schema, entries []data.Entry) []byte {
	if s.Key != nil && s.Key.Kind < data.List {
		dst = append(dst, '{')
		for _, e := range entries {
			key := AppendData(nil, s.Key, e.Key)
			if content, ok := Unquote(key); ok {
				key = content
			}
			dst = AppendData(jsontext.Terminal.AppendKey(dst, string(key)), s.Elem, e.Value)
		}
		return append(dst, '}')
	}
	dst = append(dst, '[')
	for _, e := range entries {
		dst = AppendData(append(jsontext.Comma(dst), '['), s.Key, e.Key)
		dst = append(AppendData(append(dst, ','), s.Elem, e.Value), ']')
	}
	return append(dst, ']')
}

func appendPrimitive(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case string:
		return AppendString(dst, v)
	case []byte:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v), '"')
	case float32:
		return appendFloat(dst, float64(v), 32)
	case float64:
		return appendFloat(dst, v, 64)
	}
	return fmt.Append(dst, v) // a boolean, an integer or a decimal
}

func appendStruct(dst []byte, s *data.Schema, fields data.Struct) []byte {
	if i := branchOf(s, fields); i >= 0 {
		return appendBranch(dst, s, i, fields[i])
	}
	start := len(dst)
	if dst = append(appendFields(append(dst, '{'), s, fields), '}'); retype.IsDecimal(s) {
		return appendVariableDecimal(dst[:start], bytes.Clone(dst[start:]))
	}
	return dst
}

func appendFields(dst []byte, s *data.Schema, fields data.Struct) []byte {
	for i, f := range s.Fields[:min(len(s.Fields), len(fields))] {
		dst = AppendData(jsontext.Terminal.AppendKey(dst, f.Name), f.Schema, fields[i])
	}
	return dst
}
