package protodata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/schema/data"
)

// FromConnect returns the Protobuf schema for a Connect schema. Its main message is the one that records hold.
func FromConnect(s *data.Schema, o Options) (*protobuf.Schema, error) { return generate(s, o, nil) }

// generate numbers the fields as the earlier versions of the main message do, or else by position.
func generate(s *data.Schema, o Options, earlier history) (*protobuf.Schema, error) {
	if s == nil {
		return nil, errors.New("a value without a schema cannot be written as Protobuf: give it a schema, or use JsonConverter")
	}
	if _, wrapper := scalarType(s.Kind); wrapper != "" && s.Name == "" && len(params(s)) == 0 && !o.NoRawWrapper {
		return rawWrapper(wrapper)
	}
	g := &generator{Options: o, imports: map[string]bool{}}
	root, head := &scope{inner: earlier}, "syntax = \"proto3\";\n"
	extra := map[string]string{}
	if s.Kind != data.Object {
		s, extra[wrapperMeta] = &data.Schema{Kind: data.Object, Fields: []data.Field{{Name: "value", Schema: s}}}, "true"
	}
	if i := strings.LastIndexByte(s.Name, '.'); i > 0 {
		for part := range strings.SplitSeq(s.Name[:i], ".") {
			root.path += "." + scrub(part)
		}
		head += "package " + root.path[1:] + ";\n"
	}
	if _, err := g.message(root, s, extra); err != nil {
		return nil, err
	}
	for _, path := range slices.Sorted(maps.Keys(g.imports)) {
		head += "import " + protobuf.Quote(path) + ";\n"
	}
	return protobuf.Parse(head+root.types.String(), nil, false)
}

func rawWrapper(name string) (*protobuf.Schema, error) {
	text, err := protobuf.Print(wrapperspb.File_google_protobuf_wrappers_proto)
	if err != nil {
		return nil, err
	}
	s, err := protobuf.Parse(text, nil, false)
	if err != nil {
		return nil, err
	}
	return s.Select(name)
}

// scalarType returns the type for a kind and its wrapper message, or empty strings.
func scalarType(k data.Kind) (scalar, wrapper string) {
	switch k {
	case data.Int8, data.Int16, data.Int32:
		return "int32", "Int32Value"
	case data.Int64:
		return "int64", "Int64Value"
	case data.Float32:
		return "float", "FloatValue"
	case data.Float64:
		return "double", "DoubleValue"
	case data.Bool:
		return "bool", "BoolValue"
	case data.String:
		return "string", "StringValue"
	case data.Bytes:
		return "bytes", "BytesValue"
	default:
		return "", ""
	}
}

// scrub makes a valid identifier of a name.
func scrub(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, name)
	if name == "" || name[0] <= '9' {
		return "x" + name
	}
	return name
}

// generator writes .proto text, which the parser then checks and prints in its stored form.
type generator struct {
	Options
	imports  map[string]bool
	nameless int
	depth    int
}

// scope is the body of a file or of a message.
type scope struct {
	path   string // with a leading dot
	taken  map[string]bool
	known  []declared
	types  strings.Builder
	fields strings.Builder
	number int            // the highest so far
	kept   map[string]int // the numbers of the fields in earlier versions
	past   history        // of this message
	inner  history        // of the message that is declared next
}

type declared struct {
	schema *data.Schema
	path   string
}

// claim returns a name that nothing else in the scope has.
func (in *scope) claim(name string) string {
	if in.taken == nil {
		in.taken = map[string]bool{}
	}
	free := name
	for i := 2; in.taken[free]; i++ {
		free = name + strconv.Itoa(i)
	}
	in.taken[free] = true
	return free
}

// find returns the message for a struct with this name and these fields. Its other properties belong to the field that holds it.
func (in *scope) find(s *data.Schema) string {
	for _, d := range in.known {
		if (&data.Schema{Name: s.Name, Fields: s.Fields}).Equal(&data.Schema{Name: d.schema.Name, Fields: d.schema.Fields}) {
			return d.path
		}
	}
	return ""
}

