package jsonschema

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"net/url"
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// The functions in this file read a subschema in one way for all drafts. A nil subschema accepts every value.

func path(n *lib.Schema) string {
	p := shortURL(n.Location)
	if plain, err := url.PathUnescape(p); err == nil {
		return plain
	}
	return p
}

func withoutNil(subs []*lib.Schema) []*lib.Schema {
	return slices.DeleteFunc(subs, func(n *lib.Schema) bool { return n == nil })
}

func isTrue(n *lib.Schema) bool  { return n == nil || n.Bool != nil && *n.Bool }
func isFalse(n *lib.Schema) bool { return n != nil && n.Bool != nil && !*n.Bool }

// targets returns the subschemas that n refers to.
func targets(n *lib.Schema) []*lib.Schema {
	subs := []*lib.Schema{n.Ref, n.RecursiveRef}
	if n.DynamicRef != nil {
		subs = append(subs, n.DynamicRef.Ref)
	}
	return withoutNil(subs)
}

// subschema converts a keyword that holds a boolean or a schema.
func subschema(parent *lib.Schema, v any) *lib.Schema {
	if allowed, ok := v.(bool); ok {
		return &lib.Schema{Bool: &allowed, Location: parent.Location}
	}
	n, _ := v.(*lib.Schema)
	return n
}

// additional returns the schema of the properties that have neither a name nor a pattern.
func additional(n *lib.Schema) *lib.Schema {
	return cmp.Or(subschema(n, n.AdditionalProperties), n.UnevaluatedProperties)
}

// items returns the schemas of the first items of an array, and the schema of the others.
func items(n *lib.Schema) (prefix []*lib.Schema, rest *lib.Schema) {
	if tuple, ok := n.Items.([]*lib.Schema); ok {
		return tuple, cmp.Or(subschema(n, n.AdditionalItems), n.UnevaluatedItems)
	}
	return n.PrefixItems, cmp.Or(subschema(n, n.Items), n.Items2020, n.UnevaluatedItems)
}

// dependencies returns the properties and the schemas that the presence of a property demands.
func dependencies(n *lib.Schema) (required map[string][]string, schemas map[string]*lib.Schema) {
	required, schemas = map[string][]string{}, map[string]*lib.Schema{}
	for name, dependency := range n.Dependencies {
		switch dependency := dependency.(type) {
		case []string:
			required[name] = dependency
		case *lib.Schema:
			schemas[name] = dependency
		}
	}
	maps.Copy(required, n.DependentRequired)
	maps.Copy(schemas, n.DependentSchemas)
	return required, schemas
}

// values returns the values of const or enum, or nil if n has neither.
func values(n *lib.Schema) []any {
	switch {
	case n.Const != nil:
		return []any{*n.Const}
	case n.Enum != nil:
		return n.Enum.Values
	}
	return nil
}

// types returns the types that n allows by its type or its values, or nil if it names none.
func types(n *lib.Schema) []string {
	if n.Types != nil {
		return n.Types.ToStrings()
	}
	var names []string
	for _, v := range values(n) {
		if name := typeOf(v); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func typeOf(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case bool:
		return "boolean"
	case string:
		return "string"
	case []any:
		return "array"
	case json.Number:
		if r, ok := new(big.Rat).SetString(string(v)); ok && r.IsInt() {
			return "integer"
		}
		return "number"
	}
	return "object"
}

// allows reports whether a list of types includes all values of the named type.
func allows(list []string, name string) bool {
	return list == nil || slices.Contains(list, name) || name == "integer" && slices.Contains(list, "number")
}

// defaultOf returns the default of a subschema, or of the one that it refers to.
func defaultOf(n *lib.Schema) *any {
	for ; n != nil; n = n.Ref {
		if n.Default != nil {
			return n.Default
		}
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
