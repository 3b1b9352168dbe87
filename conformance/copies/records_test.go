package copies

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// operationField is where ExtractNewRecordState puts the operation.
const operationField = "__op"

// field is a value of a record, with what its schema says of it.
type field struct {
	value any    // a struct is a map[string]field
	name  string // of the logical type
	scale int    // of a decimal in base64
}

// change is a decoded value.
type change struct {
	schema    string // its text or its id
	operation string
	fields    map[string]field // of the new row; nil for a delete or a tombstone
	exact     row
}

// schemaOf returns what identifies the schema of a key or a value.
func (s *site) schemaOf(data []byte) string {
	if s.usesRegistry() {
		return string(data[:5])
	}
	schema, _, _ := bytes.Cut(data, []byte(`"payload":`))
	if len(schema) == len(data) {
		return ""
	}
	return string(schema)
}

func (s *site) decode(r *kgo.Record) (c change) {
	if r.Value == nil {
		return c
	}
	c.schema, c.fields = s.schemaOf(r.Value), s.decodeStruct(r.Value)
	c.operation, _ = c.fields[operationField].value.(string)
	if operation, isEvent := c.fields["op"].value.(string); isEvent {
		c.operation = operation
		c.fields, _ = c.fields["after"].value.(map[string]field)
	}
	for _, h := range r.Headers {
		if parts := strings.Split(string(h.Value), "#"); h.Key == "weir.exact" && len(parts) == 3 {
			values, err := url.ParseQuery(strings.ReplaceAll(parts[1], "+", "%2B"))
			s.must(err)
			c.exact = row{}
			for name := range values {
				c.exact[name] = values.Get(name)
			}
		}
	}
	return c
}

func (s *site) decodeStruct(data []byte) map[string]field {
	if s.usesRegistry() {
		return s.decoder(int(binary.BigEndian.Uint32(data[1:])))(data[5:])
	}
	document := s.parseJSON(data)
	if s.schemaless {
		return jsonFields(document, nil)
	}
	return jsonFields(object(document["payload"]), object(document["schema"]))
}

func (s *site) parseJSON(data []byte) (document map[string]any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	s.must(d.Decode(&document))
	return document
}

// decoder returns a function that reads payloads with the schema that they were written with.
func (s *site) decoder(id int) func(payload []byte) map[string]field {
	if s.decoders[id] != nil {
		return s.decoders[id]
	}
	client, err := sr.NewClient(sr.URLs(s.registryURL))
	s.must(err)
	found, err := client.SchemaByID(s.t.Context(), id)
	s.must(err)
	switch found.Type {
	case sr.TypeAvro:
		schema := avro.MustParse(found.Schema)
		root := schema.Root().ExpandReferences()
		s.decoders[id] = func(payload []byte) map[string]field {
			var value map[string]any
			_, err := schema.Decode(payload, &value)
			s.must(err)
			return avroFields(value, root)
		}
	case sr.TypeJSON:
		schema := s.parseJSON([]byte(found.Schema))
		s.decoders[id] = func(payload []byte) map[string]field { return jsonFields(s.parseJSON(payload), schema) }
	case sr.TypeProtobuf:
		s.decoders[id] = s.protobufDecoder(found.Schema)
	}
	return s.decoders[id]
}

func object(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}

func list(v any) []any {
	l, _ := v.([]any)
	return l
}

// jsonFields takes a schema of Kafka Connect, a JSON Schema, or none. ExtractNewRecordState writes a delete as null.
func jsonFields(document, schema map[string]any) map[string]field {
	if document == nil {
		return nil
	}
	fields := map[string]field{}
	for name, value := range document {
		own := jsonProperty(schema, name)
		f := field{value: value}
		for _, key := range []string{"name", "title"} {
			if text, ok := own[key].(string); ok {
				f.name = text
			}
		}
		for _, key := range []string{"parameters", "connect.parameters"} {
			if text, ok := object(own[key])["scale"].(string); ok {
				f.scale, _ = strconv.Atoi(text)
			}
		}
		if inner := object(value); inner != nil {
			f.value = jsonFields(inner, own)
		}
		fields[name] = f
	}
	return fields
}

func jsonProperty(schema map[string]any, name string) map[string]any {
	own := object(object(schema["properties"])[name])
	for _, f := range list(schema["fields"]) {
		if object(f)["field"] == name {
			own = object(f)
		}
	}
	for _, branch := range list(own["oneOf"]) {
		if object(branch)["type"] != "null" {
			own = object(branch)
		}
	}
	return own
}

