// Package decode chooses the schemas of columns, and converts driver values to record values. A value that its schema
// cannot hold is an error.
package decode

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// Field is a column as a field of a record.
type Field struct {
	database.Column
	Schema    *plugin.Schema
	timestamp bool           // it has a date and a time
	local     *time.Location // of times that have no zone of their own; nil for others

	usual usualKind
	scale int // of a decimal
}

// Decoder converts columns to fields.
type Decoder struct {
	numbers string // numeric.mapping
	times   string // timestamp.granularity
	zone    *time.Location

	zeroIsNull bool // dates such as 0000-00-00
	precise    bool // BIGINT UNSIGNED is exact
}

// New returns the decoder for the configuration of a source.
func New(db *database.DB, c plugin.Config) Decoder {
	r := Decoder{
		numbers: c.String("numeric.mapping"), times: c.String("timestamp.granularity"), zone: db.Zone, zeroIsNull: db.ZeroIsNull,
		precise: c.String("bigint.unsigned.handling.mode") == "precise",
	}
	if c.Flag("numeric.precision.mapping") && r.numbers == "none" {
		r.numbers = "precision_only"
	}
	return r
}

// IsInteger reports whether a column has one of the types for integers.
func IsInteger(c database.Column) bool {
	k := kinds()[c.Kind]
	return k >= plugin.Int8 && k <= plugin.Int64
}

// kinds maps the column types that have a primitive schema to its kind.
func kinds() map[string]plugin.Kind {
	return map[string]plugin.Kind{
		"tinyint": plugin.Int8, "smallint": plugin.Int16, "int2": plugin.Int16, "integer": plugin.Int32, "int": plugin.Int32,
		"mediumint": plugin.Int32,
		"year":      plugin.Int32, "int4": plugin.Int32, "bigint": plugin.Int64, "int8": plugin.Int64, "oid": plugin.Int64,
		"float": plugin.Float32, "real": plugin.Float32, "float4": plugin.Float32, "double": plugin.Float64,
		"double precision": plugin.Float64, "float8": plugin.Float64,
		"boolean": plugin.Bool, "bool": plugin.Bool, "bytea": plugin.Bytes, "blob": plugin.Bytes, "tinyblob": plugin.Bytes,
		"mediumblob": plugin.Bytes,
		"longblob":   plugin.Bytes, "binary": plugin.Bytes, "varbinary": plugin.Bytes, "vector": plugin.Bytes,
		"geometry": plugin.Bytes, "linestring": plugin.Bytes, "multipoint": plugin.Bytes, "multilinestring": plugin.Bytes,
		"multipolygon": plugin.Bytes, "geometrycollection": plugin.Bytes, "geomcollection": plugin.Bytes,
	}
}

// Field chooses the schema of a column. A type without a Connect schema becomes text.
func (r Decoder) Field(c database.Column) Field {
	f := r.field(c)
	f.usual = r.usualKindOf(&f)
	f.scale, _ = strconv.Atoi(f.Schema.Params[plugin.ScaleParam])
	return f
}

func (r Decoder) field(c database.Column) Field {
	s := &plugin.Schema{Kind: plugin.String, Optional: c.Nullable}
	f := Field{Column: c, Schema: s}
	logical := func(kind plugin.Kind, name string) { s.Kind, s.Name, s.Version = kind, name, 1 }
	if known := kinds()[c.Kind]; known != 0 {
		f.Schema = r.primitiveSchema(c, known)
		return f
	}
	switch {
	case c.Kind == "numeric" || c.Kind == "decimal":
		r.decimal(c, s)
	case !c.Bits && (c.Kind == "bit" || c.Kind == "point" || c.Kind == "polygon"): // PostgreSQL writes those as text
		s.Kind = plugin.Bytes
	case c.Kind == "date":
		logical(plugin.Int32, plugin.DateName)
	case c.Kind == "time", c.Kind == "time without time zone":
		logical(plugin.Int32, plugin.TimeName)
	case database.IsTimestamp(c.Kind):
		r.timestamp(s)
		f.timestamp = true
		if !c.Zoned {
			f.local = r.zone
		}
	}
	return f
}

// primitiveSchema returns the schema for numbers, bytes and booleans. SQLite's numbers have 64 bits, and unsigned integers
// need the next wider kind. BIGINT UNSIGNED has none, so by default it is an int64: the Java connectors send it that way,
// and most auto-increment columns in MySQL have that type.
func (r Decoder) primitiveSchema(c database.Column, kind plugin.Kind) *plugin.Schema {
	s := &plugin.Schema{Kind: kind, Optional: c.Nullable}
	switch {
	case kind <= plugin.Int64 && c.IsSQLite:
		s.Kind = plugin.Int64
	case kind == plugin.Float32 && c.IsSQLite:
		s.Kind = plugin.Float64
	case kind == plugin.Int64 && c.Unsigned && r.precise:
		s.Kind, s.Name, s.Version, s.Params = plugin.Bytes, plugin.DecimalName, 1, map[string]string{plugin.ScaleParam: "0"}
	case kind < plugin.Int64 && c.Unsigned:
		s.Kind++
	}
	return s
}

// decimal chooses the schema for exact numbers. Those without a fixed scale are text, so that no digit is lost, unless
// the user prefers floats.
func (r Decoder) decimal(c database.Column, s *plugin.Schema) {
	float := strings.HasPrefix(r.numbers, "best_fit")
	whole := c.Scale == 0 && c.Precision > 0 && c.Precision < 19 && r.numbers != "none"
	switch {
	case whole:
		for _, fits := range []struct {
			digits int
			kind   plugin.Kind
		}{{3, plugin.Int8}, {5, plugin.Int16}, {10, plugin.Int32}, {19, plugin.Int64}} {
			if c.Precision < fits.digits {
				s.Kind = fits.kind
				return
			}
		}
	case float && (c.Scale > 0 || c.Precision == 0):
		s.Kind = plugin.Float64
	case c.Precision > 0:
		s.Kind, s.Name, s.Version = plugin.Bytes, plugin.DecimalName, 1
		s.Params = map[string]string{plugin.ScaleParam: strconv.Itoa(c.Scale)}
	}
}

