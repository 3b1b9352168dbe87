package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

type style struct{ sortImports, normalize, noExtensions bool }

// printer prints a descriptor as .proto text. Its output is stored and compared, so it must not change between
// releases. Like Confluent's, it prints a message's fields before its oneofs.
type printer struct {
	style
	file   linker.File
	out    strings.Builder
	indent int
}

func printFile(file linker.File, how style) string {
	p := &printer{style: how, file: file}
	if file.Syntax() == protoreflect.Editions {
		p.linef(`edition = "2023";`) // the only one that the parser knows; 2024 has the same defaults on the wire
	} else {
		p.linef("syntax = %q;", file.Syntax().String())
	}
	if file.Package() != "" {
		p.linef("package %s;", file.Package())
	}
	p.imports()
	if opts := p.options(file); len(opts) > 0 {
		p.gap()
		p.statements(opts)
	}
	p.gap()
	nested := newNested(file.Messages(), all(file.Extensions()))
	p.extensions(file.Extensions(), nested)
	p.messages(nested, math.MaxInt)
	p.enums(file.Enums())
	for _, service := range all(file.Services()) {
		p.service(service)
	}
	return strings.TrimRight(p.out.String(), "\n") + "\n"
}

func all[T any](list interface {
	Len() int
	Get(i int) T
},
) []T {
	items := make([]T, list.Len())
	for i := range items {
		items[i] = list.Get(i)
	}
	return items
}

func (p *printer) linef(format string, args ...any) {
	p.out.WriteString(strings.Repeat("  ", p.indent))
	fmt.Fprintf(&p.out, format+"\n", args...)
}

func (p *printer) gap() {
	if text := p.out.String(); !strings.HasSuffix(text, "{\n") && !strings.HasSuffix(text, "\n\n") {
		p.out.WriteByte('\n')
	}
}

func (p *printer) block(head string, body func()) {
	p.linef("%s {", head)
	p.indent++
	body()
	p.indent--
	p.linef("}")
}

func (p *printer) statements(options []string) {
	for _, option := range options {
		p.linef("option %s;", option)
	}
}

func (p *printer) imports() {
	// Generated code need not link a file that it imports only for options. Those options are not printed either.
	imports := slices.DeleteFunc(all(p.file.Imports()), func(i protoreflect.FileImport) bool {
		return i.IsPlaceholder() && !IsBuiltin(i.Path())
	})
	if p.sortImports {
		slices.SortFunc(imports, func(a, b protoreflect.FileImport) int { return cmp.Compare(a.Path(), b.Path()) })
	}
	if len(imports) > 0 {
		p.gap()
	}
	for _, file := range imports {
		if file.IsPublic {
			p.linef("import public %s;", Quote(file.Path()))
		} else {
			p.linef("import %s;", Quote(file.Path()))
		}
	}
}

// nested tracks the messages of one scope. A map or a group declares a message where it stands, and the message
// indexes on the wire count it, so the other messages must keep their positions around it.
type nested struct {
	rest    []protoreflect.MessageDescriptor
	implied map[protoreflect.FullName]bool
}

func newNested(messages protoreflect.MessageDescriptors, fields []protoreflect.FieldDescriptor) *nested {
	n := &nested{rest: all(messages), implied: map[protoreflect.FullName]bool{}}
	for _, f := range fields {
		if declaresMessage(f) {
			n.implied[f.Message().FullName()] = true
		}
	}
	return n
}

func declaresMessage(f protoreflect.FieldDescriptor) bool { return f.IsMap() || isGroup(f) }

func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.ParentFile().Syntax() == protoreflect.Proto2
}

// messages prints the messages that come before the next count implied ones.
func (p *printer) messages(n *nested, count int) {
	for count > 0 && len(n.rest) > 0 {
		m := n.rest[0]
		n.rest = n.rest[1:]
		if n.implied[m.FullName()] {
			count--
			continue
		}
		p.gap()
		p.block("message "+string(m.Name()), func() { p.body(m) })
	}
}

