package convert

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/weirstream/weir/connect/plugin"
)

// numberFormats returns Kafka's converters for a single big-endian number, and its BooleanConverter.
func numberFormats() []plugin.Format {
	kinds := []struct {
		name string
		kind plugin.Kind
		size int
	}{
		{"Boolean", plugin.Bool, 1},
		{"Short", plugin.Int16, 2},
		{"Integer", plugin.Int32, 4},
		{"Long", plugin.Int64, 8},
		{"Float", plugin.Float32, 4},
		{"Double", plugin.Float64, 8},
	}
	formats := make([]plugin.Format, len(kinds))
	for i, k := range kinds {
		n := &numberConverter{name: k.name, size: k.size, schema: &plugin.Schema{Kind: k.kind, Optional: true}}
		formats[i] = plugin.Format{
			Class: "org.apache.kafka.connect.converters." + k.name + "Converter",
			New:   func(plugin.Config, plugin.Use) (plugin.Converter, error) { return n, nil },
		}
	}
	return formats
}

type numberConverter struct {
	name   string
	size   int
	schema *plugin.Schema
}

// Encode implements plugin.Converter.
func (n *numberConverter) Encode(_ string, v plugin.Value) ([]byte, error) {
	switch x := v.Data.(type) {
	case nil:
		return nil, nil
	case bool:
		if n.schema.Kind == plugin.Bool {
			return map[bool][]byte{true: {1}, false: {0}}[x], nil
		}
	case int16:
		if n.schema.Kind == plugin.Int16 {
			return binary.BigEndian.AppendUint16(nil, uint16(x)), nil
		}
	case int32:
		if n.schema.Kind == plugin.Int32 {
			return binary.BigEndian.AppendUint32(nil, uint32(x)), nil
		}
	case int64:
		if n.schema.Kind == plugin.Int64 {
			return binary.BigEndian.AppendUint64(nil, uint64(x)), nil
		}
	case float32:
		if n.schema.Kind == plugin.Float32 {
			return binary.BigEndian.AppendUint32(nil, math.Float32bits(x)), nil
		}
	case float64:
		if n.schema.Kind == plugin.Float64 {
			return binary.BigEndian.AppendUint64(nil, math.Float64bits(x)), nil
		}
	}
	return nil, fmt.Errorf("%sConverter cannot write a %T; choose another converter", n.name, v.Data)
}

// Decode implements plugin.Converter.
func (n *numberConverter) Decode(_ string, bytes []byte) (plugin.Value, error) {
	v := plugin.Value{Schema: n.schema}
	if bytes == nil {
		return v, nil
	}
	if len(bytes) != n.size {
		return v, fmt.Errorf("%sConverter reads %d bytes, not %d", n.name, n.size, len(bytes))
	}
	switch n.schema.Kind {
	case plugin.Bool:
		v.Data = bytes[0] != 0
	case plugin.Int16:
		v.Data = int16(binary.BigEndian.Uint16(bytes))
	case plugin.Int32:
		v.Data = int32(binary.BigEndian.Uint32(bytes))
	case plugin.Int64:
		v.Data = int64(binary.BigEndian.Uint64(bytes))
	case plugin.Float32:
		v.Data = math.Float32frombits(binary.BigEndian.Uint32(bytes))
	default:
		v.Data = math.Float64frombits(binary.BigEndian.Uint64(bytes))
	}
	return v, nil
}
