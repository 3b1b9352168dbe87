package protobuf

import (
	"github.com/weirstream/weir/internal/schema/rowcodec"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf/protodata"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// Rows returns the option with which [rows.Serde] reads and writes Protobuf through a registry. A pointer is written as
// an optional field. Both optional fields and wrapper types are read as nullable, and each field of a oneof as a column.
// Protobuf has no null list or map, so a nil slice or map is read back as an empty one. For keys, add [schema.ForKey].
func Rows(client *schema.Client, opts ...schema.Option) rows.Option {
	o := schemaclient.Apply(opts)
	return rowcodec.Keyed((*schemaclient.Client)(client), o.Key, func(key bool) rowcodec.Option {
		o := o.WithKey(key)
		return rowcodec.Identified([...]any{schemaformat.Protobuf, client, o}, rowsOption((*schemaclient.Client)(client), o))
	})
}

func rowsOption(c *schemaclient.Client, o schemaclient.Options) rowcodec.Option {
	mapping := protodata.Options{
		Enhanced: true, OptionalForNullable: true, WrapperForNullable: true, FlattenUnions: true, IgnoreDefaults: true, ScrubNames: true,
		Strict: true,
	}
	reader := schemaclient.NewReader(c, schemaformat.Protobuf, o, mapping.DecoderFor)
	read := func(topic string, record []byte, header rowcodec.Header) (data.Value, error) {
		decoder, payload, err := reader.Read(topic, record, idHeader(o, header))
		if err != nil {
			return data.Value{}, err
		}
		return decoder.Decode(payload)
	}
	return rowcodec.WithValues(read, func(s *data.Schema) (rowcodec.WriteFunc, error) {
		local, err := mapping.Local(s)
		if err != nil {
			return nil, err
		}
		writer := schemaclient.NewWriter(c, local, o, func(to *schemaclient.Schema, _ bool) (protodata.Encoder, error) {
			return mapping.EncoderFor(s, to)
		})
		return func(dst []byte, topic string, v any) ([]byte, error) {
			dst, encode, err := writer.Append(dst, topic)
			if err != nil {
				return nil, err
			}
			return encode(dst, v)
		}, nil
	})
}
