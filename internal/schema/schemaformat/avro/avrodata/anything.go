package avrodata

import (
	"encoding/binary"
	"fmt"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/schema/data"
)

// anyKinds lists the fields of the record Anything. Each is optional and is named after its kind.
func anyKinds() [9]avro.Kind {
	return [...]avro.Kind{avro.Boolean, avro.Bytes, avro.Double, avro.Float, avro.Int, avro.Long, avro.String, avro.Array, avro.Map}
}

// anything returns the type of values that have no schema. At most one of its fields is set.
func anything() *avro.Node {
	n := &avro.Node{Kind: avro.Record, Name: anyName}
	for _, k := range anyKinds() {
		t := &avro.Node{Kind: k}
		switch k {
		case avro.Array:
			t.Elem = n
		case avro.Map:
			entry := &avro.Node{Kind: avro.Record, Name: entryName, Fields: []avro.Field{{Name: "key", Type: n}, {Name: "value", Type: n}}}
			t.Kind, t.Elem = avro.Array, entry
		default:
		}
		n.Fields = append(n.Fields, avro.Field{Name: k.String(), Type: nullable(t), HasDefault: true})
	}
	return n
}

func isAnything(s *avro.Schema) bool {
	if s.Name() != anyName {
		return false
	}
	want, err := avro.New(anything())
	return err == nil && s.Full() == want.Full()
}

func anyKind(v any) (avro.Kind, error) {
	switch v.(type) {
	case nil:
		return avro.Null, nil
	case bool:
		return avro.Boolean, nil
	case []byte:
		return avro.Bytes, nil
	case float64:
		return avro.Double, nil
	case float32:
		return avro.Float, nil
	case int8, int16, int32:
		return avro.Int, nil
	case int64:
		return avro.Long, nil
	case string:
		return avro.String, nil
	case []any:
		return avro.Array, nil
	case map[string]any, []data.Entry:
		return avro.Map, nil
	}
	return 0, fmt.Errorf("a value of the Go type %T needs a schema to be written as Avro", v)
}

func appendAny(dst []byte, v any, depth int) ([]byte, error) {
	kind, err := anyKind(v)
	if depth > schemaformat.MaxDepth {
		err = errTooDeep
	}
	for _, k := range anyKinds() {
		switch {
		case err != nil:
		case k == kind:
			dst, err = appendAnyField(binary.AppendVarint(dst, 1), k, v, depth)
		default:
			dst = append(dst, 0)
		}
	}
	return dst, err
}

func appendAnyField(dst []byte, k avro.Kind, v any, depth int) ([]byte, error) {
	s := &data.Schema{}
	switch k {
	case avro.Array:
		return listWriter(s, appendAny)(dst, v, depth+1)
	case avro.Map:
		return mapWriter(s, appendAny, appendAny)(dst, v, depth+2)
	default:
		return scalarWriter(s, &avro.Node{Kind: k})(dst, v, depth)
	}
}

func readAny(d *avro.Decoder) (v any) {
	kinds := anyKinds()
	d.Enter(len(kinds))
	for _, k := range kinds {
		if set, ok := d.Index(2); !ok || set == 0 {
			continue
		}
		switch k {
		case avro.Array:
			v = listReader(readAny)(d)
		case avro.Map:
			v = mapOf(readEntries(d, readAny, readAny))
		default:
			_, read := primitive(k, nil)
			v = read(d)
		}
	}
	d.Leave()
	return v
}
