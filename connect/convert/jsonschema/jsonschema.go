// Package jsonschema provides the converter for JSON records whose JSON Schemas are in a schema registry.
package jsonschema

import (
	"strings"

	"github.com/weirstream/weir/connect/convert/internal/registered"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	format "github.com/weirstream/weir/internal/schema/schemaformat/jsonschema"
)

// Format returns the converter io.confluent.connect.json.JsonSchemaConverter.
func Format() plugin.Format {
	return registered.Format("io.confluent.connect.json.JsonSchemaConverter", format.Format(), keys(), newMapping)
}

func keys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "object.additional.properties", Type: plugin.Flag, Default: "true",
			Doc: "Whether objects allow undeclared properties, in which case a new column is not backward compatible.",
		},
		{
			Name: "use.optional.for.nonrequired", Type: plugin.Flag, Default: "false",
			Doc: "Whether a property that is not required is read as optional also in a schema that a converter wrote.",
		},
		{
			Name: "ignore.default.for.nullables", Type: plugin.Flag, Default: "true",
			Doc: "Whether null in an optional field stays null if the field has a default.",
		},
		{
			Name: "decimal.format", Default: "BASE64", Doc: "How to write decimals: as BASE64 bytes, or as NUMERIC JSON numbers.",
			Refuse: func(v string) string {
				if strings.EqualFold(v, "BASE64") || strings.EqualFold(v, "NUMERIC") {
					return ""
				}
				return "want BASE64 or NUMERIC"
			},
		},
		{
			Name: "json.fail.invalid.schema", Type: plugin.Flag, Default: "false",
			Doc: "Whether to validate each record against all keywords of its schema.",
		},
		{
			Name: "generalized.sum.type.support", Type: plugin.Flag, Default: "false",
			Refused: "a union is read as the struct io.confluent.connect.json.OneOf",
		},
		{Name: "schemas.cache.config", Ignored: "the caches have a fixed size"},
	}
}

type mapping struct {
	options  format.ConnectOptions
	validate bool
}

func newMapping(c plugin.Config, _ plugin.Use) (registered.Mapping, error) {
	return mapping{validate: c.Flag("json.fail.invalid.schema"), options: format.ConnectOptions{
		Closed:                 !c.Flag("object.additional.properties"),
		NumericDecimals:        strings.EqualFold(strings.TrimSpace(c.String("decimal.format")), "NUMERIC"),
		OptionalUnlessRequired: c.Flag("use.optional.for.nonrequired"),
		KeepNulls:              c.Flag("ignore.default.for.nullables"),
	}}, nil
}

func (m mapping) Local(s *plugin.Schema) (local schemaclient.Local, err error) {
	if s != nil {
		local.Name = s.Name
	}
	text, err := format.FromConnect(s, m.options)
	if local.Text = text; m.options.Closed {
		local.Evolve = func(versions []*schemaclient.Schema) (string, error) {
			if len(versions) == 0 {
				return text, nil
			}
			return format.KeepDropped(text, versions[0].Text)
		}
	}
	return local, err
}

func (m mapping) Encoder(from *plugin.Schema, to *schemaclient.Schema, own bool) (registered.Encode, error) {
	if own && !m.validate {
		return func(dst []byte, v any) ([]byte, error) { return m.options.Append(dst, from, v) }, nil
	}
	target, err := format.Parse(to.Text, to.Refs, true)
	if err != nil {
		return nil, err
	}
	return target.Encoder(from, m.options)
}

func (m mapping) Decoder(s *schemaclient.Schema) (registered.Decode, error) {
	parsed, err := format.Parse(s.Text, s.Refs, true)
	if err != nil {
		return nil, err
	}
	decode, err := parsed.Decoder(m.options)
	if err != nil || !m.validate {
		return decode, err
	}
	return func(payload []byte) (plugin.Value, error) {
		if err := parsed.Validate(payload); err != nil {
			return plugin.Value{}, err
		}
		return decode(payload)
	}, nil
}
