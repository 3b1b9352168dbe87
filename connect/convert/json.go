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

// jsonFormat is Kafka's JsonConverter: with schemas, a record is
// {"schema":...,"payload":...}, without them it is the payload alone.
func jsonFormat() plugin.Format {
	return plugin.Format{
		Class: "org.apache.kafka.connect.json.JsonConverter",
		Keys: []plugin.Key{
			{Name: "schemas.enable", Type: plugin.Flag, Default: "true", Importance: plugin.High, Doc: "Whether each record carries its schema."},
			{Name: "schemas.cache.size", Type: plugin.Whole, Default: "1000", Min: new(int64(0)), Doc: "How many schemas are kept in their other form."},
			{
				Name: "decimal.format", Default: "BASE64", Importance: plugin.Low, Doc: "Decimals as BASE64, of their bytes, or NUMERIC, as JSON numbers.",
				Refuse: func(v string) string { return oneOfFold(v, "BASE64", "NUMERIC") },
			},
			{Name: "replace.null.with.default", Type: plugin.Flag, Default: "true", Doc: "Whether a null becomes the default of its field."},
		},
		New: func(c plugin.Config, _ plugin.Use) (plugin.Converter, error) {
			return &jsonConverter{
				schemas: c.Flag("schemas.enable"), numeric: foldEqual(c.String("decimal.format"), "NUMERIC"),
				defaults: c.Flag("replace.null.with.default"), most: int(c.Int("schemas.cache.size")),
				written: map[*plugin.Schema][]byte{}, read: map[string]*plugin.Schema{},
			}, nil
		},
	}
}

type jsonConverter struct {
	schemas  bool // records carry them
	numeric  bool // decimals are numbers
	defaults bool // a null becomes the default of its field
	most     int  // schemas in each of the caches
	written  map[*plugin.Schema][]byte
	read     map[string]*plugin.Schema
	scratch  []byte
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

// appendEnvelope writes what stands before the payload.
func (c *jsonConverter) appendEnvelope(out []byte, s *plugin.Schema) ([]byte, error) {
	out = append(out, `{"schema":`...)
	text, known := c.written[s]
	if !known {
		var err error
		if text, err = c.appendSchema(nil, s, ""); err != nil {
			return nil, err
		}
		if len(c.written) >= c.most {
			clear(c.written)
		}
		c.written[s] = text
	}
	return append(append(out, text...), `,"payload":`...), nil
}

// errEnvelope has the words that people search for.
var errEnvelope = errors.New(`JsonConverter with schemas.enable requires "schema" and "payload" fields and may not contain additional fields; ` +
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
		data, err = plain(data)
		return plugin.Value{Data: data}, err
	}
	var envelope map[string]json.RawMessage
	if err := json.Unmarshal(text, &envelope); err != nil {
		if json.Valid(text) {
			return plugin.Value{}, errEnvelope
		}
		return plugin.Value{}, fmt.Errorf("no JSON: %w", err)
	}
	schema, some := envelope["schema"]
	payload, both := envelope["payload"]
	if !some || !both || len(envelope) != 2 {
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

// schemaOf reads a schema, or finds it by its text: records of one topic repeat it.
func (c *jsonConverter) schemaOf(text []byte) (*plugin.Schema, error) {
	if s, known := c.read[string(text)]; known {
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
	if len(c.read) >= c.most {
		clear(c.read)
	}
	c.read[string(text)] = s
	return s, nil
}

// parse reads JSON text; numbers keep all their digits.
func parse(text []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var data any
	if err := d.Decode(&data); err != nil {
		return nil, fmt.Errorf("no JSON: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("no JSON: text goes on behind the value")
	}
	return data, nil
}
