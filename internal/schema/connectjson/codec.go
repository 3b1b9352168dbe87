// Package connectjson reads and writes the JSON of Kafka Connect's JsonConverter, with or without the envelope that
// holds the schema. The converter and typed rows both use it.
package connectjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/schema/data"
)

// An envelope is BeforeSchema, the schema, BeforePayload, the payload and a closing brace.
const (
	BeforeSchema  = `{"schema":`
	BeforePayload = `,"payload":`
)

// Codec converts between JSON and Connect data. It has no state.
type Codec struct {
	Numeric  bool // decimals are written as JSON numbers
	Defaults bool // null is replaced with the field's default
}

// Split returns the two parts of an envelope, or nil for JSON that is not one.
func Split(text []byte) (schema, payload []byte, err error) {
	var envelope map[string]json.RawMessage
	if err := json.Unmarshal(text, &envelope); err != nil && !json.Valid(text) {
		return nil, nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if schema, payload = envelope["schema"], envelope["payload"]; schema == nil || payload == nil || len(envelope) != 2 {
		return nil, nil, nil
	}
	return schema, payload, nil
}

// Read parses a payload of schema s, which may be nil.
func (c Codec) Read(s *data.Schema, text []byte) (any, error) {
	v, err := Parse(text)
	if err != nil {
		return nil, err
	}
	return c.typed(s, v)
}

// ReadSchema parses the schema of an envelope.
func (c Codec) ReadSchema(text []byte) (*data.Schema, error) {
	v, err := Parse(text)
	if err != nil {
		return nil, err
	}
	return c.readSchema(v)
}

// AppendSchema appends the schema of an envelope.
func (c Codec) AppendSchema(out []byte, s *data.Schema) ([]byte, error) {
	return c.appendSchema(out, s, nil)
}

// Parse parses JSON, keeping numbers as json.Number so that no digits are lost.
func Parse(text []byte) (any, error) {
	sc := scanner{Scanner: jsontext.Scanner{In: text}}
	if v, ok := sc.value(0); ok && sc.AtEnd() {
		return v, nil
	}
	return parseAny(text)
}

// parseAny is Parse for any depth, and explains what is invalid.
func parseAny(text []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("invalid JSON: unexpected data after the value")
	}
	return v, nil
}
