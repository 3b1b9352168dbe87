package decode

import (
	"math"

	"github.com/weirstream/weir/internal/schema/fill"
)

// SetDefault gives a field the default that the driver returned. Kafka's converters put a schema's own default in the place of a null,
// so an optional field has it only as its fill. A default that the schema or a converter cannot hold is left out.
func (r Decoder) SetDefault(f *Field, data any) {
	value, _ := r.Read(f, data) // nil after an error
	if value != nil && fill.Set(f.Schema, value) && !f.Schema.Optional && isFinite(value) {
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
