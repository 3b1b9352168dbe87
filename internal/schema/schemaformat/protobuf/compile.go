package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// rootPath is the file name of a schema, as in Confluent's registry.
const rootPath = "default"

var errTooDeep = fmt.Errorf("it is nested more than %d levels deep: flatten it", schemaformat.MaxDepth)

// compiler links a file with its imports, which are references or built in.
type compiler struct {
	refs    map[string]string
	files   map[string]linker.File
	open    []string // the chain of imports that is being compiled
	symbols linker.Symbols
	loose   bool // drop custom options, and skip the checks that reading data does not need
	pairs   int  // counts toward maxOneofPairs
}

func newCompiler(refs []schemaformat.Source, loose bool) *compiler {
	c := &compiler{refs: map[string]string{}, files: map[string]linker.File{}, loose: loose}
	for _, ref := range refs {
		c.refs[ref.Name] = ref.Text
	}
	return c
}

func (c *compiler) imports(paths []string) (linker.Files, error) {
	files := make(linker.Files, len(paths))
	for i, path := range paths {
		if c.files[path] == nil {
			file, err := c.load(path)
			if err != nil {
				return nil, err
			}
			c.files[path] = file
		}
		files[i] = c.files[path]
	}
	return files, nil
}

func (c *compiler) load(path string) (linker.File, error) {
	// These win over a reference because they import each other, and a second copy would declare each name twice.
	if file := standardFile(path); file != nil {
		return linker.NewFileRecursive(file)
	}
	text, ok := c.refs[path]
	if !ok {
		if text, ok = builtinText(path); !ok {
			return nil, fmt.Errorf("import %q is not built in: register that file, and add a reference with this name", path)
		}
	}
	if slices.Contains(c.open, path) {
		return nil, fmt.Errorf("the imports form a cycle (%s -> %s): remove one of them", strings.Join(c.open, " -> "), path)
	}
	c.open = append(c.open, path)
	defer func() { c.open = c.open[:len(c.open)-1] }()
	return c.compile(path, text)
}

func (c *compiler) compile(path, text string) (linker.File, error) {
	if len(text) > schemaformat.MaxSize {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d: split it into references", len(text), schemaformat.MaxSize)
	}
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("it is empty: send the text of a .proto file")
	}
	// Every statement has a semicolon or a brace, so no .proto text is valid base64.
	if raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		return c.compileDescriptor(path, raw)
	}
	parsed, err := c.parseText(path, text)
	if err != nil {
		return nil, err
	}
	if err := c.checkOneofs(parsed.FileDescriptorProto().GetMessageType()); err != nil {
		return nil, err
	}
	deps, err := c.imports(parsed.FileDescriptorProto().GetDependency())
	if err != nil {
		return nil, err
	}
	handler := reporter.NewHandler(nil)
	file, err := linker.Link(parsed, deps, &c.symbols, handler)
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(file, handler); err != nil {
		return nil, err
	}
	if !c.loose {
		if err := file.ValidateOptions(handler, &c.symbols); err != nil {
			return nil, err
		}
	}
	file.RemoveAST()
	return file, handler.Error()
}

// maxOneofPairs bounds the time for linking and printing a schema with its imports. The linker searches all fields of a
// message for each oneof, and for each field in one. An optional field of proto3 is a oneof of its own.
const maxOneofPairs = 5000 * 5000

func (c *compiler) checkOneofs(messages []*descriptorpb.DescriptorProto) error {
	for _, m := range messages {
		inOneofs := 0
		for _, f := range m.GetField() {
			if f.OneofIndex != nil {
				inOneofs++
			}
		}
		if c.pairs += max(inOneofs, len(m.GetOneofDecl())) * len(m.GetField()); c.pairs > maxOneofPairs {
			return fmt.Errorf("too many fields are optional or in a oneof (%d of the %d in message %s): split it into smaller messages",
				inOneofs, len(m.GetField()), m.GetName())
		}
		if err := c.checkOneofs(m.GetNestedType()); err != nil {
			return err
		}
	}
	return nil
}

func (c *compiler) compileDescriptor(path string, raw []byte) (linker.File, error) {
	var described descriptorpb.FileDescriptorProto
	read := proto.UnmarshalOptions{RecursionLimit: schemaformat.MaxDepth, Resolver: new(protoregistry.Types)}
	if err := read.Unmarshal(raw, &described); err != nil {
		return nil, fmt.Errorf("it is neither the text of a .proto file nor a FileDescriptorProto in base64: %w", err)
	}
	if described.Name == nil && described.Package == nil && described.Syntax == nil && len(described.GetMessageType()) == 0 {
		return nil, errors.New("it is neither the text of a .proto file nor a FileDescriptorProto in base64")
	}
	described.Name, described.SourceCodeInfo = &path, nil
	deps, err := c.imports(described.GetDependency())
	if err != nil {
		return nil, err
	}
	file, err := protodesc.NewFile(&described, registryOf(deps...))
	if err != nil {
		return nil, err
	}
	return linker.NewFile(file, deps)
}

