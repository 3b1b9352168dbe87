package avro

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	lib "github.com/twmb/avro"
)

// counterpart returns the branch of ours that takes the values of the branch from of theirs, or nil if a union lacks one.
//
// The name of a record, an enum or a fixed matters only where it tells several types apart. There, the two must be each
// other's best match, with at least the given likeness.
func counterpart(ours, theirs []*lib.SchemaNode, from *lib.SchemaNode, least int) *lib.SchemaNode {
	to := slices.MaxFunc(ours, func(a, b *lib.SchemaNode) int { return likeness(a, from) - likeness(b, from) })
	match := likeness(to, from)
	named := match >= sameType && from.Name != ""
	// A struct's field may convert a scalar, as a time.Time does with text. That is checked for each record.
	tooUnlike := named && match < least || match < convertible && (least > sameType || isContainer(to) || isContainer(from))
	tied := hasOther(ours, to, func(other *lib.SchemaNode) bool { return tooUnlike || named && likeness(other, from) == match })
	taken := hasOther(theirs, from, func(other *lib.SchemaNode) bool { return tooUnlike || named && match < min(alias, likeness(to, other)) })
	if (tied || taken) && !isNull(from) {
		return nil
	}
	return to
}

// hasOther reports whether f holds for a branch that is neither null nor n.
func hasOther(branches []*lib.SchemaNode, n *lib.SchemaNode, f func(*lib.SchemaNode) bool) bool {
	return slices.ContainsFunc(branches, func(other *lib.SchemaNode) bool { return other != n && !isNull(other) && f(other) })
}

// The results of likeness.
const (
	unlike = iota
	notNull
	convertible
	wider
	sameType
	sameShortName
	alias
	sameFullName
)

// leastLikeness is what a branch of the local schema needs to read a named type. A struct's name is no promise, so one
// whose name is none of a union's reads each of its records.
func (l local) leastLikeness() int {
	if l.derived {
		return sameType
	}
	return sameShortName
}

func likeness(ours, their *lib.SchemaNode) int {
	short := func(name string) string { return name[strings.LastIndex(name, ".")+1:] }
	hasAlias := func(n, of *lib.SchemaNode) bool {
		return slices.Contains(n.Aliases, fullName(of)) || slices.Contains(n.Aliases, short(of.Name))
	}
	switch same := ours.Type == their.Type; {
	case same && fullName(ours) == fullName(their):
		return sameFullName
	case same && (hasAlias(ours, their) || hasAlias(their, ours)):
		return alias
	case same && short(ours.Name) == short(their.Name):
		return sameShortName
	case same:
		return sameType
	}
	return conversion(ours, their)
}

// conversion is the likeness of two different types.
func conversion(ours, their *lib.SchemaNode) int {
	areBoth := func(types ...string) bool {
		return ours.LogicalType == their.LogicalType && slices.Contains(types, ours.Type) && slices.Contains(types, their.Type)
	}
	switch numbers := areBoth("int", "long", "float", "double"); {
	case numbers && (ours.Type == "double" || ours.Type == "long" && their.Type == "int"):
		return wider
	case numbers, areBoth("string", "enum"), areBoth("string", "bytes"):
		return convertible
	case !isNull(ours):
		return notNull
	}
	return unlike
}

// branchReader follows the branches that a record has taken. They are known from the tagged form of the record, in
// which the library wraps the value of every union in the name of its branch.
type branchReader struct {
	ours, their *walker
	writing     bool // ours is the schema to write with, not the local one
	least       int  // for counterpart
}

// visit returns an error for a branch without a counterpart. If the decoded value v is valid, visit wraps the values of
// its choices.
func (r branchReader) visit(v reflect.Value, ours, their *lib.SchemaNode, tagged any) error {
	theirs := r.their.types.branches(their)
	from := theirs[0]
	if their.Type == "union" {
		var inner reflect.Value
		if from, inner = unwrap(reflect.ValueOf(tagged), theirs); from == nil {
			return nil // null
		}
		tagged = inner.Interface()
	}
	to := counterpart(r.ours.types.branches(ours), theirs, from, r.least)
	if isNull(from) {
		return nil
	} else if to == nil || to.Type != from.Type && (isContainer(to) || isContainer(from)) {
		return r.lacks(from)
	}
	if err := r.visitParts(concrete(v), to, from, tagged); err != nil {
		return err
	}
	v = reflect.Indirect(v)
	// In writing, wrapping keeps the library from taking another branch than the one that was checked.
	wrapped := isChoice(ours) && (r.writing || family(to) != "" && family(to) == family(from))
	if wrapped && v.CanSet() && reflect.TypeFor[map[string]any]().AssignableTo(v.Type()) {
		v.Set(reflect.ValueOf(map[string]any{branchName(to): v.Interface()}))
	}
	return nil
}

func (r branchReader) lacks(n *lib.SchemaNode) error {
	if r.writing {
		return fmt.Errorf("the value has the type %s, which the registered schema lacks: register a schema that has it", branchName(n))
	}
	return fmt.Errorf("the record has the type %s, which the local schema lacks: read it into an any, with a schema that has it", branchName(n))
}

func (r branchReader) visitParts(v reflect.Value, to, from *lib.SchemaNode, tagged any) (err error) {
	items, _ := tagged.([]any)
	for i := 0; i < len(items) && err == nil; i++ {
		var item reflect.Value
		if (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && i < v.Len() {
			item = v.Index(i)
		}
		err = r.visit(item, to.Items, from.Items, items[i])
	}
	object, _ := tagged.(map[string]any)
	for key, value := range object {
		if from.Type == "map" && err == nil {
			err = r.visitMember(v, key, to.Values, from.Values, value)
		}
	}
	for i := 0; i < len(to.Fields) && err == nil; i++ {
		if match := findField(from, to.Fields[i]); match != nil {
			err = r.visitMember(v, to.Fields[i].Name, &to.Fields[i].Type, &match.Type, object[match.Name])
		}
	}
	return err
}

// visitMember visits a field of a struct or a value of a map.
func (r branchReader) visitMember(of reflect.Value, name string, ours, their *lib.SchemaNode, tagged any) error {
	if of.Kind() == reflect.Struct {
		return r.visit(r.ours.field(of, name), ours, their, tagged)
	} else if !isObject(of) {
		return r.visit(reflect.Value{}, ours, their, tagged)
	}
	key, value := reflect.ValueOf(name).Convert(of.Type().Key()), reflect.New(of.Type().Elem()).Elem()
	if old := of.MapIndex(key); old.IsValid() {
		value.Set(old) // a map's own values cannot be set
		defer of.SetMapIndex(key, value)
	}
	return r.visit(value, ours, their, tagged)
}
