package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// Properties returns the names of the properties that the schema declares at its top level.
func (s *Schema) Properties() []string {
	if s.root == nil {
		return nil
	}
	all := map[string]*lib.Schema{}
	for _, part := range conjuncts(s.root) {
		for _, owner := range withBranches(part) {
			maps.Copy(all, owner.Properties)
		}
	}
	return sortedKeys(all)
}

// Fits is Validate for a schema that was derived from a Go type. Like encoding/json, it ignores the case of names.
// It needs no limits, because the only unions of such a schema are those with null.
func (s *Schema) Fits(payload []byte) error {
	v, err := DecodePayload(payload)
	if err != nil || s.root.Validate(v) == nil {
		return err
	}
	visitObjects(s.root, v, func(members map[string]any, name string, _ *lib.Schema) {
		for key, member := range members {
			if strings.EqualFold(key, name) {
				members[name] = member
				return
			}
		}
	})
	if err := s.root.Validate(v); err != nil {
		return fmt.Errorf("%s: correct the field's json tag or type, or make it a pointer", causes(err))
	}
	return nil
}

// WithDefaults returns the payload with the default of each property that it lacks.
func (s *Schema) WithDefaults(payload []byte) ([]byte, error) {
	v, err := DecodePayload(payload)
	if err != nil {
		return nil, err
	}
	visitObjects(s.root, v, func(members map[string]any, name string, property *lib.Schema) {
		if d := defaultOf(property); d != nil {
			text, _ := json.Marshal(*d) // as text, a default is neither visited nor modified
			members[name] = json.RawMessage(text)
		}
	})
	return Marshal(nil, v)
}

// visitObjects calls missing for each declared property that an object within v lacks.
func visitObjects(n *lib.Schema, v any, missing func(members map[string]any, name string, property *lib.Schema)) {
	if n == nil {
		return
	}
	for _, part := range conjuncts(n) {
		if union := branches(part); len(union) == 2 { // a nullable value
			if i := slices.IndexFunc(union, isNull); i >= 0 {
				visitObjects(union[1-i], v, missing)
			}
		}
		switch v := v.(type) {
		case map[string]any:
			for name, property := range part.Properties {
				if _, present := v[name]; !present {
					missing(v, name, property)
				}
			}
			for name, member := range v {
				visitObjects(cmp.Or(part.Properties[name], additional(part)), member, missing)
			}
		case []any:
			prefix, rest := items(part)
			for _, item := range v[min(len(prefix), len(v)):] {
				visitObjects(rest, item, missing)
			}
		}
	}
}

func isNull(n *lib.Schema) bool { return slices.Equal(types(n), []string{"null"}) }
