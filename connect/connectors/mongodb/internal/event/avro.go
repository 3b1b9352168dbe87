package event

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
)

// The default schemas. Their names and the order of their fields are part of the records' format.
const (
	defaultKeySchema = `{"type": "record", "name": "keySchema", "fields": [{"name": "_id", "type": "string"}]}`

	optionalText       = `"type": ["null", "string"]`
	namespaceFields    = `"fields": [{"name": "db", "type": "string"}, {"name": "coll", ` + optionalText + `}]`
	defaultValueSchema = `{"type": "record", "name": "ChangeStream", "fields": [
		{"name": "_id", "type": "string"},
		{"name": "operationType", ` + optionalText + `},
		{"name": "fullDocumentBeforeChange", ` + optionalText + `},
		{"name": "fullDocument", ` + optionalText + `},
		{"name": "ns", "type": ["null", {"type": "record", "name": "ns", ` + namespaceFields + `}]},
		{"name": "to", "type": ["null", {"type": "record", "name": "to", ` + namespaceFields + `}]},
		{"name": "documentKey", ` + optionalText + `},
		{"name": "updateDescription", "type": ["null", {"type": "record", "name": "updateDescription", "fields": [
			{"name": "updatedFields", ` + optionalText + `},
			{"name": "removedFields", "type": ["null", {"type": "array", "items": "string"}]},
			{"name": "truncatedArrays", "type": ["null", {"type": "array", "items": {"type": "record", "name": "truncatedArray", "fields": [
				{"name": "field", "type": "string"}, {"name": "newSize", "type": "int"}]}}]},
			{"name": "disambiguatedPaths", ` + optionalText + `}]}]},
		{"name": "clusterTime", ` + optionalText + `},
		{"name": "txnNumber", "type": ["null", "long"]},
		{"name": "lsid", "type": ["null", {"type": "record", "name": "lsid", "fields": [
			{"name": "id", "type": "string"}, {"name": "uid", "type": "string"}]}]}]}`
)

// parseSchema reads an Avro schema as MongoDB's connector does. A field's name may be a path, and logical types have no effect.
func (b *Builder) parseSchema(text string) (*plugin.Schema, error) {
	parsed, err := avro.Parse(text, nil, true)
	if err != nil {
		return nil, err
	}
	if parsed.Root().Kind != avro.Record {
		return nil, errors.New("the schema must be a record")
	}
	return b.fromAvro(parsed.Root(), nil)
}

// fromAvro converts a type that is inside the given records.
func (b *Builder) fromAvro(n *avro.Node, outer []*avro.Node) (s *plugin.Schema, err error) {
	if branch := n.Nullable(); branch != nil {
		if s, err = b.fromAvro(branch, outer); err != nil {
			return nil, err
		}
		return s.OrNull(), nil
	}
	s = &plugin.Schema{Kind: map[avro.Kind]plugin.Kind{
		avro.Boolean: plugin.Bool, avro.Int: plugin.Int32, avro.Long: plugin.Int64, avro.Float: plugin.Float32, avro.Double: plugin.Float64,
		avro.Bytes: plugin.Bytes, avro.String: plugin.String, avro.Array: plugin.List, avro.Map: plugin.Map, avro.Record: plugin.Object,
	}[n.Kind]}
	switch {
	case s.Kind == 0:
		return nil, fmt.Errorf("the type %s is not supported; use string, bytes, or a union of null and one type", n.Kind)
	case slices.Contains(outer, n):
		return nil, fmt.Errorf("the record %s contains itself; declare the inner one as a string, which gets its JSON", n.Name)
	case s.Kind == plugin.Object:
		s.Name = n.Name
		s.Fields, err = b.fieldsFromAvro(n, append(outer, n))
	case n.Elem != nil:
		if s.Elem, err = b.fromAvro(n.Elem, outer); s.Kind == plugin.Map {
			s.Key = b.text
		}
	}
	return s, err
}

func (b *Builder) fieldsFromAvro(record *avro.Node, outer []*avro.Node) (fields []plugin.Field, err error) {
	for _, f := range record.Fields {
		s, err := b.fromAvro(f.Type, outer)
		if err == nil && f.HasDefault && !s.Optional {
			s.Default, err = b.defaultValue(s, f.Default)
		}
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
		fields = append(fields, plugin.Field{Name: f.Name, Schema: s})
	}
	return fields, nil
}

func (b *Builder) defaultValue(s *plugin.Schema, json any) (any, error) {
	v, err := bsonjson.ParseValue(avro.AppendJSON(nil, json))
	if err != nil {
		return nil, err
	}
	return b.convert(s, v)
}
