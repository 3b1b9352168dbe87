package schemajson

import (
	"context"
	"encoding/json"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro/avrodata"
	"github.com/weirstream/weir/internal/schema/schemaformat/jsonschema"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf/protodata"
	"github.com/weirstream/weir/schema/data"
)

// typedReader reads a payload in Connect's data model, which has the same logical types for all formats.
type typedReader func(payload []byte) (data.Value, error)

// newTypedReader returns nil for a schema that Connect cannot express, such as a recursive one.
func newTypedReader(s schemaformat.Schema) typedReader {
	switch s := s.(type) {
	case *avro.Schema:
		if r, err := avrodata.NewReader(s, avrodata.Options{KeepNulls: true, KeepLogicalTypes: true, KeepResolution: true}); err == nil {
			return r.Read
		}
	case *protobuf.Schema:
		return protodata.NewDecoder(s, protodata.Options{FlattenUnions: true, WrapperForNullable: true, IgnoreDefaults: true, KeepUint64: true}).Decode
	case *jsonschema.Schema:
		schema := s.ToConnect(jsonschema.ConnectOptions{})
		return func(payload []byte) (data.Value, error) { // a struct would lose the properties that the schema does not name
			text, err := oneLine(s, payload)
			return data.Value{Schema: schema, Data: json.RawMessage(text)}, err
		}
	}
	return nil
}

// ToData returns a part with the logical types of its schema. The value's data is a [json.RawMessage] if the format is JSON Schema, or if
// Connect's data model cannot hold it.
func (c *Codec) ToData(ctx context.Context, p Part) (data.Value, error) {
	s, payload, err := c.read(ctx, p)
	if err != nil {
		return data.Value{}, err
	}
	if read := s.typed(); read != nil {
		if v, err := read(payload); err == nil {
			return v, nil
		}
	}
	text, err := oneLine(s, payload)
	return data.Value{Data: json.RawMessage(text)}, err
}
