package avro

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// refineUnits changes the types that the library has derived from t, so that a time or a duration without a unit
// in its tag is not cut to milliseconds. tag holds the options of the field.
//
// A time gets microseconds. timestamp-nanos cannot hold the zero time or the year 9999, and many readers do not know it.
func refineUnits(n *lib.SchemaNode, t reflect.Type, tag []string) {
	switch t = indirect(t); {
	case slices.Contains(tag, n.LogicalType) && n.LogicalType != "":
	case n.Type == "union":
		for i := range n.Branches {
			refineUnits(&n.Branches[i], t, tag)
		}
	case n.LogicalType == "timestamp-millis" && t == reflect.TypeFor[time.Time]():
		n.LogicalType = "timestamp-micros"
	case n.LogicalType == "time-millis" && t == reflect.TypeFor[time.Duration]():
		*n = lib.SchemaNode{Type: "long"}
	case n.Type == "array" || n.Type == "map":
		refineUnits(cmp.Or(n.Items, n.Values), t.Elem(), nil)
	}
	for i := range n.Fields {
		if field, options := goField(t, n.Fields[i].Name); field.Type != nil {
			refineUnits(&n.Fields[i].Type, field.Type, options)
		}
	}
}

// checkUnit refuses an integer or a duration whose number would count something else in the registry's schema. The
// library converts only a time.Time, and a duration that is a time of day.
func checkUnit(path string, t reflect.Type, ours, their *lib.SchemaNode) error {
	name, _ := their.Props["connect.name"].(string)
	params, _ := their.Props["connect.parameters"].(map[string]any)
	counted, _ := params[retype.TimeParam].(string)
	switch {
	case t == nil || t.Kind() < reflect.Int || t.Kind() > reflect.Uint64:
	case t != reflect.TypeFor[time.Duration]():
		if ours.LogicalType != "" && their.LogicalType != "" && ours.LogicalType != their.LogicalType {
			return misfit(path, "is a %s in the schema, not a %s: make it a time.Time or a time.Duration",
				their.LogicalType, ours.LogicalType)
		}
	case strings.HasPrefix(their.LogicalType, "time-"), name == "io.debezium.time.NanoDuration", name == "io.debezium.time.NanoTime":
	case their.LogicalType != "" || counted != "" || strings.HasPrefix(name, "io.debezium.time."):
		return misfit(path, "is a %s in the schema, not a number of nanoseconds: change its type, or use rows.Serde",
			cmp.Or(their.LogicalType, counted, name))
	}
	return nil
}

// typeAt returns the Go type of the values at a path of fields, or nil if it is not known.
func typeAt(t reflect.Type, path string) reflect.Type {
	rest := strings.Split(path, ".")[1:]
	for range schemaformat.MaxDepth { // a slice or a map may hold itself
		switch {
		case t == nil:
			return nil
		case slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, t.Kind()):
			t = t.Elem()
		case len(rest) == 0:
			return t
		case t.Kind() != reflect.Struct:
			return nil
		default:
			field, _ := goField(t, rest[0])
			t, rest = field.Type, rest[1:]
		}
	}
	return nil
}

// goField returns the field that has a name in Avro, or the zero field, and its tag options. Like the library, it prefers
// a tagged field, and then the least deeply embedded one. The field's index starts at root.
func goField(root reflect.Type, name string) (found reflect.StructField, options []string) {
	structs := []reflect.StructField{{Type: root}}
	for i := 0; i < len(structs); i++ { // the list grows
		for f := range indirect(structs[i].Type).Fields() {
			f.Index = slices.Concat(structs[i].Index, f.Index)
			tag, inner := strings.Split(f.Tag.Get("avro"), ","), indirect(f.Type)
			switch flattened := f.Anonymous && tag[0] == "" || slices.Contains(tag[1:], "inline"); {
			case flattened && inner.Kind() == reflect.Struct:
				if !slices.ContainsFunc(structs, func(s reflect.StructField) bool { return indirect(s.Type) == inner }) {
					structs = append(structs, f)
				}
			case tag[0] == name:
				return f, tag[1:]
			case tag[0] == "" && f.Name == name && found.Type == nil:
				found, options = f, tag[1:]
			}
		}
	}
	return found, options
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
