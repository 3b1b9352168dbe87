// Package transform changes and filters single records on their way through a
// connector: one file a transform or predicate, each under the name of Kafka Connect's.
package transform

import (
	"fmt"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	classes    = "org.apache.kafka.connect.transforms."
	predicates = classes + "predicates."
)

// All returns the transforms that come with Weir.
func All() []plugin.Transformation {
	var all []plugin.Transformation
	for _, sided := range [][]plugin.Transformation{
		cast(), extractField(), flatten(), headerFrom(), hoistField(), insertField(),
		maskField(), replaceField(), setSchemaMetadata(), timestampConverter(),
	} {
		all = append(all, sided...)
	}
	all = append(all,
		logicalRouter("ByLogicalTableRouter", "__dbz__physicalTableIdentifier"),
		logicalRouter("ToLogicalTopicRouter", "__dbz__sourceIdentifier"),
	)
	return append(all, dropHeaders(), eventRouter(), extractNewRecordState(), filter(), insertHeader(), regexRouter(), timestampRouter(), valueToKey())
}

// Predicates returns the predicates that come with Weir.
func Predicates() []plugin.Condition {
	return []plugin.Condition{hasHeaderKey(), recordIsTombstone(), topicNameMatches()}
}

// change gives the key or the value of a record anew.
type change func(r *plugin.Record, v plugin.Value) (plugin.Value, error)

// sides makes two transforms of a change: one of the key, one of the value.
func sides(name string, keys []plugin.Key, prepare func(plugin.Config) (change, error)) []plugin.Transformation {
	side := func(suffix string, of func(*plugin.Record) *plugin.Value) plugin.Transformation {
		return plugin.Transformation{Class: classes + name + suffix, Keys: keys, New: func(c plugin.Config) (plugin.Transform, error) {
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
		side("$Key", func(r *plugin.Record) *plugin.Value { return &r.Key }),
		side("$Value", func(r *plugin.Record) *plugin.Value { return &r.Value }),
	}
}

// nullsKey is the key that most transforms share.
func nullsKey() plugin.Key {
	return plugin.Key{Name: "replace.null.with.default", Type: plugin.Flag, Default: "true", Doc: "Whether a null becomes the default of its field."}
}

// remade remembers the schema that a transform makes of another one: the records of a
// topic share theirs. A nil *remade makes it each time.
type remade map[*plugin.Schema]*plugin.Schema

// remembered bounds a cache of schemas; a source may make a new one for each record.
const remembered = 1000

func (m remade) of(s *plugin.Schema, remake func() (*plugin.Schema, error)) (*plugin.Schema, error) {
	if next, known := m[s]; known {
		return next, nil
	}
	next, err := remake()
	if err != nil {
		return nil, err
	}
	if len(m) >= remembered {
		clear(m)
	}
	m[s] = next
	return next, nil
}

// basics returns a schema with the name, version, text and parameters of another, for
// other fields.
func basics(s *plugin.Schema, fields []plugin.Field) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.Object, Name: s.Name, Version: s.Version, Doc: s.Doc, Params: s.Params, Fields: fields}
}

// fieldOf returns the data of a field, its default instead of null if that is wanted.
func fieldOf(s *plugin.Schema, data plugin.Struct, i int, defaults bool) any {
	if data[i] == nil && defaults {
		return s.Fields[i].Schema.Default
	}
	return data[i]
}

// fields returns the data of a value that has fields: those of a struct, or a copy of the
// entries of a map without schema.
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
		return nil, nil, fmt.Errorf("without a schema it works on objects, not on %s", describe(v.Data))
	}
	return nil, nil, fmt.Errorf("it works on structs, not on %s", describe(v.Data))
}

func describe(data any) string {
	if data == nil {
		return "null; a predicate such as RecordIsTombstone keeps deletions out"
	}
	return fmt.Sprintf("a %T", data)
}
