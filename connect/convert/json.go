package convert

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/weirstream/weir/connect/plugin"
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
				schemas: c.Flag("schemas.enable"), numeric: foldEqual(c.String("decimal.format"), "NUMERIC"),
				defaults: c.Flag("replace.null.with.default"), cacheSize: int(c.Int("schemas.cache.size")),
				encodeCache: map[*plugin.Schema][]byte{}, decodeCache: map[string]*plugin.Schema{},
			}, nil
		},
	}
}

type jsonConverter struct {
	schemas     bool // records include their schema
	numeric     bool // decimals are written as JSON numbers
	defaults    bool // null is replaced with the field's default
	cacheSize   int  // capacity of each schema cache
	encodeCache map[*plugin.Schema][]byte
	decodeCache map[string]*plugin.Schema
	scratch     []byte
}

// Encode implements plugin.Converter.
func (c *jsonConverter) Encode(_ string, v plugin.Value) ([]byte, error) {
	if v.Schema == nil && v.Data == nil {
		return nil, nil
	}
	out, err := c.scratch[:0], error(nil)
	if c.schemas {
		if out, err = c.appendEnvelope(out, v.Schema); err != nil {
			return nil, err
		}
	}
	if out, err = c.append(out, v.Schema, v.Data); err != nil {
		return nil, err
	}
	if c.schemas {
		out = append(out, '}')
	}
	c.scratch = out
	return slices.Clone(out), nil
}

// appendEnvelope appends the part of the envelope that precedes the payload.
func (c *jsonConverter) appendEnvelope(out []byte, s *plugin.Schema) ([]byte, error) {
	out = append(out, `{"schema":`...)
	text, known := c.encodeCache[s]
	if !known {
		var err error
		if text, err = c.appendSchema(nil, s, ""); err != nil {
			return nil, err
		}
		if len(c.encodeCache) >= c.cacheSize {
			clear(c.encodeCache)
		}
		c.encodeCache[s] = text
	}
	return append(append(out, text...), `,"payload":`...), nil
}

// errEnvelope starts with Kafka Connect's wording, which users search for.
var errEnvelope = errors.New(`JsonConverter with schemas.enable requires "schema" and "payload" fields ` +
	`and may not contain additional fields; ` +
	`for plain JSON set value.converter=org.apache.kafka.connect.json.JsonConverter and value.converter.schemas.enable=false ` +
	`(for keys, the same with key.converter)`)

// Decode implements plugin.Converter.
func (c *jsonConverter) Decode(_ string, text []byte) (plugin.Value, error) {
	if text == nil {
		return plugin.Value{}, nil
	}
	if !c.schemas {
		data, err := parse(text)
		if err != nil {
			return plugin.Value{}, err
		}
		data, err = schemaless(data)
		return plugin.Value{Data: data}, err
	}
	var envelope map[string]json.RawMessage
	if err := json.Unmarshal(text, &envelope); err != nil {
		if json.Valid(text) {
			return plugin.Value{}, errEnvelope
		}
		return plugin.Value{}, fmt.Errorf("invalid JSON: %w", err)
	}
	schema, hasSchema := envelope["schema"]
	payload, hasPayload := envelope["payload"]
	if !hasSchema || !hasPayload || len(envelope) != 2 {
		return plugin.Value{}, errEnvelope
	}
	s, err := c.schemaOf(schema)
	if err != nil {
		return plugin.Value{}, fmt.Errorf("schema: %w", err)
	}
	data, err := parse(payload)
	if err != nil {
		return plugin.Value{}, err
	}
	data, err = c.typed(s, data)
	return plugin.Value{Schema: s, Data: data}, err
}

// schemaOf parses a schema. It caches the result by text, since the records of a topic repeat their schema.
func (c *jsonConverter) schemaOf(text []byte) (*plugin.Schema, error) {
	if s, known := c.decodeCache[string(text)]; known {
		return s, nil
	}
	data, err := parse(text)
	if err != nil {
		return nil, err
	}
	s, err := c.readSchema(data)
	if err != nil {
		return nil, err
	}
	if len(c.decodeCache) >= c.cacheSize {
		clear(c.decodeCache)
	}
	c.decodeCache[string(text)] = s
	return s, nil
}

// parse parses JSON, keeping numbers as json.Number so that no digits are lost.
func parse(text []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var data any
	if err := d.Decode(&data); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("invalid JSON: unexpected data after the value")
	}
	return data, nil
}
