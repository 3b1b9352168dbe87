package transform

import (
	"errors"

	"github.com/weirstream/weir/connect/plugin"
)

// setSchemaMetadata is the SetSchemaMetadata transform, which sets a schema's name or version.
func setSchemaMetadata() []plugin.Transformation {
	keys := []plugin.Key{
		{Name: "schema.name", Importance: plugin.High, Doc: "The new name."},
		{Name: "schema.version", Type: plugin.Whole, Importance: plugin.High, Doc: "The new version."},
		replaceNullKey(),
	}
	return keyAndValue("SetSchemaMetadata", keys, func(c plugin.Config) (valueFunc, error) {
		if !c.Has("schema.name") && !c.Has("schema.version") {
			return nil, errors.New("set schema.name, schema.version or both")
		}
		schemas := schemaCache{}
		return func(_ *plugin.Record, v plugin.Value) (plugin.Value, error) {
			if v.Schema == nil && v.Data == nil {
				return v, nil
			}
			if v.Schema == nil {
				return v, errors.New("the record has no schema")
			}
			s, err := schemas.get(v.Schema, func() (*plugin.Schema, error) {
				next := *v.Schema
				if c.Has("schema.name") {
					next.Name = c.String("schema.name")
				}
				if c.Has("schema.version") {
					next.Version = int(c.Int("schema.version"))
				}
				return &next, nil
			})
			return plugin.Value{Schema: s, Data: v.Data}, err
		}, nil
	})
}
