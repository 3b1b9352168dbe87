package avro

import (
	"math/big"
	"reflect"
	"slices"
	"time"

	lib "github.com/twmb/avro"
)

// keyChecker finds the keys of a map that its record lacks. The library would leave them out without an error.
type keyChecker struct {
	root  *lib.SchemaNode
	types names
}

func newKeyChecker(s *lib.Schema) keyChecker {
	k := keyChecker{root: s.Root(), types: names{}}
	k.types.collect(k.root)
	return k
}

// check returns an error if v is or holds a map that would lose a key, or could be written as the wrong record.
func (k keyChecker) check(path string, v any, n *lib.SchemaNode) error {
	branches := k.types.branches(n)
	object, isMap := v.(map[string]any)
	for _, branch := range branches {
		if !isMap && branch.Type == "array" {
			return k.checkItems(path, v, branch.Items)
		}
		// A value that is wrapped in its type's name, unless that name is just a key of the value.
		if inner := object[branchName(branch)]; inner != nil && len(object) == 1 && n.Type == "union" {
			if err := k.check(path, inner, branch); err == nil || k.checkObject(path, object, branches) != nil {
				return err
			}
		}
	}
	if !isMap {
		return checkStruct(path, v, branches)
	}
	return k.checkObject(path, object, branches)
}

// checkStruct returns an error if v is a struct and several of the branches are records.
func checkStruct(path string, v any, branches []*lib.SchemaNode) error {
	isRecord := func(b *lib.SchemaNode) bool { return b.Type == "record" }
	if i := slices.IndexFunc(branches, isRecord); !slices.ContainsFunc(branches[i+1:], isRecord) {
		return nil
	}
	switch v.(type) {
	case nil, time.Time, *big.Rat, lib.Duration: // as the logical types are read
		return nil
	}
	if indirect(reflect.TypeOf(v)).Kind() != reflect.Struct {
		return nil
	}
	return misfit(path, "is a struct for a union of several records: wrap it in a map whose only key is the full name of its record")
}

// checkObject checks a map against the branch that the library takes: the first whose required fields it has.
func (k keyChecker) checkObject(path string, object map[string]any, branches []*lib.SchemaNode) error {
	branches = slices.DeleteFunc(slices.Clone(branches), func(b *lib.SchemaNode) bool { return b.Type != "record" && b.Type != "map" })
	lacks := func(f lib.SchemaField) bool { _, ok := object[f.Name]; return !ok }
	required := func(f lib.SchemaField) bool { return !f.HasDefault && lacks(f) }
	if len(branches) == 0 {
		return nil
	}
	first := max(0, slices.IndexFunc(branches, func(b *lib.SchemaNode) bool { return !slices.ContainsFunc(b.Fields, required) }))
	for _, b := range branches[first+1:] {
		if b.Type == "record" && len(b.Fields) == len(object) && !slices.ContainsFunc(b.Fields, lacks) {
			return misfit(path, "fits both %s and %s of a union: wrap it in a map whose only key is the name of its type",
				branchName(branches[first]), branchName(b))
		}
	}
	return k.checkMembers(path, object, branches[first])
}

func branchName(n *lib.SchemaNode) string {
	if n.Name != "" {
		return fullName(n)
	}
	return n.Type
}

func (k keyChecker) checkMembers(path string, object map[string]any, n *lib.SchemaNode) error {
	for key, value := range object {
		member := n.Values
		if n.Type == "record" {
			i := slices.IndexFunc(n.Fields, func(f lib.SchemaField) bool { return f.Name == key })
			if i < 0 {
				return misfit(path+"."+key, "is not in the record %s: correct the key, or remove it from the map", fullName(n))
			}
			member = &n.Fields[i].Type
		}
		if err := k.check(path+"."+key, value, member); err != nil {
			return err
		}
	}
	return nil
}

func (k keyChecker) checkItems(path string, list any, n *lib.SchemaNode) error {
	items, _ := list.([]any)
	if objects, ok := list.([]map[string]any); ok {
		for _, object := range objects {
			items = append(items, object)
		}
	}
	for _, item := range items {
		if err := k.check(path, item, n); err != nil {
			return err
		}
	}
	return nil
}
