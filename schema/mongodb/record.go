package mongodb

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
)

// stringEnvelope starts the records of a source with the default settings of both connector and worker.
const stringEnvelope = `{"schema":{"type":"string","optional":false},"payload":`

// parse returns the document in a record as BSON, or nil if the record is null. The result shares no memory with b.
func (c *coder) parse(b []byte) ([]byte, error) {
	if bsonjson.IsFramed(b) {
		return bytes.Clone(b), bsonjson.Validate(b, bsonjson.MaxDepth)
	}
	if payload, ok := bytes.CutPrefix(b, []byte(stringEnvelope)); ok && bytes.HasSuffix(payload, []byte(`"}`)) {
		b = payload[:len(payload)-1]
	} else if t := c.template.Load(); t != nil {
		if payload, ok := t.Read(b); ok {
			return fromConnect(t.Schema, payload)
		}
	}
	if len(b) == 0 {
		return nil, nil
	}
	v, err := bsonjson.ParseValue(b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the record is neither JSON nor BSON: %w", err)
	case v.Type == bsoncore.TypeEmbeddedDocument && isEnvelope(v.Data):
		return c.parseEnvelope(b)
	case v.Type == bsoncore.TypeString:
		return parseString(bsonjson.Text(v))
	}
	return asDocument(v)
}

// parseString reads the string in which JsonConverter has put a document: JSON, or BSON in base64.
func parseString(text []byte) ([]byte, error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return bsonjson.Parse(make([]byte, 0, len(text)), text)
	}
	document, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || !bsonjson.IsFramed(document) {
		return nil, fmt.Errorf("the string %.40q is not a document", text)
	}
	return document, bsonjson.Validate(document, bsonjson.MaxDepth)
}

// isEnvelope reports whether a document is JsonConverter's envelope.
func isEnvelope(document []byte) bool {
	fields := 0
	for name := range bsonjson.Elements(document) {
		if fields++; string(name) != "schema" && string(name) != "payload" {
			return false
		}
	}
	schema := bsonjson.Field(document, "schema")
	return fields == 2 && (schema.Type == bsoncore.TypeNull ||
		schema.Type == bsoncore.TypeEmbeddedDocument && bsonjson.Field(schema.Data, "type").Type == bsoncore.TypeString)
}

// parseEnvelope reads a payload by its schema, which has the scales of decimals, and tells times from numbers.
func (c *coder) parseEnvelope(b []byte) ([]byte, error) {
	schemaText, payloadText, err := connectjson.Split(b)
	if err != nil {
		return nil, err
	}
	var codec connectjson.Codec
	schema, err := codec.ReadSchema(schemaText)
	if err != nil {
		return nil, err
	}
	if schema == nil {
		return c.parse(payloadText)
	}
	payload, err := codec.Read(schema, payloadText)
	if err != nil {
		return nil, err
	}
	c.template.Store(new(codec.TemplateOf(b, payloadText, schema)))
	return fromConnect(schema, payload)
}

// fromConnect returns the payload of an envelope as BSON.
func fromConnect(s *data.Schema, payload any) ([]byte, error) {
	switch payload := payload.(type) {
	case string:
		return parseString([]byte(payload))
	case []byte:
		return payload, bsonjson.Validate(payload, bsonjson.MaxDepth)
	}
	t, encoded, err := appendConnect(nil, s, payload)
	if err != nil {
		return nil, err
	}
	return asDocument(bsoncore.Value{Type: t, Data: encoded})
}

// appendConnect appends a value of Connect's data model in BSON, and returns its type.
func appendConnect(dst []byte, s *data.Schema, v any) (bsoncore.Type, []byte, error) {
	var err error
	add := func(name string, s *data.Schema, v any) {
		if err == nil {
			at := len(dst)
			var t bsoncore.Type
			t, dst, err = appendConnect(bsoncore.AppendHeader(dst, 0, name), s, v)
			dst[at] = byte(t)
		}
	}
	t, start := bsoncore.TypeEmbeddedDocument, int32(len(dst))
	switch v := v.(type) {
	case data.Struct:
		_, dst = bsoncore.ReserveLength(dst)
		for i, f := range s.Fields {
			add(f.Name, f.Schema, v[i])
		}
	case map[string]any:
		_, dst = bsoncore.ReserveLength(dst)
		for _, name := range slices.Sorted(maps.Keys(v)) {
			add(name, s.Elem, v[name])
		}
	case []any:
		t = bsoncore.TypeArray
		_, dst = bsoncore.ReserveLength(dst)
		for i, element := range v {
			add(strconv.Itoa(i), s.Elem, element)
		}
	default:
		return appendScalar(dst, v)
	}
	return t, bsonjson.EndDocument(dst, start), err
}

func appendScalar(dst []byte, v any) (bsoncore.Type, []byte, error) {
	switch v := v.(type) {
	case nil:
		return bsoncore.TypeNull, dst, nil
	case bool:
		return bsoncore.TypeBoolean, bsoncore.AppendBoolean(dst, v), nil
	case int8, int16, int32:
		return bsoncore.TypeInt32, bsoncore.AppendInt32(dst, int32(reflect.ValueOf(v).Int())), nil
	case int64:
		return bsoncore.TypeInt64, bsoncore.AppendInt64(dst, v), nil
	case float32, float64:
		return bsoncore.TypeDouble, bsoncore.AppendDouble(dst, reflect.ValueOf(v).Float()), nil
	case string:
		return bsoncore.TypeString, bsoncore.AppendString(dst, v), nil
	case []byte:
		return bsoncore.TypeBinary, bsoncore.AppendBinary(dst, 0, v), nil
	case time.Time:
		return bsoncore.TypeDateTime, bsoncore.AppendDateTime(dst, v.UnixMilli()), nil
	case data.Decimal:
		d, err := toDecimal128(v)
		high, low := d.GetBytes()
		return bsoncore.TypeDecimal128, bsoncore.AppendDecimal128(dst, high, low), err
	}
	return 0, dst, errors.New("a map whose keys are not strings is not a document")
}
