// Package all lists the schema languages, for the registry and the commands. A library that imports it links them all.
package all

import (
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/schemaformat/jsonschema"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
)

// Formats returns the implementation of each schema language.
func Formats() []schemaformat.Format {
	return []schemaformat.Format{avro.Format(), protobuf.Format(), jsonschema.Format()}
}

// Format returns the implementation of a schema language, and reports whether there is one. The empty type is Avro.
func Format(t schemaformat.Type) (schemaformat.Format, bool) {
	if t == "" {
		t = schemaformat.Avro
	}
	for _, f := range Formats() {
		if f.Type() == t {
			return f, true
		}
	}
	return nil, false
}
