package avro

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/schemaclient"
)

// local is the schema of a program's type. It is nil for a type that holds any value.
type local struct {
	schema  *lib.Schema
	goType  reflect.Type
	derived bool // from the Go type
	options []lib.SchemaOpt
	dynamic bool // the type is or holds an interface
}

// decoder returns the coding that reads the payloads of a registry's schema.
func (l local) decoder(s *schemaclient.Schema) (*coding, error) {
	writer, err := parse(s, l.options)
	if err != nil {
		return nil, err
	}
	c := l.coding(writer)
	if c.check, err = limits(s); err != nil {
		return nil, err
	}
	if l.schema == nil {
		return c, nil
	}
	f, err := l.fit(writer, false)
	c.reader.ours, c.reader.least, c.lacks = newWalker(l.schema, l.options), l.leastLikeness(), f.lacks
	if err != nil || !f.resolve {
		return c, err
	}
	reader, err := f.root.Schema(append(slices.Clip(l.options), lib.WithLaxNames(nil))...)
	if err == nil {
		c.schema, err = lib.Resolve(writer, reader)
	}
	return c, err
}

// encoder returns the coding that writes the payloads of the local schema or of a registry's.
func (l local) encoder(s *schemaclient.Schema, own bool) (*coding, error) {
	if own && l.schema == nil {
		return nil, errors.New("the type has no Avro schema: use a struct, avro.SerdeWithSchema or schema.UseLatest")
	} else if own {
		c := l.coding(l.schema)
		return c, c.sortMaps(&schemaclient.Schema{Text: l.schema.String()})
	}
	target, err := parse(s, l.options)
	if err != nil {
		return nil, err
	}
	c := l.coding(target)
	if err = c.sortMaps(s); err != nil || l.schema == nil {
		return c, err
	}
	c.via, err = l.via(c)
	return c, err
}

// via returns the coding through which a value must pass to be written with a registry's schema, or nil.
func (l local) via(target *coding) (*coding, error) {
	f, err := l.fit(target.schema, true)
	// An explicit schema says what a value means, such as its branch of a union or its unit of time.
	translates := !l.derived && !reflect.DeepEqual(l.schema.Root(), target.schema.Root())
	if err != nil || !f.skips && !f.resolve && !translates {
		return nil, err
	}
	s := l.schema
	if l.derived { // its types may have other units of time, and would turn decimals into text
		if s, err = f.root.Schema(append(slices.Clip(l.options), lib.WithLaxNames(nil))...); err != nil {
			return nil, err
		}
	}
	via := l.coding(s)
	via.reader, via.lacks = branchReader{ours: target.walker, their: via.walker, writing: true, least: alias}, via.walker.choices || f.lacks
	return via, nil
}

// fitter derives a reader's schema that has the fields of the local schema and the types of the registry's. Avro's own
// resolution would demand equal names of records, and would read microseconds as milliseconds.
type fitter struct {
	local
	writing     bool
	ours, their names
	records     map[[2]*lib.SchemaNode]string // the names of the derived records
	named       int

	root    lib.SchemaNode
	resolve bool // defaults, aliases or enums apply, so the registry's schema alone cannot read into the type
	skips   bool // the registry's schema has fields that the local one lacks
	lacks   bool // it has records in unions that the local one lacks
}

func (l local) fit(other *lib.Schema, writing bool) (f *fitter, err error) {
	ours, their := l.schema.Root(), other.Root()
	f = &fitter{local: l, writing: writing, ours: names{}, their: names{}, records: map[[2]*lib.SchemaNode]string{}}
	f.ours.collect(ours)
	f.their.collect(their)
	f.root, err = f.node("", ours, their, f.their)
	return f, err
}

// names holds the named types of a schema.
type names map[string]*lib.SchemaNode

func fullName(n *lib.SchemaNode) string {
	if n.Namespace == "" || strings.Contains(n.Name, ".") {
		return n.Name
	}
	return n.Namespace + "." + n.Name
}

