package avro

import (
	"fmt"
	"reflect"
	"slices"

	lib "github.com/twmb/avro"
)

// counterpart returns the branch of the local type ours that reads the branch from of the record's type theirs.
//
// The name of a record matters only where it tells several apart. There, the result is nil for a record that the local
// type lacks. A local record whose name is none of the union's reads the fields that it shares with each.
func counterpart(ours, theirs []*lib.SchemaNode, from *lib.SchemaNode) *lib.SchemaNode {
	to := slices.MaxFunc(ours, func(a, b *lib.SchemaNode) int { return likeness(a, from) - likeness(b, from) })
	if !isRecord(from) || !isRecord(to) || likeness(to, from) == sameFullName {
		return to
	}
	hasBetterMatch := slices.ContainsFunc(theirs, func(other *lib.SchemaNode) bool { return likeness(to, other) > likeness(to, from) })
	hasRival := slices.ContainsFunc(ours, func(other *lib.SchemaNode) bool {
		return other != to && likeness(other, from) == likeness(to, from)
	})
	if hasBetterMatch || hasRival {
		return nil
	}
	return to
}

// The results of likeness.
const (
	unlike = iota
	notNull
	sameType
	sameName
	sameFullName
)

func likeness(ours, their *lib.SchemaNode) int {
	switch {
	case ours.Type == their.Type && (fullName(ours) == fullName(their) || slices.Contains(ours.Aliases, fullName(their))):
		return sameFullName
	case ours.Type == their.Type && (ours.Name == their.Name || slices.Contains(ours.Aliases, their.Name)):
		return sameName
	case ours.Type == their.Type:
		return sameType
	case !isNull(ours):
		return notNull
	}
	return unlike
}

// branchReader follows the branches that a record has taken. They are known from the tagged form of the record, in
// which the library wraps the value of every union in the name of its branch.
type branchReader struct{ ours, their *walker }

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
	to := counterpart(r.ours.types.branches(ours), theirs, from)
	if to == nil {
		return fmt.Errorf("the record has a %s, which the other schema lacks: add it to that schema's union", fullName(from))
	}
	if err := r.visitParts(concrete(v), to, from, tagged); err != nil {
		return err
	}
	v = reflect.Indirect(v)
	if isChoice(ours) && family(to) != "" && v.CanSet() && reflect.TypeFor[map[string]any]().AssignableTo(v.Type()) {
		v.Set(reflect.ValueOf(map[string]any{branchName(to): v.Interface()}))
	}
	return nil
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
