package search

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// dateFormat has milliseconds first. The default has them last, and so reads 5000 and -86400000 as years.
const dateFormat = "epoch_millis||strict_date_optional_time"

// storedMapping is the server's mapping of an index or of one of its fields.
type storedMapping struct {
	Type, Format     string
	Dynamic, Enabled any               // a Boolean or text
	Templates        []json.RawMessage `json:"dynamic_templates"`
	Properties       map[string]storedMapping
}

// guessesFields reports whether this is an object for whose new fields the user has made no rule.
func (m storedMapping) guessesFields() bool {
	isOn := func(v any) bool { return v == nil || v == true || v == "true" }
	return (m.Type == "" || m.Type == "object" || m.Type == "nested") && isOn(m.Dynamic) && isOn(m.Enabled) && len(m.Templates) == 0
}

// field finds a field, whose name the server splits at dots. If it is missing, guessed says whether the server would
// guess its type.
func (m storedMapping) field(name string) (_ storedMapping, found, guessed bool) {
	guessed = true
	for part := range strings.SplitSeq(name, ".") {
		guessed = guessed && m.guessesFields()
		if m, found = m.Properties[part]; !found {
			break
		}
	}
	return m, found, guessed
}

// missing returns the part of a wanted mapping that the server would otherwise guess, or nil.
func (m storedMapping) missing(want object) object {
	fields, _ := want["properties"].(object)
	added := object{}
	for name, field := range fields {
		stored, found, guessed := m.field(name)
		if !guessed {
			continue
		}
		part, _ := field.(object)
		if found {
			part = stored.missing(part)
		}
		if part != nil {
			added[name] = part
		}
	}
	switch {
	case len(added) == 0:
		return nil
	case m.Type == "nested": // without its type, the update would ask for a plain object
		return object{"type": m.Type, "properties": added}
	}
	return object{"properties": added}
}

// ambiguousDates returns the fields that get milliseconds, but have the default format. A format cannot be changed.
func (m storedMapping) ambiguousDates(want object, path string) (names []string) {
	if want["type"] == "date" && m.Type == "date" && m.Format == "" {
		return []string{path[1:]}
	}
	fields, _ := want["properties"].(object)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		stored, _, _ := m.field(name)
		field, _ := fields[name].(object)
		names = append(names, stored.ambiguousDates(field, path+"."+name)...)
	}
	return names
}

// extendMapping adds the fields of a schema that the target lacks. It changes no field that exists.
func (s *sink) extendMapping(ctx context.Context, t *target, schema *plugin.Schema) error {
	path := segment(t.name) + "/_mapping"
	var indexes map[string]struct{ Mappings storedMapping }
	if err := s.cluster.call(ctx, http.MethodGet, path, nil, &indexes); err != nil {
		return err
	}
	stored, want := newest(indexes).Mappings, s.mapping(schema)
	if names := stored.ambiguousDates(want, ""); len(names) > 0 {
		s.raise(t, ambiguousDates, "", fmt.Sprintf("In index %s, these fields read dates of late 1969 and times before 00:00:10 as years: %.300s.",
			t.name, strings.Join(names, ", ")))
	}
	if err := s.checkTypes(ctx, t, stored, schema, ""); err != nil {
		return err
	}
	added := stored.missing(want)
	if added == nil {
		return nil
	}
	if len(indexes) > 1 {
		path += "?write_index_only=true"
	}
	err := s.cluster.call(ctx, http.MethodPut, path, added, nil)
	// The documents may still be accepted, and a failed task would meet the same refusal after each restart.
	if isRefusal(err) && len(stored.Properties) > 0 {
		s.raise(t, refusedMapping, "", fmt.Sprintf("The index %s has refused the mapping of new fields, so the server guesses their types: %v.", t.name, err))
		return nil
	}
	return err
}

// mapping returns the mapping for the values that [settings.appendValue] writes.
func (s *settings) mapping(schema *plugin.Schema) object {
	switch schema.Name {
	case plugin.DateName, plugin.TimeName, plugin.TimestampName:
		return object{"type": "date", "format": dateFormat}
	case plugin.DecimalName:
		return object{"type": "double"}
	}
	switch schema.Kind {
	case plugin.Object:
		properties := object{}
		for _, f := range schema.Fields {
			properties[f.Name] = s.mapping(f.Schema)
		}
		return object{"properties": properties}
	case plugin.List:
		return s.mapping(schema.Elem)
	case plugin.Map:
		if s.compactMaps && schema.Key.Kind == plugin.String {
			return object{"type": "object"}
		}
		return object{"properties": object{"key": s.mapping(schema.Key), "value": s.mapping(schema.Elem)}}
	case plugin.String:
		return object{"type": "text", "fields": object{"keyword": object{"type": "keyword", "ignore_above": 256}}}
	default:
		return object{"type": map[plugin.Kind]string{
			plugin.Int8: "byte", plugin.Int16: "short", plugin.Int32: "integer", plugin.Int64: "long",
			plugin.Float32: "float", plugin.Float64: "double", plugin.Bool: "boolean", plugin.Bytes: "binary",
		}[schema.Kind]}
	}
}
