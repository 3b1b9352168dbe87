package convert

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/slab"
)

// jsonFormat is Kafka's JsonConverter. With schemas enabled a record is {"schema":...,"payload":...}; otherwise it
// is just the payload.
func jsonFormat() plugin.Format {
	return plugin.Format{
		Class: "org.apache.kafka.connect.json.JsonConverter",
		Keys: []plugin.Key{
			{
				Name: "schemas.enable", Type: plugin.Flag, Default: "true", Importance: plugin.High,
				Doc: "Whether each record includes its schema.",
			},
			{
				Name: "schemas.cache.size", Type: plugin.Whole, Default: "1000", Min: new(int64(0)),
				Doc: "Maximum number of converted schemas to cache.",
			},
			{
				Name: "decimal.format", Default: "BASE64", Importance: plugin.Low,
				Doc:    "How to write decimals: as BASE64 bytes, or as NUMERIC JSON numbers.",
				Refuse: func(v string) string { return oneOfFold(v, "BASE64", "NUMERIC") },
			},
			{
				Name: "replace.null.with.default", Type: plugin.Flag, Default: "true",
				Doc: "Whether to replace null with the field's default.",
			},
		},
		New: func(c plugin.Config, _ plugin.Use) (plugin.Converter, error) {
			return &jsonConverter{
				schemas: c.Flag("schemas.enable"), cacheSize: int(c.Int("schemas.cache.size")),
				undecided: c.String("decimal.format") == "",
				codec: connectjson.Codec{
					Numeric: foldEqual(c.String("decimal.format"), "NUMERIC"), Defaults: c.Flag("replace.null.with.default"),
				},
				encodeCache: map[*plugin.Schema]*jsonEncoder{}, decodeCache: map[string]*plugin.Schema{},
				templates: map[string]*connectjson.Template{},
			}, nil
		},
	}
}

type jsonConverter struct {
	schemas     bool // records include their schema
	undecided   bool // the connector has left decimal.format without a default
	codec       connectjson.Codec
	cacheSize   int // capacity of each schema cache
	encodeCache map[*plugin.Schema]*jsonEncoder
	decodeCache map[string]*plugin.Schema
	templates   map[string]*connectjson.Template // of the last record of each topic, since a sink may merge several
	values      slab.Values
	output
}

// Encode implements plugin.Converter.
func (c *jsonConverter) Encode(_ string, v plugin.Value) ([]byte, error) {
	if v.Schema == nil && v.Data == nil {
		return nil, nil
	}
	e, err := c.encoderOf(v.Schema)
	if err != nil {
		return nil, err
	}
	out := append(c.scratch[:0], e.prefix...)
	if e.writer != nil {
		out, err = e.writer.Append(out, v.Data)
	} else {
		out, err = c.codec.Append(out, v.Schema, v.Data)
	}
	if err != nil {
		return nil, err
	}
	if c.schemas {
		out = append(out, '}')
	}
	return c.result(out), nil
}

// jsonEncoder holds what the records of one schema have in common.
type jsonEncoder struct {
	prefix []byte              // the part of the envelope that precedes the payload; nil without schemas
	writer *connectjson.Writer // nil until the second record, because some sources make a new schema for each
}

func (c *jsonConverter) encoderOf(s *plugin.Schema) (*jsonEncoder, error) {
	if e := c.encodeCache[s]; e != nil {
		if e.writer == nil && s != nil {
			e.writer = c.codec.NewWriter(s)
		}
		return e, nil
	}
	if c.undecided && hasDecimal(s) {
		return nil, errUndecided
	}
	e := &jsonEncoder{}
	if c.schemas {
		text, err := c.codec.AppendSchema([]byte(connectjson.BeforeSchema), s)
		if err != nil {
			return nil, err
		}
		e.prefix = append(text, connectjson.BeforePayload...)
	}
	if len(c.encodeCache) >= c.cacheSize {
		clear(c.encodeCache)
	}
	c.encodeCache[s] = e
	return e, nil
}

var errUndecided = &plugin.TaskError{
	Code: "decimal_format_unset", Repair: plugin.Configure,
	Cause:  errors.New(`without schemas, a decimal's bytes lack its scale, so that 19.99 and 199.9 are both "B88="`),
	Remedy: "set decimal.format=NUMERIC for numbers, decimal.handling.mode=string for text, or decimal.format=BASE64 for those bytes",
}

func hasDecimal(s *plugin.Schema) bool {
	return s != nil && (s.Name == plugin.DecimalName || hasDecimal(s.Elem) ||
		slices.ContainsFunc(s.Fields, func(f plugin.Field) bool { return hasDecimal(f.Schema) }))
}

// errEnvelope starts with Kafka Connect's wording, which users search for.
var errEnvelope = errors.New(`JsonConverter with schemas.enable requires "schema" and "payload" fields ` +
	`and may not contain additional fields; ` +
	`for plain JSON set value.converter=org.apache.kafka.connect.json.JsonConverter and value.converter.schemas.enable=false ` +
	`(for keys, the same with key.converter)`)

// Decode implements plugin.Converter.
func (c *jsonConverter) Decode(topic string, text []byte) (plugin.Value, error) {
	if text == nil {
		return plugin.Value{}, nil
	}
	if !c.schemas {
		data, err := c.codec.Read(nil, text)
		return plugin.Value{Data: data}, err
	}
	if previous := c.templates[topic]; previous != nil {
		if data, ok := previous.Read(text); ok {
			previous.Prepare(&c.values) // only now that the schema has repeated
			return plugin.Value{Schema: previous.Schema, Data: data}, nil
		}
	}
	schema, payload, err := connectjson.Split(text)
	if err != nil {
		return plugin.Value{}, err
	}
	if schema == nil {
		return plugin.Value{}, errEnvelope
	}
	s, err := c.schemaOf(schema)
	if err != nil {
		return plugin.Value{}, fmt.Errorf("schema: %w", err)
	}
	if len(c.templates) >= c.cacheSize {
		clear(c.templates)
	}
	c.templates[topic] = new(c.codec.TemplateOf(text, payload, s))
	data, err := c.codec.Read(s, payload)
	return plugin.Value{Schema: s, Data: data}, err
}

// schemaOf parses a schema. It caches the result by text, since the records of a topic repeat their schema.
func (c *jsonConverter) schemaOf(text []byte) (*plugin.Schema, error) {
	if s, known := c.decodeCache[string(text)]; known {
		return s, nil
	}
	s, err := c.codec.ReadSchema(text)
	if err != nil {
		return nil, err
	}
	if len(c.decodeCache) >= c.cacheSize {
		clear(c.decodeCache)
	}
	c.decodeCache[string(text)] = s
	return s, nil
}
