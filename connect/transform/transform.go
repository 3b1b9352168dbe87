// Package transform provides the built-in single message transforms (SMTs) and predicates. Each has its own file,
// and the class name that it has in Kafka Connect or Debezium.
package transform

import (
	"fmt"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	classPrefix     = "org.apache.kafka.connect.transforms."
	predicatePrefix = classPrefix + "predicates."
)

// All returns the built-in transforms.
func All() []plugin.Transformation {
	var all []plugin.Transformation
	for _, variants := range [][]plugin.Transformation{
		cast(), extractField(), flatten(), headerFrom(), hoistField(), insertField(),
		maskField(), replaceField(), setSchemaMetadata(), timestampConverter(),
	} {
		all = append(all, variants...)
	}
	all = append(all,
		logicalRouter("ByLogicalTableRouter", "__dbz__physicalTableIdentifier"),
		logicalRouter("ToLogicalTopicRouter", "__dbz__sourceIdentifier"),
	)
	return append(all, dropHeaders(), eventRouter(), extractNewRecordState(), filter(),
		insertHeader(), regexRouter(), timestampRouter(), valueToKey())
}

// Predicates returns the built-in predicates.
func Predicates() []plugin.Condition {
	return []plugin.Condition{hasHeaderKey(), recordIsTombstone(), topicNameMatches()}
}

// valueFunc returns the new key or value of a record.
type valueFunc func(r *plugin.Record, v plugin.Value) (plugin.Value, error)

// keyAndValue returns the $Key and $Value variants of a transform.
func keyAndValue(name string, keys []plugin.Key, prepare func(plugin.Config) (valueFunc, error)) []plugin.Transformation {
	variant := func(suffix string, of func(*plugin.Record) *plugin.Value) plugin.Transformation {
		return plugin.Transformation{Class: classPrefix + name + suffix, Keys: keys, New: func(c plugin.Config) (plugin.Transform, error) {
			apply, err := prepare(c)
			if err != nil {
				return nil, err
			}
			return func(r *plugin.Record) (*plugin.Record, error) {
				part := of(r)
				next, err := apply(r, *part)
				if err != nil {
					return nil, fmt.Errorf("%s%s: %w", name, suffix, err)
				}
				*part = next
				return r, nil
			}, nil
		}}
	}
	return []plugin.Transformation{
		variant("$Key", func(r *plugin.Record) *plugin.Value { return &r.Key }),
		variant("$Value", func(r *plugin.Record) *plugin.Value { return &r.Value }),
	}
}

// replaceNullKey returns the config key that most transforms share.
func replaceNullKey() plugin.Key {
	return plugin.Key{
		Name: "replace.null.with.default", Type: plugin.Flag, Default: "true",
		Doc: "Whether to replace null with the field's default. If the connector has a key of this name, its value is the default.",
	}
}

// schemaCache maps input schemas to a transform's output schemas, since the records of a topic share a schema.
type schemaCache map[*plugin.Schema]*plugin.Schema

// maxCachedSchemas bounds each cache, since a source may create a new schema for every record.
const maxCachedSchemas = 1000

func (m schemaCache) get(s *plugin.Schema, build func() (*plugin.Schema, error)) (*plugin.Schema, error) {
	if next, known := m[s]; known {
		return next, nil
	}
	next, err := build()
	if err != nil {
		return nil, err
	}
	if len(m) >= maxCachedSchemas {
		clear(m)
	}
	m[s] = next
	return next, nil
}

// withFields returns a struct schema with the name, version, doc and parameters of s, and the given fields.
func withFields(s *plugin.Schema, fields []plugin.Field) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.Object, Name: s.Name, Version: s.Version, Doc: s.Doc, Params: s.Params, Fields: fields}
}

// fieldOf returns the value of field i. If defaults is set, null is replaced with the field's default.
func fieldOf(s *plugin.Schema, data plugin.Struct, i int, defaults bool) any {
	if data[i] == nil && defaults {
		return s.Fields[i].Schema.Default
	}
	return data[i]
}

// fields returns the fields of a struct, or a copy of the entries of a schemaless map.
func fields(v plugin.Value) (plugin.Struct, map[string]any, error) {
	switch data := v.Data.(type) {
	case plugin.Struct:
		return data, nil, nil
	case map[string]any:
		if v.Schema == nil {
			return nil, maps.Clone(data), nil
		}
	}
	if v.Schema == nil {
		return nil, nil, fmt.Errorf("schemaless data must be an object, not %s", describe(v.Data))
	}
	return nil, nil, fmt.Errorf("data with a schema must be a struct, not %s", describe(v.Data))
}

func describe(data any) string {
	if data == nil {
		return "null; use the RecordIsTombstone predicate to skip tombstones"
	}
	return fmt.Sprintf("a %T", data)
}