// timestamp chooses the schema for timestamps. Kafka Connect's Timestamp has millisecond precision.
func (r Decoder) timestamp(s *plugin.Schema) {
	switch r.times {
	case "micros_long", "nanos_long":
		s.Kind = plugin.Int64
	case "micros_string", "nanos_string", "micros_iso_datetime_string", "nanos_iso_datetime_string":
	default:
		s.Kind, s.Name, s.Version = plugin.Int64, plugin.TimestampName, 1
	}
}

// Read converts a driver value to the field's data.
func (r Decoder) Read(f *Field, data any) (any, error) {
	if data == nil {
		return nil, nil
	}
	if raw, ok := data.([]byte); ok && f.Schema.Kind != plugin.Bytes || ok && f.Schema.Name != "" {
		data = string(raw)
	}
	value, err := r.convert(f, data)
	if err != nil && f.Unsigned && f.Schema.Kind == plugin.Int64 {
		return nil, fmt.Errorf("column %s: %w; bigint.unsigned.handling.mode=precise sends it as a Decimal", f.Name, err)
	}
	if err != nil {
		return nil, fmt.Errorf("column %s: %w", f.Name, err)
	}
	return value, nil
}

func (r Decoder) convert(f *Field, data any) (any, error) {
	switch {
	case f.timestamp || f.Schema.Name == plugin.DateName:
		return r.readTime(f, data)
	case f.Schema.Name == plugin.DecimalName:
		return toDecimal(f.Schema, data)
	case f.Schema.Name == plugin.TimeName:
		return timeOfDay(data)
	}
	switch f.Schema.Kind {
	case plugin.Int8, plugin.Int16, plugin.Int32, plugin.Int64:
		return integer(f.Schema.Kind, data)
	case plugin.Float32, plugin.Float64:
		return float(f.Schema.Kind, data)
	case plugin.Bool:
		return boolean(data)
	case plugin.Bytes:
		if _, ok := data.([]byte); ok {
			return data, nil
		}
		return []byte(fmt.Sprint(data)), nil // SQLite keeps text and numbers in any column
	default:
		return toText(data)
	}
}

// toText returns a value as text. Converters would replace bytes that are not UTF-8.
func toText(data any) (any, error) {
	switch x := data.(type) {
	case string:
		if !utf8.ValidString(x) {
			return nil, errors.New("the text is not valid UTF-8; correct it, or read the column as bytes with a query")
		}
		return data, nil
	case time.Time:
		return x.Format(time.RFC3339Nano), nil
	}
	return fmt.Sprint(data), nil
}

func toDecimal(s *plugin.Schema, data any) (any, error) {
	scale, _ := strconv.Atoi(s.Params[plugin.ScaleParam])
	text, ok := data.(string)
	if !ok {
		text = fmt.Sprint(data)
	}
	d, err := plugin.ParseDecimal(text)
	if err != nil {
		return nil, err
	}
	if d.Scale == scale {
		return d, nil
	}
	d, whole := d.Rescale(scale)
	if !whole {
		return nil, fmt.Errorf("%v has more than %d digits after the decimal point", data, scale)
	}
	return d, nil
}

func integer(kind plugin.Kind, data any) (any, error) {
	var n int64
	switch x := data.(type) {
	case int64:
		if n = x; kind == plugin.Int64 {
			return data, nil // n would be allocated again
		}
	case bool:
		if x {
			n = 1
		}
	case float64:
		if n = int64(x); float64(n) != x {
			return nil, fmt.Errorf("%v is not an integer", x)
		}
	default:
		var err error
		if n, err = strconv.ParseInt(fmt.Sprint(data), 10, 64); err != nil {
			if errors.Is(err, strconv.ErrRange) {
				return nil, fmt.Errorf("%v does not fit an int64", data)
			}
			return nil, fmt.Errorf("%.60q is not an integer", fmt.Sprint(data))
		}
	}
	maxValue := int64(math.MaxInt64) >> (64 - 8<<(kind-plugin.Int8))
	if n > maxValue || n < -maxValue-1 {
		return nil, fmt.Errorf("%d does not fit an %v", n, kind)
	}
	switch kind {
	case plugin.Int8:
		return int8(n), nil
	case plugin.Int16:
		return int16(n), nil
	case plugin.Int32:
		return int32(n), nil
	default:
		return n, nil
	}
}

func float(kind plugin.Kind, data any) (any, error) {
	f, ok := data.(float64)
	if ok && kind == plugin.Float64 {
		return data, nil // f would be allocated again
	}
	if !ok {
		var err error
		if f, err = strconv.ParseFloat(fmt.Sprint(data), 64); err != nil {
			return nil, fmt.Errorf("%.60q is not a number", fmt.Sprint(data))
		}
	}
	if kind == plugin.Float32 {
		return float32(f), nil
	}
	return f, nil
}

func boolean(data any) (any, error) {
	if b, ok := data.(bool); ok {
		return b, nil
	}
	b, err := strconv.ParseBool(fmt.Sprint(data))
	if err != nil {
		return nil, fmt.Errorf("%.60q is neither true nor false", fmt.Sprint(data))
	}
	return b, nil
}
