package decode

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// SetDefault gives a field the default that the driver returned. It leaves out one that the schema or a converter cannot hold.
func (r Decoder) SetDefault(f *Field, data any) {
	value, _ := r.Read(f, data) // nil after an error
	text := fmt.Sprint(value)
	switch x := value.(type) {
	case nil:
		return
	case time.Time:
		text = x.Format(time.RFC3339Nano)
	case []byte:
		text = base64.StdEncoding.EncodeToString(x)
	}
	params := map[string]string{schemaformat.DefaultParam: text}
	maps.Copy(params, f.Schema.Params)
	if f.Schema.Params = params; !f.Schema.Optional && isFinite(value) {
		f.Schema.Default = value
	}
}

func isFinite(value any) bool {
	f, _ := value.(float64)
	if short, ok := value.(float32); ok {
		f = float64(short)
	}
	return !math.IsNaN(f) && !math.IsInf(f, 0)
}

// Default returns the default of a field: that in [schemaformat.DefaultParam], or else that of its schema.
func Default(s *plugin.Schema) (any, error) {
	text, ok := s.Params[schemaformat.DefaultParam]
	switch {
	case !ok:
		return s.Default, nil
	case s.Name == plugin.DateName || s.Name == plugin.TimeName || s.Name == plugin.TimestampName:
		return time.Parse(time.RFC3339Nano, text)
	case s.Kind == plugin.Bytes && s.Name != plugin.DecimalName:
		return base64.StdEncoding.DecodeString(text)
	}
	return Decoder{}.convert(&Field{Schema: s}, text)
}