// makeRoom prints the messages that must precede the fields.
func (p *printer) makeRoom(n *nested, fields ...protoreflect.FieldDescriptor) {
	for _, f := range fields {
		if declaresMessage(f) {
			p.messages(n, 1)
		}
	}
}

func (p *printer) body(m protoreflect.MessageDescriptor) {
	p.statements(p.options(m))
	var ranges []string
	for _, r := range all(m.ReservedRanges()) {
		ranges = append(ranges, span(int32(r[0]), int32(r[1]-1), int32(protowire.MaxValidNumber)))
	}
	p.reserved(ranges, m.ReservedNames())
	fields := p.ordered(m.Fields())
	nested := newNested(m.Messages(), append(all(m.Extensions()), fields...))
	var oneofs []protoreflect.OneofDescriptor
	seen := map[protoreflect.Name]bool{}
	for _, f := range fields {
		if o := realOneof(f); o == nil {
			p.makeRoom(nested, f)
			p.field(f)
		} else if !seen[o.Name()] {
			oneofs, seen[o.Name()] = append(oneofs, o), true
		}
	}
	for _, o := range oneofs {
		p.makeRoom(nested, all(o.Fields())...)
		p.gap()
		p.block("oneof "+string(o.Name()), func() {
			p.statements(p.options(o))
			for _, f := range p.ordered(o.Fields()) {
				p.field(f)
			}
		})
	}
	for i, r := range all(m.ExtensionRanges()) {
		if !p.noExtensions {
			numbers := span(int32(r[0]), int32(r[1]-1), int32(protowire.MaxValidNumber))
			p.linef("extensions %s%s;", numbers, brackets(p.assignments(m.ExtensionRangeOptions(i))))
		}
	}
	p.extensions(m.Extensions(), nested)
	p.messages(nested, math.MaxInt)
	p.enums(m.Enums())
}

// realOneof returns the oneof of a field, or nil. The oneof that stands for proto3's "optional" does not count.
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

func (p *printer) ordered(list protoreflect.FieldDescriptors) []protoreflect.FieldDescriptor {
	fields := all(list)
	if p.normalize {
		slices.SortFunc(fields, byNumber)
	}
	return fields
}

func byNumber(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) }