func (m names) collect(root *lib.SchemaNode) {
	var visit func(n *lib.SchemaNode, namespace string)
	visit = func(n *lib.SchemaNode, namespace string) {
		if n == nil {
			return
		}
		switch n.Type {
		case "record", "error", "enum", "fixed":
			name := fullName(n)
			m[name], namespace = n, name[:strings.LastIndex(name, ".")+1]
		default:
			if m[namespace+n.Type] != nil {
				n.Type = namespace + n.Type
			}
		}
		for i := range n.Fields {
			visit(&n.Fields[i].Type, namespace)
		}
		for i := range n.Branches {
			visit(&n.Branches[i], namespace)
		}
		visit(cmp.Or(n.Items, n.Values), namespace)
	}
	visit(root, "")
}

// branches returns the definitions of the types of a union, or of the one type.
func (m names) branches(n *lib.SchemaNode) []*lib.SchemaNode {
	if n.Type != "union" {
		return []*lib.SchemaNode{cmp.Or(m[n.Type], n)}
	}
	var all []*lib.SchemaNode
	for i := range n.Branches {
		all = append(all, m.branches(&n.Branches[i])...)
	}
	return all
}

func misfit(path, format string, args ...any) error {
	return fmt.Errorf("%s %s", cmp.Or(strings.Replace(path, ".", "field ", 1), "the value"), fmt.Sprintf(format, args...))
}

// node derives the reader's type for ours, where the record has their, whose references are in scope.
func (f *fitter) node(path string, ours, their *lib.SchemaNode, scope names) (lib.SchemaNode, error) {
	union, theirs := lib.SchemaNode{Type: "union"}, scope.branches(their)
	for _, branch := range theirs {
		n, err := f.branch(path, counterpart(f.ours.branches(ours), theirs, branch, f.leastLikeness()), branch, scope)
		if err != nil || their.Type != "union" {
			return n, err
		}
		union.Branches = append(union.Branches, n)
	}
	return union, nil
}

func isContainer(n *lib.SchemaNode) bool {
	return n.Type == "record" || n.Type == "array" || n.Type == "map"
}

func (f *fitter) branch(path string, ours, their *lib.SchemaNode, scope names) (lib.SchemaNode, error) {
	switch {
	case ours == nil: // only the records that take this branch fail
		f.lacks = true
		return f.placeholder(their, scope), nil
	case their.Type == "null":
		return *their, f.checkNull(path, ours)
	case ours.Type != their.Type && (isContainer(ours) || isContainer(their)):
		return *their, misfit(path, "has the type %s in the schema, not %s: change its type", their.Type, ours.Type)
	case their.Type == "record":
		return f.record(path, ours, their, scope)
	case their.Type == "array":
		items, err := f.node(path, ours.Items, their.Items, scope)
		return lib.SchemaNode{Type: "array", Items: &items}, err
	case their.Type == "map":
		values, err := f.node(path, ours.Values, their.Values, scope)
		return lib.SchemaNode{Type: "map", Values: &values}, err
	case their.Type == "enum" && ours.Type == "enum":
		f.resolve = f.resolve || !slices.Equal(ours.Symbols, their.Symbols)
		return f.rename(*ours, their), nil
	case their.Type == "enum" || their.Type == "fixed":
		return f.rename(*their, their), f.checkLogical(path, ours, their)
	}
	return *their, cmp.Or(f.checkLogical(path, ours, their), checkUnit(path, typeAt(f.goType, path), ours, their))
}

// checkLogical refuses to write a decimal or a time of an explicit schema as a type that means something else.
func (f *fitter) checkLogical(path string, ours, their *lib.SchemaNode) error {
	if !f.writing || f.derived || meaning(ours) == "" || meaning(ours) == meaning(their) {
		return nil
	}
	return misfit(path, "is a %s in the schema, not a %s: use the same type in both",
		cmp.Or(their.LogicalType, "plain "+their.Type), ours.LogicalType)
}

// meaning is equal for the logical types that convert to each other. It is empty for others, and for a logical type on
// the wrong base type, which Avro ignores.
func meaning(n *lib.SchemaNode) string {
	switch t := n.Type + " " + n.LogicalType; t {
	case "long time-micros", "int time-millis":
		return "time of day"
	case "bytes decimal", "fixed decimal", "bytes big-decimal":
		return "decimal"
	default:
		if t == "int date" || strings.HasPrefix(t, "long timestamp-") || strings.HasPrefix(t, "long local-timestamp-") {
			return "instant"
		}
	}
	return ""
}

