package connectjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/weirstream/weir/schema/data"
)

// appendSchema appends a schema, with its properties in the same order as Kafka's converter. field is the name of
// the struct field that has this schema, or nil.
func (c Codec) appendSchema(out []byte, s *data.Schema, field *string) ([]byte, error) {
	if s == nil {
		return append(out, "null"...), nil
	}
	out = append(AppendString(append(out, `{"type":`...), s.Kind.String()), ""...)
	out, err := c.appendChildren(out, s)
	if err != nil {
		return nil, err
	}
	out = strconv.AppendBool(append(out, `,"optional":`...), s.Optional)
	if s.Name != "" {
		out = AppendString(append(out, `,"name":`...), s.Name)
	}
	if s.Version != 0 {
		out = strconv.AppendInt(append(out, `,"version":`...), int64(s.Version), 10)
	}
	if s.Doc != "" {
		out = AppendString(append(out, `,"doc":`...), s.Doc)
	}
	if len(s.Params) > 0 {
		out = append(out, `,"parameters":{`...)
		for i, name := range slices.Sorted(maps.Keys(s.Params)) {
			if i > 0 {
				out = append(out, ',')
			}
			out = AppendString(append(AppendString(out, name), ':'), s.Params[name])
		}
		out = append(out, '}')
	}
	if s.Default != nil {
		if out, err = c.Append(append(out, `,"default":`...), s, s.Default); err != nil {
			return nil, fmt.Errorf("default: %w", err)
		}
	}
	if field != nil {
		out = AppendString(append(out, `,"field":`...), *field)
	}
	return append(out, '}'), nil
}

// appendChildren appends the schemas nested in s.
func (c Codec) appendChildren(out []byte, s *data.Schema) ([]byte, error) {
	var err error
	switch s.Kind {
	case data.List:
		return c.appendSchema(append(out, `,"items":`...), s.Elem, nil)
	case data.Map:
		if out, err = c.appendSchema(append(out, `,"keys":`...), s.Key, nil); err != nil {
			return nil, err
		}
		return c.appendSchema(append(out, `,"values":`...), s.Elem, nil)
	case data.Object:
		out = append(out, `,"fields":[`...)
		for i := range s.Fields {
			if i > 0 {
				out = append(out, ',')
			}
			if out, err = c.appendSchema(out, s.Fields[i].Schema, &s.Fields[i].Name); err != nil {
				return nil, fmt.Errorf("field %s: %w", s.Fields[i].Name, err)
			}
		}
		return append(out, ']'), nil
	default:
		return out, nil
	}
}

// readSchema parses the output of appendSchema. It rejects invalid properties only if decoding depends on them.
func (c Codec) readSchema(v any) (*data.Schema, error) {
	if v == nil {
		return nil, nil
	}
	object, ok := v.(map[string]any)
	if !ok {
		return nil, errors.New("want an object with a type")
	}
	name, _ := object["type"].(string)
	s := &data.Schema{}
	for kind := data.Int8; kind <= data.Object; kind++ {
		if kind.String() == name {
			s.Kind = kind
		}
	}
	if s.Kind == 0 {
		return nil, fmt.Errorf("unknown type %.40q", name)
	}
	if err := c.readChildren(s, object); err != nil {
		return nil, err
	}
	s.Optional, _ = object["optional"].(bool)
	s.Name, _ = object["name"].(string)
	s.Doc, _ = object["doc"].(string)
	if version, ok := object["version"].(json.Number); ok {
		s.Version, _ = strconv.Atoi(string(version))
	}
	if params, ok := object["parameters"].(map[string]any); ok {
		s.Params = make(map[string]string, len(params))
		for name, value := range params {
			if s.Params[name], ok = value.(string); !ok {
				return nil, fmt.Errorf("parameter %s is not a string", name)
			}
		}
	}
	if value := object["default"]; value != nil {
		var err error
		if s.Default, err = c.typed(s, value); err != nil {
			return nil, fmt.Errorf("default: %w", err)
		}
	}
	return s, nil
}

func (c Codec) readChildren(s *data.Schema, object map[string]any) (err error) {
	switch s.Kind {
	case data.List:
		if s.Elem, err = c.readSchema(object["items"]); s.Elem == nil && err == nil {
			err = errors.New("an array without items")
		}
	case data.Map:
		if s.Key, err = c.readSchema(object["keys"]); err == nil {
			s.Elem, err = c.readSchema(object["values"])
		}
		if (s.Key == nil || s.Elem == nil) && err == nil {
			err = errors.New("a map without keys and values")
		}
	case data.Object:
		fields, ok := object["fields"].([]any)
		if !ok {
			return errors.New("a struct without fields")
		}
		for i, v := range fields {
			part, _ := v.(map[string]any)
			name, ok := part["field"].(string)
			if !ok {
				return fmt.Errorf("field %d has no name", i)
			}
			schema, err := c.readSchema(part)
			if err != nil {
				return fmt.Errorf("field %s: %w", name, err)
			}
			s.Fields = append(s.Fields, data.Field{Name: name, Schema: schema})
		}
	default: // no nested schemas
	}
	return err
}