// typeName returns the name of the type that is declared next. One without a name keeps the name that it had, because
// the registry compares messages by their names.
func (g *generator) typeName(in *scope, name string) string {
	if name != "" {
		return scrub(name[strings.LastIndexByte(name, '.')+1:])
	}
	g.nameless++
	if len(in.inner) > 0 && strings.HasPrefix(string(in.inner[0].Name()), defaultName) {
		return string(in.inner[0].Name())
	}
	for used := in.past.nested(); ; g.nameless++ {
		if name = defaultName + strconv.Itoa(g.nameless); used[name] == nil && used[name+"Entry"] == nil {
			return name
		}
	}
}

// message declares a struct in a scope, and returns its full name.
func (g *generator) message(in *scope, s *data.Schema, extra map[string]string) (string, error) {
	if path := in.find(s); path != "" && s.Name != "" {
		return path, nil
	}
	name := in.claim(g.typeName(in, s.Name))
	if s.Name != "" && s.Name != name {
		extra[nameMeta] = s.Name
	}
	path, err := g.declare(in, name, s.Fields, extra)
	in.known = append(in.known, declared{s, path})
	return path, err
}

func (g *generator) declare(in *scope, name string, fields []data.Field, extra map[string]string) (string, error) {
	if g.depth++; g.depth > schemaformat.MaxDepth {
		return "", fmt.Errorf("the schema is nested more than %d levels deep: flatten it", schemaformat.MaxDepth)
	}
	defer func() { g.depth-- }()
	// The message's own versions come first: other fields may have held it, and this field may have held other messages.
	body := &scope{path: in.path + "." + name, past: append(in.past.nested()[name], in.inner...)}
	body.kept, body.number = body.past.numbers()
	for _, f := range fields {
		body.claim(scrub(f.Name))
	}
	for _, f := range fields {
		if err := g.field(body, f, false); err != nil {
			return "", fieldError(f.Name, err)
		}
	}
	body.types.WriteString(body.past.retired(body.taken))
	option := g.option("option (confluent.message_meta) = %s;\n", extra)
	in.types.WriteString("message " + name + " {\n" + option + body.fields.String() + body.types.String() + "}\n")
	return body.path, nil
}

func (g *generator) option(format string, params map[string]string) string {
	if len(params) == 0 {
		return ""
	}
	g.imports["confluent/meta.proto"] = true
	var entries []string
	for _, key := range slices.Sorted(maps.Keys(params)) {
		entries = append(entries, "{key: "+protobuf.Quote(key)+", value: "+protobuf.Quote(params[key])+"}")
	}
	return fmt.Sprintf(format, "{params: ["+strings.Join(entries, ", ")+"]}")
}

func (g *generator) field(in *scope, f data.Field, inOneof bool) error {
	s, name := f.Schema, scrub(f.Name)
	if name != f.Name && !g.ScrubNames {
		return errors.New("a Protobuf name has only letters, digits and underscores, and no digit first: " +
			"rename the field, or set scrub.invalid.names=true")
	}
	if isUnion(s) && !inOneof {
		return g.oneof(in, s)
	}
	in.inner = in.past.of(name)
	label, kind, err := g.fieldType(in, s, inOneof)
	if err != nil {
		return err
	}
	number, err := strconv.Atoi(s.Params[tagParam])
	if err != nil && in.past.needsNewNumber(name, kind, label == "repeated ") {
		number = in.number + 1
	} else if err != nil {
		number = cmp.Or(in.kept[name], in.number+1)
	}
	in.number = max(in.number, number)
	fmt.Fprintf(&in.fields, "%s%s %s = %d%s;\n", label, kind, name, number, g.option(" [(confluent.field_meta) = %s]", g.fieldParams(s)))
	return nil
}

func (g *generator) oneof(in *scope, s *data.Schema) error {
	in.fields.WriteString("oneof " + scrub(strings.TrimPrefix(s.Name, unionPrefix)) + " {\n")
	for _, branch := range s.Fields {
		if err := g.field(in, branch, true); err != nil {
			return fieldError(branch.Name, err)
		}
	}
	in.fields.WriteString("}\n")
	return nil
}

