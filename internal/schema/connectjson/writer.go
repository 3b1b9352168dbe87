package connectjson

import (
	"fmt"
	"strconv"

	"github.com/weirstream/weir/internal/schema/lastsource"
	"github.com/weirstream/weir/schema/data"
)

// Writer does what [Codec.Append] does for one schema, with the work for each name done once. It is not safe for concurrent use.
type Writer struct {
	codec  Codec
	schema *data.Schema
	fields []fieldWriter
	last   *lastsource.Cache
}

type fieldWriter struct {
	prefix string // all that is between the previous value and this one
	schema *data.Schema
	object *Writer // nil until the field has had a struct
}

// NewWriter returns the writer for a schema, which is not nil.
func (c Codec) NewWriter(s *data.Schema) *Writer {
	w := &Writer{codec: c, schema: s, fields: make([]fieldWriter, len(s.Fields)), last: lastsource.For(s)}
	separator := "{"
	for i, f := range s.Fields {
		w.fields[i] = fieldWriter{prefix: string(append(AppendString([]byte(separator), f.Name), ':')), schema: f.Schema}
		separator = ","
	}
	return w
}

// Append appends a value.
func (w *Writer) Append(out []byte, v any) ([]byte, error) {
	fields, _ := v.(data.Struct)
	if len(fields) == 0 || len(fields) != len(w.fields) {
		return w.codec.Append(out, w.schema, v)
	}
	if encoded := w.last.Get(fields); encoded != nil {
		return append(out, encoded...), nil
	}
	start := len(out)
	for i, v := range fields {
		f := &w.fields[i]
		out = append(out, f.prefix...)
		var err error
		switch x := v.(type) {
		case string:
			out = AppendString(out, x)
		case int64:
			out = strconv.AppendInt(out, x, 10)
		case data.Struct:
			out, err = f.appendStruct(w.codec, out, v)
		default:
			out, err = w.codec.Append(out, f.schema, v)
		}
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", w.schema.Fields[i].Name, err)
		}
	}
	out = append(out, '}')
	w.last.Put(fields, out[start:])
	return out, nil
}

func (f *fieldWriter) appendStruct(c Codec, out []byte, v any) ([]byte, error) {
	if f.schema == nil {
		return c.Append(out, nil, v)
	}
	if f.object == nil {
		f.object = c.NewWriter(f.schema)
	}
	return f.object.Append(out, v)
}