// indexed returns the file with the descriptors of Go's runtime, which find a field in constant time. The linker's search
// a list, but they serve for the few files that the runtime refuses, such as those with message sets.
func indexed(file linker.File) linker.File {
	var deps linker.Files
	for _, imported := range all(file.Imports()) {
		deps = append(deps, file.FindImportByPath(imported.Path()))
	}
	described, err := protodesc.NewFile(protodesc.ToFileDescriptorProto(file), registryOf(deps...))
	if err != nil {
		return file
	}
	fast, err := linker.NewFile(described, deps)
	if err != nil {
		return file
	}
	return fast
}

// registryOf returns a private registry of the files and of all that they import.
func registryOf(files ...linker.File) *protoregistry.Files {
	registry, seen := new(protoregistry.Files), map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if seen[file.Path()] {
			return
		}
		seen[file.Path()] = true
		_ = registry.RegisterFile(file) // the linker reports a name that is declared twice
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i).FileDescriptor)
		}
	}
	for _, file := range files {
		add(file)
	}
	return registry
}

// parseText parses a file, and accepts two things that Confluent's Java code writes and protoc refuses: Confluent's
// options without their import, and map entries that are spelled out.
func (c *compiler) parseText(path, text string) (parser.Result, error) {
	if nesting(text) > schemaformat.MaxDepth {
		return nil, errTooDeep
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(path, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	found, err := survey(tree)
	if err != nil {
		return nil, err
	}
	if found.usesMeta && !found.importsMeta {
		return c.parseText(path, text+"\nimport \""+metaPath+"\";")
	}
	amend := found.mapEntry || found.repeatedImport || c.loose
	parsed, err := parser.ResultFromAST(tree, !amend, handler)
	if err != nil || !amend {
		return parsed, err
	}
	file := parsed.FileDescriptorProto()
	uniqueImports(file)
	c.amendOptions(file)
	err = walk.DescriptorProtos(file, func(_ protoreflect.FullName, element proto.Message) error {
		c.amendOptions(element)
		return nil
	})
	return parser.ResultWithoutAST(file), err
}

type findings struct{ usesMeta, importsMeta, mapEntry, repeatedImport bool }

func survey(tree *ast.FileNode) (findings, error) {
	var found findings
	imported := map[string]bool{}
	err := ast.Walk(tree, &ast.SimpleVisitor{
		DoVisitImportNode: func(n *ast.ImportNode) error {
			path := n.Name.AsString()
			found.importsMeta = found.importsMeta || strings.HasSuffix(path, metaPath) || path == "meta.proto"
			found.repeatedImport = found.repeatedImport || imported[path]
			imported[path] = true
			return nil
		},
		DoVisitOptionNameNode: func(n *ast.OptionNameNode) error {
			if len(n.Parts) > schemaformat.MaxDepth {
				return errTooDeep
			}
			name := string(n.Parts[0].Name.AsIdentifier())
			found.usesMeta = found.usesMeta || isMetaOption(name)
			found.mapEntry = found.mapEntry || name == "map_entry"
			return nil
		},
	})
	return found, err
}

func isMetaOption(name string) bool {
	return strings.HasPrefix(strings.TrimPrefix(name, "."), "confluent.") && strings.HasSuffix(name, "_meta")
}

func uniqueImports(file *descriptorpb.FileDescriptorProto) {
	var paths []string
	var public []int32
	position := map[string]int32{}
	for _, path := range file.GetDependency() {
		if _, ok := position[path]; !ok {
			position[path] = int32(len(paths))
			paths = append(paths, path)
		}
	}
	for _, i := range file.GetPublicDependency() {
		public = append(public, position[file.GetDependency()[i]])
	}
	slices.Sort(public)
	file.Dependency, file.PublicDependency, file.WeakDependency = paths, slices.Compact(public), nil
}

// amendOptions applies the option map_entry, which the linker refuses to interpret, and drops what loose drops.
func (c *compiler) amendOptions(element proto.Message) {
	m := element.ProtoReflect()
	field := m.Descriptor().Fields().ByName("options")
	if !m.Has(field) {
		return
	}
	opts := m.Mutable(field).Message()
	list, kept := opts.Mutable(opts.Descriptor().Fields().ByName("uninterpreted_option")).List(), 0
	for i := range list.Len() {
		option, _ := list.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
		name := option.GetName()[0]
		if message, ok := opts.Interface().(*descriptorpb.MessageOptions); ok && name.GetNamePart() == "map_entry" {
			if option.GetIdentifierValue() == "true" {
				message.MapEntry = new(true)
			}
		} else if !c.loose || !name.GetIsExtension() || isMetaOption(name.GetNamePart()) {
			list.Set(kept, list.Get(i))
			kept++
		}
	}
	list.Truncate(kept)
}

// nesting returns the greatest depth of brackets outside strings and comments. The parser's later passes recurse.
func nesting(text string) int {
	depth, deepest := 0, 0
	for text != "" {
		c := text[0]
		text = text[1:]
		switch c {
		case '{', '[', '<':
			depth++
			deepest = max(deepest, depth)
		case '}', ']', '>':
			depth = max(depth-1, 0)
		case '"', '\'':
			text = afterString(text, c)
		case '/':
			if strings.HasPrefix(text, "/") {
				_, text, _ = strings.Cut(text, "\n")
			} else if strings.HasPrefix(text, "*") {
				_, text, _ = strings.Cut(text[1:], "*/")
			}
		}
	}
	return deepest
}

func afterString(text string, quote byte) string {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case quote, '\n':
			return text[i+1:]
		}
	}
	return ""
}
