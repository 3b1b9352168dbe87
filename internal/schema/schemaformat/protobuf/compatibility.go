package protobuf

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Reads returns the reasons why this schema cannot read what the writer's schema wrote. Messages are matched by name
// and fields by number.
func (s *Schema) Reads(writer schemaformat.Schema, _ schemaformat.Options) []schemaformat.Difference {
	c := &comparison{seen: map[protoreflect.FullName]bool{}}
	w, ok := writer.(*Schema)
	if !ok {
		c.addf("SCHEMA_TYPE_CHANGED", "", "a PROTOBUF schema cannot read %s data: use another subject", writer.Type())
		return c.found
	}
	if s.file.Package() != w.file.Package() {
		c.addf("PACKAGE_CHANGED", "", "the package is %q for the reader and %q for the writer: keep the package",
			s.file.Package(), w.file.Package())
	}
	c.messages(s.file.Messages(), w.file.Messages())
	return c.found
}

// CheckTypes returns an error if a field of the writer's message has a type that the reader's cannot read. Protobuf
// would skip such a field, or misread it, without an error.
func CheckTypes(reader, writer protoreflect.MessageDescriptor) error {
	c := &comparison{seen: map[protoreflect.FullName]bool{}}
	c.fields(reader, writer)
	for _, d := range c.found {
		if strings.HasSuffix(d.Rule, "KIND_CHANGED") || d.Rule == "FIELD_NAMED_TYPE_CHANGED" {
			return errors.New(d.Message)
		}
	}
	return nil
}

type comparison struct {
	found []schemaformat.Difference
	seen  map[protoreflect.FullName]bool // imported messages, which may be recursive
}

func (c *comparison) addf(rule, path, format string, args ...any) {
	c.found = append(c.found, schemaformat.Difference{Rule: rule, Path: path, Message: fmt.Sprintf(format, args...)})
}

// localName returns a name without its package.
func localName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
}

func describe(f protoreflect.FieldDescriptor) string {
	return fmt.Sprintf("field %s (number %d)", localName(f), f.Number())
}

func (c *comparison) messages(readers, writers protoreflect.MessageDescriptors) {
	for _, w := range all(writers) {
		if w.IsMapEntry() {
			continue
		}
		r := readers.ByName(w.Name())
		if r == nil {
			c.addf("MESSAGE_REMOVED", localName(w), "the writer has message %s and the reader does not: keep it in both", localName(w))
			continue
		}
		c.fields(r, w)
		c.messages(r.Messages(), w.Messages())
	}
}

func (c *comparison) fields(reader, writer protoreflect.MessageDescriptor) {
	for _, w := range all(writer.Fields()) {
		r, oneof := reader.Fields().ByNumber(w.Number()), realOneof(w)
		switch {
		case r != nil:
			c.types(r, w, r)
			c.labels(r, w)
		case w.Cardinality() == protoreflect.Required:
			c.addf("REQUIRED_FIELD_REMOVED", localName(w), "%s is required by the writer, and the reader lacks it: keep it", describe(w))
		case oneof != nil && reader.Oneofs().ByName(oneof.Name()) != nil:
			c.addf("ONEOF_FIELD_REMOVED", localName(w), "%s is missing from the reader's oneof %s: keep it", describe(w), oneof.Name())
		}
	}
	for _, r := range all(reader.Fields()) {
		if r.Cardinality() == protoreflect.Required && writer.Fields().ByNumber(r.Number()) == nil {
			c.addf("REQUIRED_FIELD_ADDED", localName(r),
				"%s is required by the reader, and the writer lacks it: make it optional", describe(r))
		}
	}
	for _, oneof := range all(reader.Oneofs()) {
		if !oneof.IsSynthetic() {
			c.oneof(oneof, writer)
		}
	}
}

