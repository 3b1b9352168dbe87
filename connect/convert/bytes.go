package convert

import (
	"fmt"

	"github.com/weirstream/weir/connect/plugin"
)

// bytesFormat is Kafka's ByteArrayConverter, which passes bytes through unchanged.
func bytesFormat() plugin.Format {
	return plugin.Format{
		Class: "org.apache.kafka.connect.converters.ByteArrayConverter",
		New: func(plugin.Config, plugin.Use) (plugin.Converter, error) {
			return &bytesConverter{schema: &plugin.Schema{Kind: plugin.Bytes, Optional: true}}, nil
		},
	}
}

type bytesConverter struct{ schema *plugin.Schema }

// Encode implements plugin.Converter.
func (*bytesConverter) Encode(_ string, v plugin.Value) ([]byte, error) {
	if v.Data == nil {
		return nil, nil
	}
	bytes, ok := v.Data.([]byte)
	if !ok {
		return nil, fmt.Errorf("ByteArrayConverter writes bytes, not a %T; choose another converter", v.Data)
	}
	return bytes, nil
}

// Decode implements plugin.Converter.
func (r *bytesConverter) Decode(_ string, bytes []byte) (plugin.Value, error) {
	v := plugin.Value{Schema: r.schema}
	if bytes != nil {
		v.Data = bytes
	}
	return v, nil
}
