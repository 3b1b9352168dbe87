package convert

import (
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
)

// headerFormat is Kafka's SimpleHeaderConverter. It writes headers as text, and infers numbers, booleans, times,
// arrays and maps when it reads them.
func headerFormat() plugin.Format {
	return plugin.Format{
		Class: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
		New: func(plugin.Config, plugin.Use) (plugin.Converter, error) {
			return &headerConverter{inferred: map[string]plugin.Value{}}, nil
		},
	}
}

type headerConverter struct {
	output
	inferred map[string]plugin.Value // by text; most headers are the same in all records of a topic
}

// The limits of [headerConverter.inferred].
const maxInferred, maxInferredBytes = 256, 128

// Encode implements plugin.Converter.
func (c *headerConverter) Encode(_ string, v plugin.Value) ([]byte, error) {
	if v.Data == nil {
		return nil, nil
	}
	return c.result(connecttext.Append(c.scratch[:0], v)), nil // an empty string must not become null
}

// Decode implements plugin.Converter.
func (c *headerConverter) Decode(_ string, bytes []byte) (plugin.Value, error) {
	if bytes == nil {
		return plugin.Value{}, nil
	}
	if v, ok := c.inferred[string(bytes)]; ok {
		return v, nil
	}
	text := string(bytes)
	v := connecttext.Infer(text)
	switch v.Data.(type) {
	case string, bool, int8, int16, int32, int64: // a transform could change others in place
		if len(c.inferred) >= maxInferred {
			clear(c.inferred)
		}
		if len(text) <= maxInferredBytes {
			c.inferred[text] = v
		}
	}
	return v, nil
}

// Text formats a value as SimpleHeaderConverter does.
func Text(v plugin.Value) string { return string(connecttext.Append(nil, v)) }
