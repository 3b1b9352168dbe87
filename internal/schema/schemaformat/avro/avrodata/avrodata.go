// Package avrodata maps Connect's schemas and values to Avro and back, as Confluent's AvroConverter does. The schemas
// are the same text, so that a connector that moves to Weir does not add a version to its subjects.
package avrodata

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/slab"
)

// Options holds the converter's settings. The zero value has Confluent's defaults.
type Options struct {
	NoMetadata      bool // connect.meta.data=false
	Enhanced        bool // enhanced.avro.schema.support: enums stay enums, and branches of unions have full names
	ScrubNames      bool // scrub.invalid.names
	OptionalMapKeys bool // allow.optional.map.keys
	KeepNulls       bool // ignore.default.for.nullables: a null is not replaced by its field's default
	DiscardTypeDoc  bool // discard.type.doc.default: a Connect schema's doc is its field's doc in Avro
	Strict          bool // refuse to drop a field that the target schema lacks, or to guess the record of a union
	// KeepLogicalTypes records a logical type that Connect lacks, such as timestamp-micros, in the parameter
	// io.confluent.connect.avro.logicalType.
	KeepLogicalTypes bool
	// KeepResolution records how a field reads older records: its aliases in [AliasesParam], and its default even if it is optional.
	KeepResolution bool
	// Values, unless nil, makes the values that are read. All readers and writers with these options must then be used by one goroutine
	// at a time, and may keep state between calls.
	Values *slab.Values
}

// AliasesParam has the former names of a field, separated by commas.
const AliasesParam = "weir.avro.aliases"

// Names of schemas and of their parameters.
const (
	namespace   = "io.confluent.connect.avro"
	defaultName = namespace + ".ConnectDefault"
	entryName   = namespace + ".MapEntry"
	unionName   = namespace + ".Union"
	anyName     = namespace + ".Anything"

	enumParam         = namespace + ".Enum"
	enumDocParam      = namespace + ".enum.doc."
	enumDefaultParam  = namespace + ".enum.default."
	recordDocParam    = namespace + ".record.doc"
	fieldDocParam     = namespace + ".field.doc."
	fieldDefaultParam = namespace + ".field.default" // the default is the field's, and not the type's
	logicalTypeParam  = namespace + ".logicalType"
	fixedSizeParam    = "connect.fixed.size"
	precisionParam    = "connect.decimal.precision"
	// symbolsParam keeps the order of an enum's symbols, which Java keeps in the order of the parameters.
	symbolsParam = "weir.avro.enum.symbols"

	defaultPrecision = 64
	secondsPerDay    = 24 * 60 * 60
)

// scrub replaces the characters that Avro forbids in a name, as scrub.invalid.names does.
func scrub(name string) string {
	encoded := strings.NewReplacer("%2A", "*", "~", "%7E").Replace(url.QueryEscape(name)) // as Java's URLEncoder
	if encoded == "" || !avro.ValidName(encoded[:1]) {
		encoded = "x" + encoded
	}
	return replaceInvalid(encoded)
}

func replaceInvalid(name string) string {
	return strings.Map(func(r rune) rune {
		if avro.ValidName("_" + string(r)) {
			return r
		}
		return '_'
	}, name)
}

// typeName returns a valid full name for a schema. Sources name schemas after topics, where dashes are ordinary, so
// this needs no setting. The property connect.name keeps the original.
func (o Options) typeName(name string) string {
	parts := strings.Split(name, ".")
	if last := len(parts) - 1; o.ScrubNames {
		parts[last] = scrub(parts[last])
	}
	for i, part := range parts {
		if parts[i] = replaceInvalid(part); !avro.ValidName(parts[i]) {
			parts[i] = "_" + parts[i]
		}
	}
	return strings.Join(parts, ".")
}

// fieldName does not change a name unless it is told to, because consumers and sinks find columns by their names.
func (o Options) fieldName(name string) (string, error) {
	if o.ScrubNames {
		return scrub(name), nil
	}
	if !avro.ValidName(name) {
		return "", fmt.Errorf("the column %.200q has a name that Avro forbids: only letters, digits and underscores are allowed, and no "+
			"digit at the start; set the converter's scrub.invalid.names=true, set the connector's field.name.adjustment.mode=avro "+
			"if it has that key, or rename the column", name)
	}
	return name, nil
}
