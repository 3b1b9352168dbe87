// Package avro provides the converter for Avro with a schema registry, under the class name of Confluent's.
package avro

import (
	"fmt"

	"github.com/weirstream/weir/connect/convert/internal/registered"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro/avrodata"
	"github.com/weirstream/weir/internal/schema/slab"
)

// Format returns the converter io.confluent.connect.avro.AvroConverter.
func Format() plugin.Format {
	return registered.Format("io.confluent.connect.avro.AvroConverter", avro.Format(), keys(), newMapping)
}

func keys() []plugin.Key {
	flag := func(name, value, doc string) plugin.Key {
		return plugin.Key{Name: name, Type: plugin.Flag, Default: value, Doc: doc}
	}
	refused := func(name, reason string) plugin.Key {
		return plugin.Key{Name: name, Type: plugin.Flag, Default: "false", Refused: reason}
	}
	return []plugin.Key{
		flag("connect.meta.data", "true", "Whether Avro schemas keep the names, versions, parameters and defaults of Connect's."),
		flag("enhanced.avro.schema.support", "false", "Whether enums are written as enums, and branches of unions have their full names."),
		flag("scrub.invalid.names", "false", "Whether to replace the characters that Avro forbids in field names."),
		flag("allow.optional.map.keys", "false", "Whether a map with optional string keys is an Avro map, and not an array of entries."),
		flag("ignore.default.for.nullables", "true", "Whether a null in an optional field stays null although the field has a default."),
		flag("discard.type.doc.default", "false", "Whether the documentation of a field's Connect schema is the Avro field's."),
		refused("generalized.sum.type.support", "a union is the struct io.confluent.connect.avro.Union"),
		refused("flatten.singleton.unions", "a union of one type is a struct with one field"),
		{Name: "schemas.cache.config", Ignored: "the caches have a fixed size"},
	}
}

type mapping struct {
	options avrodata.Options

	// Some sources and transforms make a new Schema for each record, and comparing is cheaper than mapping.
	last      *plugin.Schema
	lastLocal schemaclient.Local
}

func newMapping(c plugin.Config, _ plugin.Use) (registered.Mapping, error) {
	return &mapping{options: avrodata.Options{
		NoMetadata: !c.Flag("connect.meta.data"), Enhanced: c.Flag("enhanced.avro.schema.support"),
		ScrubNames: c.Flag("scrub.invalid.names"), OptionalMapKeys: c.Flag("allow.optional.map.keys"),
		KeepNulls: c.Flag("ignore.default.for.nullables"), DiscardTypeDoc: c.Flag("discard.type.doc.default"),
		Values: &slab.Values{},
	}}, nil
}

func (m *mapping) Local(s *plugin.Schema) (schemaclient.Local, error) {
	if m.last == nil || !m.last.Equal(s) {
		w, err := avrodata.NewWriter(s, m.options)
		if err != nil {
			return schemaclient.Local{}, err
		}
		m.last, m.lastLocal = s, schemaclient.Local{Name: w.Name(), Text: w.Schema().Text()}
	}
	return m.lastLocal, nil
}

func (m *mapping) Encoder(from *plugin.Schema, to *schemaclient.Schema, _ bool) (registered.Encode, error) {
	target, err := parse(to)
	if err != nil {
		return nil, err
	}
	w, err := avrodata.NewWriterTo(from, target, m.options)
	if err != nil {
		return nil, err
	}
	return w.Append, nil
}

func (m *mapping) Decoder(s *schemaclient.Schema) (registered.Decode, error) {
	source, err := parse(s)
	if err != nil {
		return nil, err
	}
	r, err := avrodata.NewReader(source, m.options)
	if err != nil {
		return nil, err
	}
	return r.Read, nil
}

func parse(s *schemaclient.Schema) (*avro.Schema, error) {
	parsed, err := avro.Parse(s.Text, s.Refs, true)
	if err != nil {
		return nil, fmt.Errorf("the registry's schema is not valid Avro: %w", err)
	}
	return parsed, nil
}
