package avro

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	lib "github.com/twmb/avro"
)

// zeroNanos stands for the zero time.Time, which is outside the range of timestamp-nanos.
const zeroNanos int64 = math.MinInt64

// nanosType returns the option with which timestamp-nanos also holds the zero time.
func nanosType() lib.SchemaOpt {
	return lib.CustomType{
		LogicalType: "timestamp-nanos",
		GoType:      reflect.TypeFor[time.Time](),
		Encode: func(v any, _ *lib.SchemaNode) (any, error) {
			t, _ := v.(time.Time)
			if t.IsZero() {
				return zeroNanos, nil
			}
			if n := t.UnixNano(); n != zeroNanos && time.Unix(0, n).Equal(t) {
				return n, nil
			}
			return nil, fmt.Errorf("%v is outside the years 1678 to 2261 of timestamp-nanos: use timestamp-micros in the tag or the schema", t)
		},
		Decode: func(v any, _ *lib.SchemaNode) (any, error) {
			if n, _ := v.(int64); n != zeroNanos {
				return time.Unix(0, n).UTC(), nil
			}
			return time.Time{}, nil
		},
	}
}

// keepNanoseconds changes the types that the library has derived from t, so that a time or a duration without a unit
// in its tag is not cut to milliseconds. tag holds the options of the field.
func keepNanoseconds(n *lib.SchemaNode, t reflect.Type, tag []string) {
	switch t = indirect(t); {
	case slices.Contains(tag, n.LogicalType) && n.LogicalType != "":
	case n.Type == "union":
		for i := range n.Branches {
			keepNanoseconds(&n.Branches[i], t, tag)
		}
	case n.LogicalType == "timestamp-millis" && t == reflect.TypeFor[time.Time]():
		n.LogicalType = "timestamp-nanos"
	case n.LogicalType == "time-millis" && t == reflect.TypeFor[time.Duration]():
		*n = lib.SchemaNode{Type: "long"}
	case n.Type == "array" || n.Type == "map":
		keepNanoseconds(cmp.Or(n.Items, n.Values), t.Elem(), nil)
	}
	for i := range n.Fields {
		if field, options := goField(t, n.Fields[i].Name); field != nil {
			keepNanoseconds(&n.Fields[i].Type, field, options)
		}
	}
}

// goField returns the type and the tag options of the field that has a name in Avro, or nil. Like the library, it prefers
// a tagged field, and then the least deeply embedded one.
func goField(root reflect.Type, name string) (found reflect.Type, options []string) {
	structs := []reflect.Type{root}
	for i := 0; i < len(structs); i++ { //nolint:intrange // the list grows
		for f := range structs[i].Fields() {
			tag, inner := strings.Split(f.Tag.Get("avro"), ","), indirect(f.Type)
			switch flattened := f.Anonymous && tag[0] == "" || slices.Contains(tag[1:], "inline"); {
			case flattened && inner.Kind() == reflect.Struct:
				if !slices.Contains(structs, inner) {
					structs = append(structs, inner)
				}
			case tag[0] == name:
				return f.Type, tag[1:]
			case tag[0] == "" && f.Name == name && found == nil:
				found, options = f.Type, tag[1:]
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
