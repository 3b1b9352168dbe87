package transform

import (
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// maskField is the MaskField transform, which replaces field values with a zero value or a fixed replacement.
func maskField() []plugin.Transformation {
	keys := []plugin.Key{
		{Name: "fields", Type: plugin.Items, Required: true, Importance: plugin.High, Doc: "Fields to mask."},
		{Name: "replacement", Importance: plugin.Low, Doc: "Replacement for numbers and strings. Defaults to the type's zero value."},
		replaceNullKey(),
	}
	return keyAndValue("MaskField", keys, func(c plugin.Config) (valueFunc, error) {
		names, text, defaults := c.List("fields"), c.String("replacement"), c.Flag("replace.null.with.default")
		return func(_ *plugin.Record, v plugin.Value) (plugin.Value, error) {
			data, object, err := fields(v)
			if err != nil {
				return v, err
			}
			if object != nil {
				for _, name := range names {
					if object[name], err = masked(object[name], text); err != nil {
						return v, fmt.Errorf("field %s: %w", name, err)
					}
				}
				return plugin.Value{Data: object}, nil
			}
			next := make(plugin.Struct, len(data))
			for i, f := range v.Schema.Fields {
				next[i] = fieldOf(v.Schema, data, i, defaults)
				if slices.Contains(names, f.Name) {
					if next[i], err = masked(next[i], text); err != nil {
						return v, fmt.Errorf("field %s: %w", f.Name, err)
					}
				}
			}
			return plugin.Value{Schema: v.Schema, Data: next}, nil
		}, nil
	})
}

// masked returns text converted to the type of data, or that type's zero value if text is empty.
func masked(data any, text string) (any, error) {
	if data == nil {
		return nil, nil
	}
	for kind, zero := range map[plugin.Kind]any{
		plugin.Int8: int8(0), plugin.Int16: int16(0), plugin.Int32: int32(0), plugin.Int64: int64(0),
		plugin.Float32: float32(0), plugin.Float64: float64(0), plugin.String: "",
	} {
		if fmt.Sprintf("%T", zero) != fmt.Sprintf("%T", data) {
			continue
		}
		if text == "" || kind == plugin.String {
			return map[bool]any{true: zero, false: text}[text == ""], nil
		}
		return parseAs(kind, text)
	}
	if d, ok := data.(plugin.Decimal); ok {
		if text != "" {
			return plugin.ParseDecimal(text)
		}
		return plugin.Decimal{Unscaled: new(big.Int), Scale: d.Scale}, nil
	}
	if text != "" {
		return nil, fmt.Errorf("a %T cannot be masked with a custom replacement", data)
	}
	switch data.(type) {
	case bool:
		return false, nil
	case time.Time:
		return time.UnixMilli(0).UTC(), nil
	case []any:
		return []any{}, nil
	case map[string]any:
		return map[string]any{}, nil
	case []plugin.Entry:
		return []plugin.Entry{}, nil
	}
	return nil, fmt.Errorf("a %T cannot be masked", data)
}
