package transform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// replaceField is the ReplaceField transform, which filters and renames fields.
func replaceField() []plugin.Transformation {
	keys := []plugin.Key{
		{Name: "exclude", Aliases: []string{"blacklist"}, Type: plugin.Items, Doc: "Fields to drop. Overrides include."},
		{Name: "include", Aliases: []string{"whitelist"}, Type: plugin.Items, Doc: "Fields to keep; all if it is empty."},
		{
			Name: "renames", Type: plugin.Items, Doc: "Field renames, as old:new.",
			Refuse: func(v string) string { return errText(parseRenames(strings.Split(v, ","))) },
		},
		replaceNullKey(),
	}
	return keyAndValue("ReplaceField", keys, func(c plugin.Config) (valueFunc, error) {
		renames, err := parseRenames(c.List("renames"))
		x := replacer{
			exclude: c.List("exclude"), include: c.List("include"), renames: renames,
			defaults: c.Flag("replace.null.with.default"), schemas: schemaCache{},
		}
		return x.apply, err
	})
}

func parseRenames(pairs []string) (map[string]string, error) {
	renames := map[string]string{}
	for _, pair := range pairs {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		old, name, ok := strings.Cut(strings.TrimSpace(pair), ":")
		if !ok || old == "" || name == "" || strings.Contains(name, ":") {
			return nil, fmt.Errorf("%.60q is not an old:new pair", pair)
		}
		renames[old] = name
	}
	return renames, nil
}

type replacer struct {
	exclude, include []string
	renames          map[string]string
	defaults         bool
	schemas          schemaCache
}

// keep returns the new name of a field, and reports whether the field is kept.
func (x *replacer) keep(name string) (string, bool) {
	if slices.Contains(x.exclude, name) || len(x.include) > 0 && !slices.Contains(x.include, name) {
		return "", false
	}
	if renamed, ok := x.renames[name]; ok {
		return renamed, true
	}
	return name, true
}

func (x *replacer) apply(_ *plugin.Record, v plugin.Value) (plugin.Value, error) {
	if v.Data == nil {
		return v, nil
	}
	data, object, err := fields(v)
	if err != nil {
		return v, err
	}
	if object != nil {
		kept := make(map[string]any, len(object))
		for old, value := range object {
			if name, ok := x.keep(old); ok {
				kept[name] = value
			}
		}
		return plugin.Value{Data: kept}, nil
	}
	s, err := x.schemas.get(v.Schema, func() (*plugin.Schema, error) {
		s := withFields(v.Schema, nil)
		for _, f := range v.Schema.Fields {
			if name, ok := x.keep(f.Name); ok {
				s.Fields = append(s.Fields, plugin.Field{Name: name, Schema: f.Schema})
			}
		}
		return s, nil
	})
	kept := make(plugin.Struct, 0, len(s.Fields))
	for i, f := range v.Schema.Fields {
		if _, ok := x.keep(f.Name); ok {
			kept = append(kept, fieldOf(v.Schema, data, i, x.defaults))
		}
	}
	return plugin.Value{Schema: s, Data: kept}, err
}
