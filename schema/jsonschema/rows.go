package jsonschema

import (
	"github.com/weirstream/weir/internal/schema/rowcodec"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/jsonschema"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// Rows returns the option with which [rows.Serde] reads and writes the records of JsonSchemaConverter. The objects that it
// writes allow no other properties, so adding a field is backward compatible. For keys, add [schema.ForKey].
func Rows(client *schema.Client, opts ...schema.Option) rows.Option {
	o := schemaclient.Apply(opts)
	return rowcodec.Keyed((*schemaclient.Client)(client), o.Key, func(key bool) rowcodec.Option {
		o := o.WithKey(key)
		return rowcodec.Identified([...]any{schemaformat.JSON, client, o}, rowsOption((*schemaclient.Client)(client), o))
	})
}

func rowsOption(c *schemaclient.Client, o schemaclient.Options) rowcodec.Option {
	mapping := format.ConnectOptions{Closed: true, KeepNulls: true, ExactNumbers: true, MarkUntyped: true}
	reader := schemaclient.NewReader(c, schemaformat.JSON, o, func(s *schemaclient.Schema) (func([]byte) (data.Value, error), error) {
		parsed, err := format.Parse(s.Text, s.Refs, true)
		if err != nil {
			return nil, err
		}
		return parsed.Decoder(mapping)
	})
	read := func(topic string, record []byte, header rowcodec.Header) (data.Value, error) {
		decode, payload, err := reader.Read(topic, record, headerValue(header, o.Header()))
		if err != nil {
			return data.Value{}, err
		}
		return decode(payload)
	}
	return rowcodec.WithValues(read, func(s *data.Schema) (rowcodec.WriteFunc, error) { return rowWriter(c, o, mapping, s) })
}

func rowWriter(c *schemaclient.Client, o schemaclient.Options, mapping format.ConnectOptions, s *data.Schema) (rowcodec.WriteFunc, error) {
	text, err := format.FromConnect(s, mapping)
	if err != nil {
		return nil, err
	}
	local := schemaclient.Local{Type: schemaformat.JSON, Name: s.Name, Text: text}
	type encoder = func(dst []byte, v any) ([]byte, error)
	writer := schemaclient.NewWriter(c, local, o, func(to *schemaclient.Schema, own bool) (encoder, error) {
		if own {
			return func(dst []byte, v any) ([]byte, error) { return mapping.Append(dst, s, v) }, nil
		}
		target, err := format.Parse(to.Text, to.Refs, true)
		if err != nil {
			return nil, err
		}
		return target.Encoder(s, mapping)
	})
	return func(dst []byte, topic string, v any) ([]byte, error) {
		dst, encode, err := writer.Append(dst, topic)
		if err != nil {
			return nil, err
		}
		return encode(dst, v)
	}, nil
}