// placeholder returns a type that Avro's resolution accepts for n, whose values are never read.
func (f *fitter) placeholder(n *lib.SchemaNode, scope names) lib.SchemaNode {
	if n.Type == "union" {
		union := lib.SchemaNode{Type: "union"}
		for _, branch := range scope.branches(n) {
			union.Branches = append(union.Branches, f.placeholder(branch, scope))
		}
		return union
	}
	switch n = scope.branches(n)[0]; {
	case isRecord(n):
		return f.rename(lib.SchemaNode{Type: "record"}, n)
	case n.Name != "":
		return f.rename(*n, n)
	case n.Type == "array":
		return lib.SchemaNode{Type: "array", Items: new(f.placeholder(n.Items, scope))}
	case n.Type == "map":
		return lib.SchemaNode{Type: "map", Values: new(f.placeholder(n.Values, scope))}
	}
	return *n
}

func (f *fitter) checkNull(path string, ours *lib.SchemaNode) error {
	canBeNil := ours.Type == "array" || ours.Type == "map" || ours.Type == "bytes" && ours.LogicalType == ""
	if ours.Type == "null" || f.writing || f.derived && canBeNil {
		return nil
	}
	return misfit(path, "can be null in the schema, which would be read as zero: make it a pointer")
}

// renamed begins the names that rename gives.
const renamed = "Reader__"

// rename gives a derived type a name of its own, since one local type may read several, and an alias that resolves it.
func (f *fitter) rename(n lib.SchemaNode, their *lib.SchemaNode) lib.SchemaNode {
	f.named++
	n.Name, n.Namespace, n.Aliases = fmt.Sprint(renamed, f.named), "", []string{fullName(their)}
	return n
}

func (f *fitter) record(path string, ours, their *lib.SchemaNode, scope names) (lib.SchemaNode, error) {
	if name, ok := f.records[[2]*lib.SchemaNode{ours, their}]; ok {
		return lib.SchemaNode{Type: name}, nil
	}
	out := f.rename(lib.SchemaNode{Type: "record"}, their)
	f.records[[2]*lib.SchemaNode{ours, their}] = out.Name
	matched := 0
	for i, field := range ours.Fields {
		at, err := path+"."+field.Name, error(nil)
		if match := findField(their, field); match != nil {
			if f.writing && match.Name != field.Name {
				return out, misfit(at, "is named %s in the record %s, and aliases serve only to read: rename it", match.Name, fullName(their))
			}
			matched++
			f.resolve = f.resolve || match.Name != field.Name
			field.Default, field.HasDefault = nil, false
			field.Type, err = f.node(at, &ours.Fields[i].Type, &match.Type, scope)
		} else if err = f.checkMissing(at, field, their); err == nil {
			f.resolve = true
			field.Type, err = f.node(at, &ours.Fields[i].Type, &ours.Fields[i].Type, f.ours)
		}
		if err != nil {
			return out, err
		}
		out.Fields = append(out.Fields, field)
	}
	if matched == 0 && len(ours.Fields) > 0 && len(their.Fields) > 0 {
		return out, misfit(path+"."+ours.Fields[0].Name, "is not in the record %s, nor is any other: check the avro tags", fullName(their))
	}
	f.skips = f.skips || matched < len(their.Fields)
	return out, nil
}

func findField(record *lib.SchemaNode, ours lib.SchemaField) *lib.SchemaField {
	for _, name := range slices.Concat([]string{ours.Name}, ours.Aliases) {
		if i := slices.IndexFunc(record.Fields, func(f lib.SchemaField) bool { return f.Name == name }); i >= 0 {
			return &record.Fields[i]
		}
	}
	return nil
}

// checkMissing returns an error unless a field that the registry's record lacks may take its default.
func (f *fitter) checkMissing(path string, field lib.SchemaField, their *lib.SchemaNode) error {
	for _, other := range their.Fields {
		if f.derived && strings.EqualFold(strings.ReplaceAll(other.Name, "_", ""), strings.ReplaceAll(field.Name, "_", "")) {
			return misfit(path, "is spelled %s in the record %s: add the tag `avro:%[1]q`", other.Name, fullName(their))
		}
	}
	switch {
	case f.writing:
		return misfit(path, "is not in the record %s and would be lost: register a schema that has it, or remove it", fullName(their))
	case !field.HasDefault:
		return misfit(path, "is not in the record %s: correct its avro tag, make it a pointer, or give it a default", fullName(their))
	}
	return nil
}
