package transform

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// flatten is the Flatten transform, which moves the fields of nested structs to the top level.
func flatten() []plugin.Transformation {
	keys := []plugin.Key{{Name: "delimiter", Default: ".", Doc: "Delimiter between the parts of a flattened field name."}}
	return keyAndValue("Flatten", keys, func(c plugin.Config) (valueFunc, error) {
		x := flattener{delimiter: c.String("delimiter"), schemas: schemaCache{}}
		return x.apply, nil
	})
}

type flattener struct {
	delimiter string
	schemas   schemaCache
}

func (x *flattener) apply(_ *plugin.Record, v plugin.Value) (plugin.Value, error) {
	if v.Data == nil {
		return v, nil
	}
	data, object, err := fields(v)
	if err != nil {
		return v, err
	}
	if object != nil {
		flat := map[string]any{}
		x.object(flat, "", object)
		return plugin.Value{Data: flat}, nil
	}
	s, err := x.schemas.get(v.Schema, func() (*plugin.Schema, error) {
		flat := withFields(v.Schema, nil)
		outer, _ := v.Schema.Default.(plugin.Struct)
		return flat, x.schema(flat, "", v.Schema, v.Schema.Optional, outer)
	})
	if err != nil {
		return v, err
	}
	return plugin.Value{Schema: s, Data: x.data(make(plugin.Struct, 0, len(s.Fields)), v.Schema, data)}, nil
}

func (x *flattener) name(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + x.delimiter + name
}

func (x *flattener) object(flat map[string]any, prefix string, object map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if inner, nested := object[name].(map[string]any); nested {
			x.object(flat, x.name(prefix, name), inner)
			continue
		}
		flat[x.name(prefix, name)] = object[name]
	}
}

// schema adds the fields of s to flat. Fields of an optional struct become optional, and a field without a default
// inherits one from the struct's default.
func (x *flattener) schema(flat *plugin.Schema, prefix string, s *plugin.Schema, optional bool, defaults plugin.Struct) error {
	for i, f := range s.Fields {
		name, inner := x.name(prefix, f.Name), *f.Schema
		inner.Optional = optional || inner.Optional
		if inner.Default == nil && defaults != nil {
			inner.Default = defaults[i]
		}
		switch inner.Kind {
		case plugin.Map:
			return fmt.Errorf("field %s is a map; only structs are flattened", name)
		case plugin.Object:
			below, _ := inner.Default.(plugin.Struct)
			if err := x.schema(flat, name, f.Schema, inner.Optional, below); err != nil {
				return err
			}
		default:
			flat.Fields = append(flat.Fields, plugin.Field{Name: name, Schema: &inner})
		}
	}
	return nil
}

// data appends the field values of s. A null struct yields a null for each of its fields.
func (x *flattener) data(flat plugin.Struct, s *plugin.Schema, data plugin.Struct) plugin.Struct {
	for i, f := range s.Fields {
		var value any
		if data != nil {
			value = fieldOf(s, data, i, true)
		}
		if f.Schema.Kind != plugin.Object {
			flat = append(flat, value)
			continue
		}
		inner, _ := value.(plugin.Struct)
		flat = x.data(flat, f.Schema, inner)
	}
	return flat
}
