// Package schemaformat defines what the registry, its client and the commands need from a schema language. The packages
// below it implement Avro, Protobuf and JSON Schema. It imports none of them, so a program links only those that it names.
package schemaformat

import "errors"

// DefaultParam is the parameter of a Connect schema that holds, as JSON, what a table's existing rows got when a column was added.
const DefaultParam = "weir.default"

// ErrRefused is wrapped by the error of a converter that cannot write any record of a schema. Skipping the record does not help.
var ErrRefused = errors.New("the schema is refused")

// ErrOldValue means that a change event was decoded except for its value before the change. A table ignores it, since it would
// otherwise fail the very event that corrects or deletes a bad value.
var ErrOldValue = errors.New("the value before the change")

// Type names a schema language, as the field schemaType of the registry's API does.
type Type string

// The schema languages.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// The record headers that may name the schema, in place of a prefix. If a record has several, the last one counts.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// LookupHeader says why the fullDocument of a MongoDB update is null. It is declared here so that streams can keep it without linking BSON.
const LookupHeader = "weir.mongodb.lookup"

// Limits on a schema. They bound the memory and the time that parsing takes.
const (
	// MaxSize is the length of the longest schema text, in bytes.
	MaxSize = 1 << 20
	// MaxTotalSize is the most bytes that the texts of all direct and indirect references of a schema may have.
	MaxTotalSize = 8 << 20
	// MaxReferences is the most direct and indirect references that a schema may have.
	MaxReferences = 1000
	// MaxDepth is the deepest nesting of the types in a schema, of the values in a record, and of references.
	MaxDepth = 100
)

// Source is a resolved reference. A list of them is transitive, has each reference once, and has dependencies first.
type Source struct {
	Name string // an Avro type's full name, a Protobuf import path, or the text of a JSON Schema's $ref
	Text string
}

// Format parses the schemas of one language. It is safe for concurrent use.
type Format interface {
	Type() Type
	// Parse reads a schema and the schemas that it refers to. With lenient, it accepts what older registries accepted,
	// as stored and imported schemas require.
	Parse(text string, refs []Source, lenient bool) (Schema, error)
}

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema interface {
	Type() Type
	// Name returns the full name of the record or of the first message, or the title of a JSON Schema. It may be empty.
	Name() string
	// Text returns the reprinted schema, which the registry stores.
	Text() string
	// Normalized returns the text that the registry stores when it normalizes.
	Normalized() string
	// Identity returns a string that is equal for schemas that a lookup must find, such as a Protobuf text and its
	// descriptor, or an Avro schema with references and the same one with its types spelled out.
	Identity() string
	// Render returns the schema in the given value of the API's format parameter. For an unknown one it returns Text.
	Render(format string) string
	// Reads lists the reasons why this schema cannot read data of the writer's schema, and any warnings.
	Reads(writer Schema, o Options) []Difference
	// ToJSON appends a payload to dst as JSON. A Protobuf payload starts with its message indexes.
	ToJSON(dst, payload []byte) ([]byte, error)
	// FromJSON is the inverse of ToJSON.
	FromJSON(dst, json []byte) ([]byte, error)
}

// Difference is one finding of a compatibility check.
type Difference struct {
	Rule    string // such as READER_FIELD_MISSING_DEFAULT_VALUE
	Path    string // the place in the schema
	Message string
	Warning bool // the schemas are compatible nevertheless
}

// Options adjusts a compatibility check.
type Options struct {
	Lenient bool // the registry's compatibilityPolicy is LENIENT
}
