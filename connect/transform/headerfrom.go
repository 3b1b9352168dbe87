package transform

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// headerFrom is the HeaderFrom transform, which moves or copies fields into headers.
func headerFrom() []plugin.Transformation {
	keys := []plugin.Key{
		{Name: "fields", Type: plugin.Items, Required: true, Importance: plugin.High, Doc: "Fields to move or copy."},
		{Name: "headers", Type: plugin.Items, Required: true, Importance: plugin.High, Doc: "Header names, in field order."},
		{Name: "operation", Required: true, OneOf: []string{"move", "copy"}, Importance: plugin.High, Doc: "Whether to move or copy."},
		replaceNullKey(),
	}
	return keyAndValue("HeaderFrom", keys, func(c plugin.Config) (valueFunc, error) {
		x := headerExtractor{
			fields: c.List("fields"), headers: c.List("headers"), move: c.String("operation") == "move",
			defaults: c.Flag("replace.null.with.default"), schemas: schemaCache{},
		}
		if len(x.fields) != len(x.headers) {
			return nil, errors.New("fields and headers must have the same number of elements")
		}
		return x.apply, nil
	})
}

type headerExtractor struct {
	fields, headers []string
	move, defaults  bool
	schemas         schemaCache
}

func (x *headerExtractor) apply(r *plugin.Record, v plugin.Value) (plugin.Value, error) {
	data, object, err := fields(v)
	if err != nil {
		return v, err
	}
	headers := slices.Clone(r.Headers)
	for i, name := range x.fields {
		h := plugin.Header{Name: x.headers[i], Value: plugin.Value{Data: object[name]}}
		if object == nil {
			at := v.Schema.Index(name)
			if at < 0 {
				return v, fmt.Errorf("there is no field %s", name)
			}
			h.Value = plugin.Value{Schema: v.Schema.Fields[at].Schema, Data: fieldOf(v.Schema, data, at, x.defaults)}
		}
		headers = append(headers, h)
	}
	r.Headers = headers
	if !x.move {
		return v, nil
	}
	if object != nil {
		for _, name := range x.fields {
			delete(object, name)
		}
		return plugin.Value{Data: object}, nil
	}
	return without(v, data, x.fields, x.defaults, x.schemas)
}

// without returns a struct without the named fields.
func without(v plugin.Value, data plugin.Struct, names []string, defaults bool, schemas schemaCache) (plugin.Value, error) {
	s, err := schemas.get(v.Schema, func() (*plugin.Schema, error) {
		kept := slices.DeleteFunc(slices.Clone(v.Schema.Fields), func(f plugin.Field) bool { return slices.Contains(names, f.Name) })
		return withFields(v.Schema, kept), nil
	})
	kept := make(plugin.Struct, 0, len(s.Fields))
	for i, f := range v.Schema.Fields {
		if !slices.Contains(names, f.Name) {
			kept = append(kept, fieldOf(v.Schema, data, i, defaults))
		}
	}
	return plugin.Value{Schema: s, Data: kept}, err
}