// oneof finds fields that the writer may set together, and of which the reader would keep only one.
func (c *comparison) oneof(reader protoreflect.OneofDescriptor, writer protoreflect.MessageDescriptor) {
	existing := writer.Oneofs().ByName(reader.Name())
	var moved []string
	origins := map[protoreflect.Name]bool{}
	for _, r := range all(reader.Fields()) {
		w := writer.Fields().ByNumber(r.Number())
		if w == nil {
			continue
		}
		origin := w.Name()
		if o := realOneof(w); o != nil {
			origin = o.Name()
		}
		if existing != nil && origin == existing.Name() {
			continue
		}
		origins[origin], moved = true, append(moved, string(r.Name()))
		if existing != nil {
			c.addf("FIELD_MOVED_TO_EXISTING_ONEOF", localName(r),
				"%s is in oneof %s for the reader and outside it for the writer: add a field with a new number", describe(r), reader.Name())
		}
	}
	if len(origins) > 1 {
		c.addf("MULTIPLE_FIELDS_MOVED_TO_ONEOF", localName(reader),
			"the writer may set fields %s together, and the reader has them in oneof %s: move at most one field",
			strings.Join(moved, ", "), localName(reader))
	}
}

func kindOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map"
	case f.Message() != nil:
		return "message"
	}
	return "scalar"
}

// scalarGroup returns one kind for all those that can read each other.
func scalarGroup(k protoreflect.Kind) protoreflect.Kind {
	switch k {
	case protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int32Kind
	case protoreflect.Sint64Kind:
		return protoreflect.Sint32Kind
	case protoreflect.BytesKind:
		return protoreflect.StringKind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	default:
		return k
	}
}

// types compares the types of two fields. at is the field to report, which differs from r within a map.
func (c *comparison) types(r, w, at protoreflect.FieldDescriptor) {
	changed := func(rule string, reader, writer any) {
		c.addf(rule, localName(at), "%s is %s for the reader and %s for the writer: keep its type, or use a new number",
			describe(at), reader, writer)
	}
	switch {
	case kindOf(r) != kindOf(w):
		changed("FIELD_KIND_CHANGED", "a "+kindOf(r), "a "+kindOf(w))
	case r.IsMap():
		c.types(r.MapKey(), w.MapKey(), at)
		c.types(r.MapValue(), w.MapValue(), at)
	case r.Message() == nil:
		if scalarGroup(r.Kind()) != scalarGroup(w.Kind()) {
			changed("FIELD_SCALAR_KIND_CHANGED", r.Kind(), w.Kind())
		}
	case r.Kind() != w.Kind():
		changed("FIELD_KIND_CHANGED", "a "+r.Kind().String(), "a "+w.Kind().String())
	case isLocal(r.Message()) && isLocal(w.Message()) && localName(r.Message()) == localName(w.Message()):
		// The messages of the file itself are compared once each, by messages.
	case r.Message().FullName() != w.Message().FullName():
		changed("FIELD_NAMED_TYPE_CHANGED", r.Message().FullName(), w.Message().FullName())
	default:
		c.imported(r.Message(), w.Message(), at)
	}
}

func isLocal(d protoreflect.Descriptor) bool { return d.ParentFile().Path() == rootPath }

func (c *comparison) imported(r, w protoreflect.MessageDescriptor, at protoreflect.FieldDescriptor) {
	if c.seen[r.FullName()] {
		return
	}
	c.seen[r.FullName()] = true
	inner := &comparison{seen: c.seen}
	inner.fields(r, w)
	for _, d := range inner.found {
		if isLocal(at) && !d.Warning {
			d.Message = fmt.Sprintf("%s has the imported type %s, which breaks %s: %s", describe(at), r.FullName(), d.Rule, d.Message)
			d.Rule, d.Path = "FIELD_NAMED_TYPE_CHANGED", localName(at)
		}
		c.found = append(c.found, d)
	}
}

func (c *comparison) labels(r, w protoreflect.FieldDescriptor) {
	reader, writer := label(r), label(w)
	if reader == writer || scalarGroup(r.Kind()) == protoreflect.StringKind || kindOf(r) != kindOf(w) {
		return
	}
	if reader != "" && writer != "" {
		c.addf("FIELD_NUMERIC_LABEL_CHANGED", localName(r),
			"%s is %s for the reader and %s for the writer: keep its label, or use a new number", describe(r), reader, writer)
	} else if w.IsList() { // Confluent's registry lets this pass
		c.addf("FIELD_NUMERIC_LABEL_CHANGED", localName(r), "%s is repeated only for the writer, so the reader loses values", describe(r))
		c.found[len(c.found)-1].Warning = true
	}
}
