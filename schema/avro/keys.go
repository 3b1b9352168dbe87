package avro

import (
	"slices"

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

// check returns an error if v is a map or a list, and every branch of n that could hold it lacks one of its keys.
func (k keyChecker) check(path string, v any, n *lib.SchemaNode) (err error) {
	for _, branch := range k.types.branches(n) {
		switch object, isMap := v.(map[string]any); {
		case isMap && len(object) == 1 && n.Type == "union" && object[branchName(branch)] != nil: // a value wrapped in its type's name
			err = k.check(path, object[branchName(branch)], branch)
		case isMap && (branch.Type == "record" || branch.Type == "map"):
			err = k.checkMembers(path, object, branch)
		case !isMap && branch.Type == "array":
			err = k.checkItems(path, v, branch.Items)
		default:
			continue
		}
		if err == nil {
			break
		}
	}
	return err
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
