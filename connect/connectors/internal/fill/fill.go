// Package fill tells a sink what the existing rows of a table got when a column was added. The database sends no records for them, so a
// sink that adds the column to a copy must give its rows the same value.
//
// That is usually the default in the field's schema. Where it is not, as after DROP DEFAULT, a source states it in a parameter. Every
// later record must have the parameter, because a sink may read the topic's partitions in any order.
package fill

import (
	"maps"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Set states the value of the existing rows in a schema that is not in use yet. nil means that they are null, or that their values are
// not known. It reports whether the value is valid for the schema.
func Set(s *plugin.Schema, value any) bool {
	text, err := connectjson.Codec{}.Append(nil, nullable(s), value)
	if err != nil {
		return false
	}
	params := map[string]string{}
	maps.Copy(params, s.Params)
	params[schemaformat.DefaultParam], s.Params = string(text), params
	return true
}

// Get returns the value that [Set] has stated. ok is false if there is none, or a transform has changed the field's type since.
func Get(s *plugin.Schema) (value any, ok bool) {
	text, ok := s.Params[schemaformat.DefaultParam]
	if !ok {
		return nil, false
	}
	value, err := connectjson.Codec{}.Read(nullable(s), []byte(text))
	return value, err == nil
}

func nullable(s *plugin.Schema) *plugin.Schema {
	optional := *s
	optional.Optional = true
	return &optional
}