func (g *generator) fieldType(in *scope, s *data.Schema, inOneof bool) (label, kind string, err error) {
	switch s.Kind {
	case data.List:
		if s.Elem.Kind == data.List || s.Elem.Kind == data.Map {
			return "", "", errors.New("an array of arrays or of maps has no Protobuf type: put the inner one into a struct")
		}
		kind, err = g.valueType(in, s.Elem, false)
		return "repeated ", kind, err
	case data.Map:
		if len(in.inner) > 0 && !strings.HasSuffix(string(in.inner[0].Name()), "Entry") { // the field held a struct
			in.inner = nil
		}
		name := in.claim(strings.TrimSuffix(g.typeName(in, s.Name), "Entry"))
		kind, err = g.declare(in, in.claim(name+"Entry"), []data.Field{{Name: "key", Schema: s.Key}, {Name: "value", Schema: s.Elem}}, nil)
		return "repeated ", kind, err
	default:
		nullable := s.Optional && !inOneof
		if nullable && g.OptionalForNullable {
			label = "optional "
		}
		kind, err = g.valueType(in, s, nullable && g.WrapperForNullable && !g.OptionalForNullable)
		return label, kind, err
	}
}

func (g *generator) valueType(in *scope, s *data.Schema, wrap bool) (string, error) {
	if message, file := logicalType(s); message != "" {
		g.imports[file] = true
		return "." + message, nil
	}
	scalar, wrapper := scalarType(s.Kind)
	switch {
	case s.Kind == data.Object:
		return g.message(in, s, map[string]string{})
	case s.Params[enumParam] != "":
		return g.enum(in, s), nil
	case scalar == "":
		return "", fmt.Errorf("the type %s has no Protobuf type", s.Kind)
	case wrap:
		g.imports["google/protobuf/wrappers.proto"] = true
		return ".google.protobuf." + wrapper, nil
	}
	return scalar, nil
}

// enum declares an enum in a message of its own. Its values are names in the enclosing scope, where those of two enums
// could clash, and it needs a zero value even if it came from proto2.
func (g *generator) enum(in *scope, s *data.Schema) string {
	numbers := map[string]int{}
	for key, value := range s.Params {
		if symbol, ok := strings.CutPrefix(key, enumParam+"."); ok {
			numbers[symbol], _ = strconv.Atoi(value) // the parser reports the duplicates that a bad number makes
		}
	}
	name := g.typeName(in, s.Params[enumParam])
	if !slices.Contains(slices.Collect(maps.Values(numbers)), 0) {
		numbers[strings.ToUpper(name)+"_UNSPECIFIED"] = 0
	}
	symbols := slices.SortedFunc(maps.Keys(numbers), func(a, b string) int {
		return cmp.Or(cmp.Compare(uint32(numbers[a]), uint32(numbers[b])), cmp.Compare(a, b)) // zero comes first
	})
	var body strings.Builder
	if len(slices.Compact(slices.Sorted(maps.Values(numbers)))) < len(numbers) {
		body.WriteString("option allow_alias = true;\n")
	}
	for _, symbol := range symbols {
		fmt.Fprintf(&body, "%s = %d;\n", scrub(symbol), numbers[symbol])
	}
	holder := in.claim(name + "Enum")
	in.types.WriteString("message " + holder + " { enum " + name + " {\n" + body.String() + "} }\n")
	return in.path + "." + holder + "." + name
}

// fieldParams is params with the field's default. A default that is not a valid value is left out.
// Those of a repeated field describe its elements.
func (g *generator) fieldParams(s *data.Schema) map[string]string {
	if s.Kind == data.List {
		found := g.fieldParams(s.Elem)
		if text, ok := s.Params[schemaformat.DefaultParam]; ok {
			found[listFillMeta] = text
		}
		return found
	}
	found := params(s)
	if g.KeepDefaults && s.Default != nil {
		if text, err := (connectjson.Codec{}).Append(nil, s, s.Default); err == nil {
			found[defaultMeta] = string(text)
		}
	}
	return found
}

// params returns what a Protobuf type does not say about a Connect schema.
func params(s *data.Schema) map[string]string {
	found := map[string]string{}
	for key, value := range s.Params {
		if key == precisionParam {
			found[precisionMeta] = value
		} else if key != tagParam && !strings.HasPrefix(key, enumParam) {
			found[key] = value
		}
	}
	if s.Kind == data.Int8 || s.Kind == data.Int16 {
		found[typeMeta] = s.Kind.String()
	}
	if message, _ := logicalType(s); message == "" && s.Name != "" && s.Kind != data.Object && s.Params[enumParam] == "" {
		found[nameMeta] = s.Name
		if s.Version != 0 {
			found[versionMeta] = strconv.Itoa(s.Version)
		}
	}
	return found
}
