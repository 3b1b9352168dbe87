package transform

import (
	"fmt"

	"github.com/weirstream/weir/connect/plugin"
)

// valueToKey is the ValueToKey transform, which builds the key from fields of the value.
func valueToKey() plugin.Transformation {
	return plugin.Transformation{
		Class: classPrefix + "ValueToKey",
		Keys: []plugin.Key{
			{Name: "fields", Type: plugin.Items, Required: true, Importance: plugin.High, Doc: "Value fields that form the key."},
			replaceNullKey(),
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			x := keyExtractor{names: c.List("fields"), defaults: c.Flag("replace.null.with.default"), schemas: schemaCache{}}
			return func(r *plugin.Record) (*plugin.Record, error) {
				var err error
				if r.Key, err = x.key(r.Value); err != nil {
					return nil, fmt.Errorf("ValueToKey: %w", err)
				}
				return r, nil
			}, nil
		},
	}
}

type keyExtractor struct {
	names    []string
	defaults bool
	schemas  schemaCache
}

func (x *keyExtractor) key(v plugin.Value) (plugin.Value, error) {
	data, object, err := fields(v)
	if err != nil {
		return v, err
	}
	if object != nil {
		key := make(map[string]any, len(x.names))
		for _, name := range x.names {
			key[name] = object[name]
		}
		return plugin.Value{Data: key}, nil
	}
	s, err := x.schemas.get(v.Schema, func() (*plugin.Schema, error) {
		s := &plugin.Schema{Kind: plugin.Object}
		for _, name := range x.names {
			at := v.Schema.Index(name)
			if at < 0 {
				return nil, fmt.Errorf("there is no field %s", name)
			}
			s.Fields = append(s.Fields, v.Schema.Fields[at])
		}
		return s, nil
	})
	if err != nil {
		return v, err
	}
	key := make(plugin.Struct, len(x.names))
	for i, name := range x.names {
		key[i] = fieldOf(v.Schema, data, v.Schema.Index(name), x.defaults)
	}
	return plugin.Value{Schema: s, Data: key}, nil
}
