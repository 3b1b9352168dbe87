package transform

import "github.com/weirstream/weir/connect/plugin"

// hoistField is the HoistField transform, which wraps the key or value in a struct with one field.
func hoistField() []plugin.Transformation {
	keys := []plugin.Key{{Name: "field", Required: true, Doc: "Name of the field."}}
	return keyAndValue("HoistField", keys, func(c plugin.Config) (valueFunc, error) {
		name, schemas := c.String("field"), schemaCache{}
		return func(_ *plugin.Record, v plugin.Value) (plugin.Value, error) {
			if v.Schema == nil {
				return plugin.Value{Data: map[string]any{name: v.Data}}, nil
			}
			s, err := schemas.get(v.Schema, func() (*plugin.Schema, error) {
				return &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: name, Schema: v.Schema}}}, nil
			})
			return plugin.Value{Schema: s, Data: plugin.Struct{v.Data}}, err
		}, nil
	})
}
