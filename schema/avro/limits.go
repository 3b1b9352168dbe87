package avro

import (
	"errors"
	"slices"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	format "github.com/weirstream/weir/internal/schema/schemaformat/avro"
)

// limits returns the type to check payloads with before the library reads them, or nil if they need no check. The library
// limits the values that take no bytes for each array, but not for a record, so a few kilobytes could fill the memory.
func limits(s *schemaclient.Schema) (*format.Node, error) {
	parsed, err := format.Parse(s.Text, s.Refs, true)
	if err != nil {
		return nil, err
	}
	var check *format.Node
	seen := map[*format.Node]bool{}
	for todo := []*format.Node{parsed.Root()}; len(todo) > 0; todo = todo[1:] {
		n := todo[0]
		if seen[n] {
			continue
		}
		seen[n] = true
		if scale, ok := n.Scale(); !ok && scale != 0 {
			return nil, errors.New("the scale of a decimal is too large to compute with: register a schema with a smaller one")
		}
		inner := parts(n)
		if slices.ContainsFunc(inner, takesNoBytes) {
			check = parsed.Root()
		}
		todo = append(append(todo, inner...), n.Branches...)
	}
	return check, nil
}

// parts returns the types of the items or the fields of a type.
func parts(n *format.Node) []*format.Node {
	if n.Elem != nil {
		return []*format.Node{n.Elem}
	}
	types := make([]*format.Node, len(n.Fields))
	for i, f := range n.Fields {
		types[i] = f.Type
	}
	return types
}

func takesNoBytes(n *format.Node) bool {
	return n.Kind == format.Null || n.Kind == format.Record && len(n.Fields) == 0 || n.Kind == format.Fixed && n.Size == 0
}
