// Package protobuf parses, prints and compares Protobuf schemas, and converts their payloads to and from JSON. It
// reads no file, and adds nothing to Go's global Protobuf registry.
package protobuf

import (
	"encoding/base64"
	"fmt"
	"sync"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Format returns the Protobuf format.
func Format() schemaformat.Format { return format{} }

type format struct{}

func (format) Type() schemaformat.Type { return schemaformat.Protobuf }

func (format) Parse(text string, refs []schemaformat.Source, lenient bool) (schemaformat.Schema, error) {
	s, err := Parse(text, refs, lenient)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Schema is a .proto file with its imports. It is safe for concurrent use.
type Schema struct {
	file     linker.File
	main     protoreflect.MessageDescriptor // nil if the file has no message
	text     string
	verbatim bool // the file lacks options that the text has, so the text is not printed from it
	types    func() *dynamicpb.Types
}

// Parse parses the text of a .proto file, or a FileDescriptorProto in base64. With lenient, it also accepts options
// that no import declares, as Confluent's registry does.
func Parse(text string, refs []schemaformat.Source, lenient bool) (*Schema, error) {
	s, err := parse(text, refs, false)
	if err != nil && lenient {
		if loose, looseErr := parse(text, refs, true); looseErr == nil {
			return loose, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("invalid Protobuf schema: %w", err)
	}
	return s, nil
}

func parse(text string, refs []schemaformat.Source, loose bool) (s *Schema, err error) {
	// The linker assumes checks that are skipped for some input, and its own driver recovers in the same way.
	defer func() {
		if r := recover(); r != nil {
			s, err = nil, fmt.Errorf("the file cannot be linked (%v): check it with protoc", r)
		}
	}()
	file, err := newCompiler(refs, loose).compile(rootPath, text)
	if err != nil {
		return nil, err
	}
	s = &Schema{file: file, text: text, verbatim: loose}
	if !loose {
		s.text = printFile(file, style{})
	}
	// The printed text is what is stored. Compiling it proves that it can be read again, and gives a descriptor the
	// checks that only text gets.
	if s.text != text {
		if s.file, err = newCompiler(refs, loose).compile(rootPath, s.text); err != nil {
			return nil, err
		}
	}
	s.file = indexed(s.file)
	if s.file.Messages().Len() > 0 {
		s.main = s.file.Messages().Get(0)
	}
	s.types = sync.OnceValue(func() *dynamicpb.Types { return dynamicpb.NewTypes(registryOf(s.file)) })
	return s, nil
}

// Print returns the text of a file, such as that of a generated type.
func Print(file protoreflect.FileDescriptor) (string, error) {
	linked, err := linker.NewFileRecursive(file)
	if err != nil {
		return "", fmt.Errorf("%s has an import that is not linked into the program: %w", file.Path(), err)
	}
	return printFile(linked, style{}), nil
}

// Type returns PROTOBUF.
func (*Schema) Type() schemaformat.Type { return schemaformat.Protobuf }

// Main returns the message that FromJSON writes: the first one, unless Select chose another. It is nil if the file
// has no message.
func (s *Schema) Main() protoreflect.MessageDescriptor { return s.main }

// Name returns the full name of the main message, or "".
func (s *Schema) Name() string {
	if s.main == nil {
		return ""
	}
	return string(s.main.FullName())
}

// Select returns the schema with another of its messages as the main one. The package may be left out of the name.
func (s *Schema) Select(name string) (*Schema, error) {
	for _, full := range []string{name, string(s.file.Package()) + "." + name} {
		if m, ok := s.file.FindDescriptorByName(protoreflect.FullName(full)).(protoreflect.MessageDescriptor); ok && !m.IsMapEntry() {
			selected := *s
			selected.main = m
			return &selected, nil
		}
	}
	return nil, fmt.Errorf("the schema has no message %s: use a schema that declares it", name)
}

// Text returns the schema as it is stored: printed again, without comments.
func (s *Schema) Text() string { return s.text }

// Normalized returns the text with sorted imports, fields and enum values, and with full type names.
func (s *Schema) Normalized() string { return s.print(style{sortImports: true, normalize: true}) }

// Identity is equal for the text of a file and its descriptor.
func (s *Schema) Identity() string { return s.print(style{sortImports: true}) }

func (s *Schema) print(how style) string {
	if s.verbatim {
		return s.text
	}
	return printFile(s.file, how)
}

// Render returns the descriptor in base64 for "serialized", the text without extensions and custom options for
// "ignore_extensions", and the text for any other format.
func (s *Schema) Render(format string) string {
	switch format {
	case "serialized":
		described := protodesc.ToFileDescriptorProto(s.file)
		if s.file.Syntax() == protoreflect.Editions { // linker.File hides the edition
			described.Edition = descriptorpb.Edition_EDITION_2023.Enum()
		}
		raw, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(described)
		if err == nil { // otherwise the text is the best answer: it says the same
			return base64.StdEncoding.EncodeToString(raw)
		}
	case "ignore_extensions":
		return printFile(s.file, style{noExtensions: true})
	}
	return s.text
}
