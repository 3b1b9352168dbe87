package protobuf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

func (p *printer) options(d protoreflect.Descriptor) []string { return p.assignments(d.Options()) }

// assignments returns options as "name = value", in the order of their numbers.
func (p *printer) assignments(options proto.Message) []string {
	if options == nil || !options.ProtoReflect().IsValid() {
		return nil
	}
	// A descriptor holds custom options as unknown fields. Reading it again with the file's imports gives them names.
	m := options.ProtoReflect().New()
	read := proto.UnmarshalOptions{Resolver: linker.ResolverFromFile(p.file), AllowPartial: true, RecursionLimit: schemaformat.MaxDepth}
	if raw, err := (proto.MarshalOptions{AllowPartial: true}).Marshal(options); err != nil || Decode(read, raw, m.Interface()) != nil {
		m = options.ProtoReflect()
	}
	var list []string
	for _, f := range setFields(m) {
		name := string(f.Name())
		if f.IsExtension() {
			if p.noExtensions {
				continue
			}
			name = "(" + p.optionName(f) + ")"
		}
		for _, value := range p.literals(f, m.Get(f)) {
			list = append(list, name+" = "+value)
		}
	}
	return list
}

// optionName returns the full name of a custom option, with a leading dot if the package could hide it.
func (p *printer) optionName(f protoreflect.FieldDescriptor) string {
	first, _, _ := strings.Cut(string(f.FullName()), ".")
	if strings.Contains(string(p.file.Package())+".", "."+first+".") {
		return "." + string(f.FullName())
	}
	return string(f.FullName())
}

func setFields(m protoreflect.Message) []protoreflect.FieldDescriptor {
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, byNumber)
	return fields
}

func brackets(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// literals returns the text of each value of a field.
func (p *printer) literals(f protoreflect.FieldDescriptor, v protoreflect.Value) []string {
	var list []string
	switch {
	case f.IsMap():
		for key, value := range v.Map().Range {
			list = append(list, fmt.Sprintf("{ key: %s, value: %s }", p.literal(f.MapKey(), key.Value()), p.literal(f.MapValue(), value)))
		}
		slices.Sort(list)
	case f.IsList():
		for _, item := range all(v.List()) {
			list = append(list, p.literal(f, item))
		}
	default:
		list = append(list, p.literal(f, v))
	}
	return list
}

func (p *printer) literal(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch x := v.Interface().(type) {
	case string:
		return Quote(x)
	case []byte:
		return Quote(string(x))
	case float32:
		return floatLiteral(float64(x), 32)
	case float64:
		return floatLiteral(x, 64)
	case protoreflect.EnumNumber:
		if value := f.Enum().Values().ByNumber(x); value != nil {
			return string(value.Name())
		}
	case protoreflect.Message:
		var parts []string
		for _, field := range setFields(x) {
			value := strings.Join(p.literals(field, x.Get(field)), ", ")
			if field.Cardinality() == protoreflect.Repeated {
				value = "[" + value + "]"
			}
			parts = append(parts, " "+field.TextName()+": "+value)
		}
		return "{" + strings.Join(parts, ",") + " }"
	}
	return v.String()
}

func floatLiteral(x float64, bits int) string {
	text := strconv.FormatFloat(x, 'g', -1, bits)
	if math.IsInf(x, 0) || math.IsNaN(x) {
		return strings.ToLower(strings.TrimPrefix(text, "+"))
	}
	return text
}

// Quote returns a string literal of the Protobuf language.
func Quote(s string) string {
	out, text := []byte{'"'}, utf8.ValidString(s)
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c == 0x7f || c > 0x7f && !text:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
