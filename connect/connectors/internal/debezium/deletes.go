package debezium

import (
	"math/big"
	"strconv"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Delete returns the records that delete the row with a key, for a repair. As in a streamed delete, the old row has the key's columns,
// and nulls or zeros in the others.
func (l *Layout) Delete(key plugin.Value, now time.Time, metadata Metadata) []*plugin.Record {
	schema := l.Envelope.Fields[0].Schema
	row := zeroFields(schema)
	for i, f := range schema.Fields {
		if part, ok := key.Field(f.Name); ok && !part.IsNull() && part.Schema.Kind == f.Schema.Kind {
			row[i] = part.Data
		}
	}
	return l.Append(nil, &Change{Op: Delete, Before: Image{Key: key.Data, Row: row}, Now: now}, metadata)
}

func zeroFields(s *plugin.Schema) plugin.Struct {
	fields := make(plugin.Struct, len(s.Fields))
	for i, f := range s.Fields {
		fields[i] = zero(f.Schema)
	}
	return fields
}

// zero returns the value that stands in for one that is not known.
func zero(s *plugin.Schema) any {
	switch {
	case s.Optional:
		return nil
	case s.Default != nil:
		return s.Default
	case s.Kind == plugin.Object:
		return zeroFields(s)
	}
	switch s.Name {
	case plugin.DecimalName:
		scale, _ := strconv.Atoi(s.Params[plugin.ScaleParam]) // the source wrote it
		return plugin.Decimal{Unscaled: new(big.Int), Scale: scale}
	case plugin.DateName, plugin.TimeName, plugin.TimestampName:
		return time.Unix(0, 0).UTC()
	case "io.debezium.time.ZonedTimestamp", "io.debezium.time.IsoTimestamp":
		return "1970-01-01T00:00:00Z"
	case "io.debezium.time.ZonedTime", "io.debezium.time.IsoTime":
		return "00:00:00Z"
	case "io.debezium.time.IsoDate":
		return "1970-01-01Z"
	case "io.debezium.time.Interval":
		return "P0Y0M0DT0H0M0S"
	}
	return map[plugin.Kind]any{
		plugin.Int8: int8(0), plugin.Int16: int16(0), plugin.Int32: int32(0), plugin.Int64: int64(0), plugin.Float32: float32(0), plugin.Float64: 0.0,
		plugin.Bool: false, plugin.String: "", plugin.Bytes: []byte{0}, plugin.List: []any{}, plugin.Map: map[string]any{},
	}[s.Kind]
}
