package search

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// A field keeps its mapping when the source's column is widened. The documents are still as they were sent, so the task goes on, and
// its status says what searches get wrong.

// checkTypes raises a condition for each field of a schema that no longer fits its stored mapping. path is that of the schema.
func (s *sink) checkTypes(ctx context.Context, t *target, stored storedMapping, schema *plugin.Schema, path string) error {
	if schema.Kind == plugin.List {
		return s.checkTypes(ctx, t, stored, schema.Elem, path)
	}
	if schema.Kind == plugin.Object {
		for _, f := range schema.Fields {
			field, _, _ := stored.field(f.Name)
			if err := s.checkTypes(ctx, t, field, f.Schema, strings.TrimPrefix(path+"."+f.Name, ".")); err != nil {
				return err
			}
		}
		return nil
	}
	if want, _ := s.mapping(schema)["type"].(string); isNarrower(stored.Type, want) {
		s.raise(t, narrowMapping, path, fmt.Sprintf("The field %s of index %s is mapped as %s, but the records have the type %s, so large values fail "+
			"and fractions are not searched.", path, t.name, stored.Type, want))
	}
	if strings.HasPrefix(schema.Name, "io.debezium.time.") && schema.Kind != plugin.String {
		return s.checkUnit(ctx, t, path, schema.Name, stored.Type == "")
	}
	return nil
}

// isNarrower reports whether a stored type of integers lacks values of the wanted type.
func isNarrower(stored, want string) bool {
	integers := []string{"byte", "short", "integer", "long"}
	i := slices.Index(integers, stored)
	return i >= 0 && (slices.Index(integers, want) > i || want == "float" || want == "double")
}

// checkUnit compares the unit of one of Debezium's times, which are numbers, with the one that its field first had. It changes with the
// source's type: timestamp(3) is in milliseconds and timestamp(6) in microseconds.
func (s *sink) checkUnit(ctx context.Context, t *target, path, unit string, isNew bool) (err error) {
	key := "unit of " + t.name + " " + path
	first := s.units[key]
	if first == "" && s.state != nil {
		if first, err = s.state.Get(ctx, key); err != nil {
			return err
		}
	}
	if first != unit && (first == "" || isNew && s.units[key] == "") { // a new index starts over
		if first = unit; s.state != nil {
			err = s.state.Set(ctx, key, unit)
		}
	}
	if s.units[key] = first; first != unit {
		s.raise(t, mixedUnits, path, fmt.Sprintf("The field %s of index %s has numbers of both %s and %s.", path, t.name, first, unit))
	}
	return err
}
