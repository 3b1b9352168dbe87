// Package protodata maps Connect's schemas and values to Protobuf and back, as Confluent's ProtobufConverter does.
//
// Confluent's mapping drops the names and parameters of schemas, so that Debezium's times become plain numbers. This
// one keeps them in the params of the options confluent.field_meta and confluent.message_meta, which do not change the
// bytes of a record or its compatibility.
package protodata

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/schema/data"
)

// Options holds the settings of Confluent's converter. The zero value has its defaults.
type Options struct {
	Enhanced            bool // enhanced.protobuf.schema.support
	IntForEnums         bool // int.for.enums
	OptionalForNullable bool // optional.for.nullables
	WrapperForNullable  bool // wrapper.for.nullables
	StructForNulls      bool // generate.struct.for.nulls
	FlattenUnions       bool // flatten.unions
	ScrubNames          bool // scrub.invalid.names
	IgnoreDefaults      bool // ignore.default.for.nullables
	NoRawWrapper        bool // the opposite of wrapper.for.raw.primitives
	NoUnionIndex        bool // the opposite of generate.index.for.unions
	KeepDefaults        bool // put the defaults of fields in their params, since proto3 has none
	MarkNulls           bool // tell a null array or map from an empty one; see [markNull]
	KeepUint64          bool // return one beyond int64 as a uint64, which only those who print it can use
	Strict              bool // refuse to guess the message of a file
}

// Names in Connect's schemas.
const (
	tagParam       = "io.confluent.connect.protobuf.Tag"
	enumParam      = "io.confluent.connect.protobuf.Enum"
	unionPrefix    = "io.confluent.connect.protobuf.Union."
	precisionParam = "connect.decimal.precision"
)

// Names in Protobuf's schemas.
const (
	typeMeta      = "connect.type"
	nameMeta      = "connect.name"
	versionMeta   = "connect.version"
	defaultMeta   = "connect.default"   // as JsonConverter writes the value
	listFillMeta  = "weir.list.default" // a list's own [schemaformat.DefaultParam]
	precisionMeta = "precision"
	wrapperMeta   = "connect.wrapper" // the message only holds a value that is not a struct
	defaultName   = "ConnectDefault"

	decimalType   = "confluent.type.Decimal"
	dateType      = "google.type.Date"
	timeType      = "google.type.TimeOfDay"
	timestampType = "google.protobuf.Timestamp"
)

// logicalType returns the message for a logical type and the file that declares it, or empty strings.
func logicalType(s *data.Schema) (message, file string) {
	switch s.Name {
	case data.DecimalName:
		return decimalType, "confluent/type/decimal.proto"
	case data.DateName:
		return dateType, "google/type/date.proto"
	case data.TimeName:
		return timeType, "google/type/timeofday.proto"
	case data.TimestampName:
		return timestampType, "google/protobuf/timestamp.proto"
	}
	return "", ""
}

func isUnion(s *data.Schema) bool {
	return s.Kind == data.Object && strings.HasPrefix(s.Name, unionPrefix)
}

// isWrapper reports whether a message is one of google/protobuf/wrappers.proto.
func isWrapper(m protoreflect.MessageDescriptor) bool {
	return m.FullName().Parent() == "google.protobuf" && strings.HasSuffix(string(m.Name()), "Value") &&
		m.Fields().Len() == 1 && m.Fields().Get(0).Name() == "value"
}

// isEntry reports whether a repeated field stands for a map.
func isEntry(f protoreflect.FieldDescriptor) bool {
	m := f.Message()
	return f.IsMap() || f.IsList() && m != nil && strings.HasSuffix(string(m.Name()), "Entry") &&
		m.Fields().Len() == 2 && m.Fields().ByName("key") != nil && m.Fields().ByName("value") != nil
}

// meta returns the params of a descriptor's confluent.Meta option.
func meta(d protoreflect.Descriptor) map[string]string {
	const option, params, key, value = 1088, 2, 1, 2
	found := map[string]string{}
	if d.Options() == nil {
		return found
	}
	raw, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(d.Options()) // they were parsed; without bytes there are no params
	for _, entry := range embedded(joined(raw, option), params) {
		found[string(joined(entry, key))] = string(joined(entry, value))
	}
	return found
}

// fieldError adds the name of a field to an error.
func fieldError(name string, err error) error { return fmt.Errorf("field %s: %w", name, err) }

// embedded returns the contents of each length-delimited field with the number.
func embedded(raw []byte, number protowire.Number) (list [][]byte) {
	for {
		n, kind, size := protowire.ConsumeField(raw)
		if size < 0 {
			return list
		}
		if n == number && kind == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(raw[protowire.SizeTag(n):])
			list = append(list, content)
		}
		raw = raw[size:]
	}
}

func joined(raw []byte, number protowire.Number) []byte {
	return slices.Concat(embedded(raw, number)...)
}
