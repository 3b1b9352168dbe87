// Package unchanged keeps a sink from overwriting a long value with the placeholder that PostgreSQL's change events have
// if the value did not change. It looks at the top-level fields, which are the columns after ExtractNewRecordState.
package unchanged

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

const keyName = "unavailable.value.placeholder"

// Key returns the configuration key that [NewFilter] reads.
func Key() plugin.Key {
	return plugin.Key{
		Name: keyName, Default: toast.DefaultPlaceholder, Importance: plugin.Low,
		Doc: "Placeholder that the source sends for an unchanged long value. It never overwrites a field; empty disables the check.",
	}
}

// Filter finds the fields that hold the placeholder. The zero Filter finds none.
type Filter struct{ placeholder toast.Placeholder }

// NewFilter returns the filter for a configuration with [Key].
func NewFilter(c plugin.Config) (Filter, error) {
	p, err := toast.NewPlaceholder(c.String(keyName))
	if err != nil {
		return Filter{}, fmt.Errorf("%s: %w", keyName, err)
	}
	return Filter{p}, nil
}

func (f *Filter) find(v plugin.Value) (names []string) {
	switch x := v.Data.(type) {
	case plugin.Struct:
		for i, data := range x {
			if field := v.Schema.Fields[i]; f.placeholder.Matches(field.Schema, data) {
				names = append(names, field.Name)
			}
		}
	case map[string]any:
		for name, data := range x {
			if f.placeholder.Matches(nil, data) {
				names = append(names, name)
			}
		}
	}
	return names
}

// Check returns an error if v is incomplete, and so must not replace a stored value. merging is the setting with which
// the sink would merge it instead.
func (f *Filter) Check(v plugin.Value, merging string) error {
	names := f.find(v)
	if names == nil {
		return nil
	}
	return fmt.Errorf("field %s has the placeholder for an unchanged long value, and would overwrite that value; set %s to keep it, or an "+
		"empty %s to overwrite it. REPLICA IDENTITY FULL on the source table prevents this", slices.Min(names), merging, keyName)
}

// Omit returns v without the fields that hold the placeholder. It does not modify v.
func (f *Filter) Omit(v plugin.Value) plugin.Value {
	names := f.find(v)
	if names == nil {
		return v
	}
	switch x := v.Data.(type) {
	case plugin.Struct:
		schema, kept := &plugin.Schema{Kind: plugin.Object}, plugin.Struct{}
		for i, field := range v.Schema.Fields {
			if !slices.Contains(names, field.Name) {
				schema.Fields, kept = append(schema.Fields, field), append(kept, x[i])
			}
		}
		v.Schema, v.Data = schema, kept
	case map[string]any:
		kept := maps.Clone(x)
		for _, name := range names {
			delete(kept, name)
		}
		v.Data = kept
	}
	return v
}