func span(first, last, highest int32) string {
	switch last {
	case first:
		return strconv.Itoa(int(first))
	case highest:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func (p *printer) reserved(ranges []string, list protoreflect.Names) {
	var names []string
	for _, name := range all(list) {
		if p.file.Syntax() == protoreflect.Editions {
			names = append(names, string(name))
		} else {
			names = append(names, Quote(string(name)))
		}
	}
	for _, items := range [][]string{ranges, names} {
		if p.normalize { // shorter first, so that single numbers are in their order
			slices.SortFunc(items, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
		}
		if len(items) > 0 {
			p.linef("reserved %s;", strings.Join(items, ", "))
		}
	}
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	var opts []string
	if f.HasDefault() {
		opts = append(opts, "default = "+p.literal(f, f.Default()))
	}
	if !f.IsExtension() && f.JSONName() != defaultJSONName(string(f.Name())) {
		opts = append(opts, "json_name = "+Quote(f.JSONName()))
	}
	tail := fmt.Sprintf(" = %d%s", f.Number(), brackets(append(opts, p.options(f)...)))
	head := label(f)
	if head != "" {
		head += " "
	}
	switch {
	case f.IsMap():
		p.linef("map<%s, %s> %s%s;", f.MapKey().Kind(), p.fieldType(f.MapValue(), f.Parent()), f.Name(), tail)
	case isGroup(f):
		p.block(head+"group "+string(f.Message().Name())+tail, func() { p.body(f.Message()) })
	default:
		p.linef("%s%s %s%s;", head, p.fieldType(f, f.Parent()), f.Name(), tail)
	}
}

// label returns the label that a field has in the text, or "".
func label(f protoreflect.FieldDescriptor) string {
	syntax := f.ParentFile().Syntax()
	switch {
	case f.IsMap() || realOneof(f) != nil:
		return ""
	case f.IsList() || syntax == protoreflect.Proto2:
		return f.Cardinality().String()
	case syntax == protoreflect.Proto3 && f.HasOptionalKeyword():
		return "optional"
	}
	return ""
}

func defaultJSONName(name string) string {
	parts := strings.Split(name, "_")
	for i, part := range parts {
		if i > 0 && part != "" {
			parts[i] = strings.ToUpper(part[:1]) + part[1:]
		}
	}
	return strings.Join(parts, "")
}

func (p *printer) fieldType(f protoreflect.FieldDescriptor, scope protoreflect.Descriptor) string {
	switch {
	case f.Message() != nil:
		return p.typeName(f.Message(), scope)
	case f.Enum() != nil:
		return p.typeName(f.Enum(), scope)
	}
	return f.Kind().String()
}

// typeName returns a name that is relative to the scope if that is sure to mean the type, and else the full name.
func (p *printer) typeName(target, scope protoreflect.Descriptor) string {
	full := "." + string(target.FullName())
	if p.normalize || target.IsPlaceholder() || target.ParentFile().Package() != p.file.Package() {
		return full
	}
	var inner []protoreflect.FullName
	name := scope.FullName()
	for name != p.file.Package() && !strings.HasPrefix(full, "."+string(name)+".") {
		inner, name = append(inner, name), name.Parent()
	}
	short := strings.TrimPrefix(full[1+len(name):], ".")
	first, _, _ := strings.Cut(short, ".")
	hides := func(n protoreflect.FullName) bool {
		return p.file.FindDescriptorByName(n.Append(protoreflect.Name(first))) != nil
	}
	if first[0] >= 'a' || slices.ContainsFunc(inner, hides) { // a name in lower case may be a keyword
		return full
	}
	return short
}

func (p *printer) extensions(list protoreflect.ExtensionDescriptors, n *nested) {
	if p.noExtensions {
		return
	}
	for _, f := range all(list) {
		p.makeRoom(n, f)
		p.gap()
		p.block("extend ."+string(f.ContainingMessage().FullName()), func() { p.field(f) })
	}
}

func (p *printer) enums(list protoreflect.EnumDescriptors) {
	for _, e := range all(list) {
		p.gap()
		p.block("enum "+string(e.Name()), func() {
			p.statements(p.options(e))
			var ranges []string
			for _, r := range all(e.ReservedRanges()) {
				ranges = append(ranges, span(int32(r[0]), int32(r[1]), math.MaxInt32))
			}
			p.reserved(ranges, e.ReservedNames())
			values := all(e.Values())
			if p.normalize { // the first value is the default, and stays
				slices.SortStableFunc(values[1:], func(a, b protoreflect.EnumValueDescriptor) int {
					return cmp.Compare(a.Number(), b.Number())
				})
			}
			for _, v := range values {
				p.linef("%s = %d%s;", v.Name(), v.Number(), brackets(p.options(v)))
			}
		})
	}
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	argument := func(m protoreflect.MessageDescriptor, stream bool) string {
		if stream {
			return "stream " + p.typeName(m, s)
		}
		return p.typeName(m, s)
	}
	p.gap()
	p.block("service "+string(s.Name()), func() {
		p.statements(p.options(s))
		for _, m := range all(s.Methods()) {
			in, out := argument(m.Input(), m.IsStreamingClient()), argument(m.Output(), m.IsStreamingServer())
			head := fmt.Sprintf("rpc %s (%s) returns (%s)", m.Name(), in, out)
			if opts := p.options(m); len(opts) > 0 {
				p.block(head, func() { p.statements(opts) })
			} else {
				p.linef("%s;", head)
			}
		}
	})
}