func avroFields(record map[string]any, schema *avro.SchemaNode) map[string]field {
	fields := map[string]field{}
	for _, declared := range schema.Fields {
		own := declared.Type
		for _, branch := range declared.Type.Branches {
			if branch.Type != "null" {
				own = branch
			}
		}
		f := field{value: record[declared.Name]}
		f.name, _ = own.Props["connect.name"].(string)
		if inner := object(f.value); inner != nil {
			f.value = avroFields(inner, &own)
		}
		fields[declared.Name] = f
	}
	return fields
}

func (s *site) protobufDecoder(schema string) func([]byte) map[string]field {
	sources := protocompile.SourceAccessorFromMap(map[string]string{
		"main.proto": schema,
		"confluent/meta.proto": `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
			message Meta { string doc = 1; map<string, string> params = 2; }
			extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
			extend google.protobuf.FieldOptions { Meta field_meta = 1088; }`,
		"confluent/type/decimal.proto": `syntax = "proto3"; package confluent.type;
			message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources})}
	files, err := compiler.Compile(s.t.Context(), "main.proto")
	s.must(err)
	typeNames := map[protoreflect.FullName]string{}
	return func(payload []byte) map[string]field {
		m := dynamicpb.NewMessage(files[0].Messages().Get(0))
		s.must(proto.Unmarshal(payload[1:], m)) // after the index of the message
		return protobufFields(m, typeNames)
	}
}

var debeziumType = regexp.MustCompile(`io\.debezium\.[\w.]+`)

// protobufFields caches the names of the logical types in typeNames.
func protobufFields(m protoreflect.Message, typeNames map[protoreflect.FullName]string) map[string]field {
	fields, all := map[string]field{}, m.Descriptor().Fields()
	for i := range all.Len() {
		declared := all.Get(i)
		if _, ok := typeNames[declared.FullName()]; !ok {
			typeNames[declared.FullName()] = debeziumType.FindString(fmt.Sprint(declared.Options()))
		}
		f, value := field{name: typeNames[declared.FullName()]}, m.Get(declared)
		nullMark := protowire.AppendVarint(protowire.AppendTag(nil, protowire.MaxValidNumber, protowire.VarintType), uint64(declared.Number()))
		switch {
		case declared.HasPresence() && !m.Has(declared), bytes.Contains(m.GetUnknown(), nullMark):
		case declared.IsList():
			f.value = make([]any, value.List().Len()) // the test's lists are empty
		case declared.Message() == nil:
			f.value = value.Interface()
		case declared.Message().FullName() == "confluent.type.Decimal":
			parts := protobufFields(value.Message(), typeNames)
			f.value = decimal(parts["value"].value.([]byte), int(parts["scale"].value.(int32)))
		default:
			f.value = protobufFields(value.Message(), typeNames)
		}
		fields[string(declared.Name())] = f
	}
	return fields
}

// decimal reads an unscaled number in two's complement.
func decimal(data []byte, scale int) *big.Rat {
	n := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil))
}

// row returns the change's new row. Without a schema, a reader knows the types that the table has today.
func (c change) row(t *table) row {
	r := row{}
	for name, f := range c.fields {
		if f.value != nil {
			r[name] = f.text(t.kindOf(name))
		}
	}
	maps.Copy(r, c.exact)
	return r
}

// timeUnits has the unit of a time that is a number, by the name of its schema or else by the kind of its column.
var timeUnits = map[string]time.Duration{
	"io.debezium.time.Date": 24 * time.Hour, "io.debezium.time.Timestamp": time.Millisecond, "io.debezium.time.MicroTimestamp": time.Microsecond,
	"day": 24 * time.Hour, "zero": 24 * time.Hour, "time": time.Millisecond, "micros": time.Microsecond,
}

func (f field) text(kind string) string {
	switch v := f.value.(type) {
	case *big.Rat:
		return v.RatString()
	case []byte:
		return string(v)
	case time.Time:
		return formatTime(v)
	case string:
		data, err := base64.StdEncoding.DecodeString(v)
		if err == nil && strings.HasSuffix(f.name, ".Decimal") {
			return decimal(data, f.scale).RatString()
		} else if err == nil && kind == "bytes" {
			return string(data)
		}
		return v
	}
	return numberText(fmt.Sprint(f.value), f.name, kind)
}

func numberText(text, typeName, kind string) string {
	n, err := strconv.ParseInt(text, 10, 64)
	unit, isTime := timeUnits[typeName]
	if typeName == "" {
		unit, isTime = timeUnits[kind]
	}
	switch {
	case err == nil && isTime:
		return formatTime(time.UnixMicro(n * unit.Microseconds()))
	case err == nil && kind == "interval":
		return "PT" + big.NewRat(n, 1e6).FloatString(6) + "S"
	}
	return text
}
