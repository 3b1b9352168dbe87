// Package fill tells a sink or a query what the existing rows of a table got when a column was added. The database sends no records for them, so a
// sink that adds the column to a copy must give its rows the same value.
//
// That is usually the default in the field's schema. Where it is not, as after DROP DEFAULT, a source states it in a parameter. Every
// later record must have the parameter, because a sink may read the topic's partitions in any order.
package fill

import (
	"maps"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/schema/data"
)

// Set states the value of the existing rows in a schema that is not in use yet. nil means that they are null, or that their values are
// not known. It reports whether the value is valid for the schema.
func Set(s *data.Schema, value any) bool {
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
func Get(s *data.Schema) (value any, ok bool) {
	text, ok := s.Params[schemaformat.DefaultParam]
	if !ok {
		return nil, false
	}
	value, err := connectjson.Codec{}.Read(nullable(s), []byte(text))
	return value, err == nil
}

// Value returns what the existing rows got for a field, or nil. Change capture describes a default such as now() or gen_random_uuid() by
// the zero of its type, which would be an invented value. s may be nil.
func Value(s *data.Schema) any {
	if s == nil {
		return nil
	}
	if value, stated := Get(s); stated {
		return value
	}
	if isSubstitute(s) {
		return nil
	}
	return s.Default
}

func isSubstitute(s *data.Schema) bool {
	isInstant := strings.HasSuffix(s.Name, "Date") || strings.HasSuffix(s.Name, "Timestamp")
	switch value := s.Default.(type) {
	case time.Time:
		return isInstant && value.Unix() == 0
	case string:
		isEpoch := strings.HasPrefix(value, "1970-01-01") && strings.Trim(value[len("1970-01-01"):], "T0:.Z") == ""
		return isInstant && isEpoch || strings.HasSuffix(s.Name, ".Uuid") && strings.Trim(value, "0-") == ""
	}
	return isInstant && (s.Default == int32(0) || s.Default == int64(0))
}

func nullable(s *data.Schema) *data.Schema {
	optional := *s
	optional.Optional = true
	return &optional
}
