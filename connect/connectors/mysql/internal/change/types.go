package change

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
)

// converter returns the Go value for a cell that is not NULL. Its errors never quote the value, which may be masked.
type converter func(table.Cell) (any, error)

// codec converts a column's values.
type codec struct {
	schema  plugin.Schema
	convert converter
}

// newCodec returns a codec that cannot fail.
func newCodec(kind plugin.Kind, name string, convert func(table.Cell) any) codec {
	return codec{debezium.Named(kind, name), func(cell table.Cell) (any, error) { return convert(cell), nil }}
}

func asText(cell table.Cell) any { return cell.Text }

func asInteger[N int8 | int16 | int32 | int64](cell table.Cell) any { return N(cell.Number) }

// unsendable returns the error for a value that no setting lets a record hold.
func unsendable(cause string) error {
	return &plugin.TaskError{Cause: errors.New(cause), Remedy: "omit the column with column.exclude.list, or set errors.tolerance=all to skip such rows"}
}

var (
	errUnsigned = errors.New("the number does not fit a signed 64-bit integer; set bigint.unsigned.handling.mode=precise")
	errGeometry = unsendable("the geometry is malformed")
)

func (b *Builder) codec(c *table.Column) codec {
	switch c.Type {
	case table.TinyInt, table.SmallInt, table.MediumInt, table.Int, table.BigInt:
		return integerCodec(c, b.settings.String("bigint.unsigned.handling.mode"))
	case table.Float, table.Double:
		return floatCodec(c)
	case table.Decimal:
		return decimalCodec(c, b.settings.String("decimal.handling.mode"))
	case table.Bit:
		return bitCodec(c.Length)
	case table.Year, table.Date, table.Time, table.DateTime, table.Timestamp:
		return temporalCodec(c, b.settings.String("time.precision.mode"))
	case table.Binary, table.Blob:
		if encode := debezium.BinaryEncoder(b.settings.String("binary.handling.mode")); encode != nil {
			return newCodec(plugin.String, "", func(cell table.Cell) any { return encode([]byte(cell.Text)) })
		}
		return newCodec(plugin.Bytes, "", func(cell table.Cell) any { return []byte(cell.Text) })
	case table.Point:
		return codec{debezium.PointSchema(), convertPoint}
	case table.Geometry:
		return codec{debezium.GeometrySchema("Geometry"), convertGeometry}
	case table.Vector:
		return vectorCodec()
	default:
		return textCodec(c)
	}
}

// ColumnTypes returns the type of each field, as the origin of a topic has them.
func (s *Shape) ColumnTypes() map[string]string {
	names := map[table.Type]string{
		table.TinyInt: "int2", table.SmallInt: "int4", table.MediumInt: "int4", table.Int: "int8", table.BigInt: "int8", table.Year: "int4",
		table.Float: "float4", table.Double: "float8", table.Decimal: "numeric", table.DateTime: "timestamp", table.Timestamp: "timestamptz",
		table.Set: "text", table.JSON: "jsonb", table.Binary: "bytea", table.Blob: "bytea",
	}
	types := map[string]string{}
	for i, f := range s.layout.Envelope.Fields[0].Schema.Fields { // as field.name.adjustment.mode has named them
		t := s.Table.Columns[s.fields[i].at].Type
		switch name := cmp.Or(names[t], string(t)); {
		case s.fields[i].edited && f.Schema.Kind == plugin.String:
			types[f.Name] = "text"
		case f.Schema.Kind == plugin.Bool:
			types[f.Name] = "bool"
		case f.Schema.Name == plugin.DecimalName: // also an unsigned BIGINT
			types[f.Name] = retype.AsBytes + "numeric"
		case f.Schema.Kind == plugin.Bytes || name == "bytea":
			types[f.Name] = retype.AsBytes + name
		case f.Schema.Kind == plugin.Float64 && t == table.Decimal:
			types[f.Name] = "rounded " + name
		default:
			types[f.Name] = name
		}
	}
	return types
}

func integerCodec(c *table.Column, mode string) codec {
	switch {
	case c.Type == table.TinyInt && !c.Unsigned:
		return newCodec(plugin.Int8, "", asInteger[int8])
	case c.Type == table.TinyInt, c.Type == table.SmallInt && !c.Unsigned:
		return newCodec(plugin.Int16, "", asInteger[int16])
	case c.Type == table.SmallInt, c.Type == table.MediumInt, c.Type == table.Int && !c.Unsigned:
		return newCodec(plugin.Int32, "", asInteger[int32])
	case c.Type == table.Int, !c.Unsigned:
		return newCodec(plugin.Int64, "", asInteger[int64])
	case mode == "precise":
		return codec{debezium.DecimalSchema(20, 0), func(cell table.Cell) (any, error) {
			return plugin.Decimal{Unscaled: new(big.Int).SetUint64(uint64(cell.Number))}, nil
		}}
	}
	return codec{plugin.Schema{Kind: plugin.Int64}, func(cell table.Cell) (any, error) {
		if cell.Number < 0 {
			return nil, errUnsigned
		}
		return cell.Number, nil
	}}
}

func floatCodec(c *table.Column) codec {
	if c.Type == table.Float && !strings.Contains(c.Declared, ",") { // Debezium widens FLOAT(M,D)
		return newCodec(plugin.Float32, "", func(cell table.Cell) any { return float32(cell.Float()) })
	}
	return newCodec(plugin.Float64, "", func(cell table.Cell) any { return cell.Float() })
}

func decimalCodec(c *table.Column, mode string) codec {
	switch mode {
	case "string":
		return newCodec(plugin.String, "", asText)
	case "double":
		return codec{plugin.Schema{Kind: plugin.Float64}, func(cell table.Cell) (any, error) { return strconv.ParseFloat(cell.Text, 64) }}
	}
	return codec{debezium.DecimalSchema(c.Length, c.Scale), func(cell table.Cell) (any, error) { return plugin.ParseDecimal(cell.Text) }}
}

func booleanCodec() codec {
	return newCodec(plugin.Bool, "", func(cell table.Cell) any { return cell.Number > 0 })
}

func bitCodec(length int) codec {
	if length == 1 {
		return booleanCodec()
	}
	return codec{debezium.BitsSchema(length), func(cell table.Cell) (any, error) {
		return binary.LittleEndian.AppendUint64(nil, uint64(cell.Number))[:min((length+7)/8, 8)], nil
	}}
}

func textCodec(c *table.Column) codec {
	format := func(cell table.Cell) any { return c.Format(cell) }
	switch c.Type {
	case table.Text:
		return codec{plugin.Schema{Kind: plugin.String}, func(cell table.Cell) (any, error) { return c.Collation.Charset.Decode(cell.Text) }}
	case table.Enum:
		return labelCodec("io.debezium.data.Enum", c.Labels)
	case table.Set:
		return labelCodec("io.debezium.data.EnumSet", c.Labels)
	case table.JSON:
		return newCodec(plugin.String, "io.debezium.data.Json", format)
	case table.UUID:
		return newCodec(plugin.String, "io.debezium.data.Uuid", format)
	default:
		return newCodec(plugin.String, "", format)
	}
}

func labelCodec(name string, labels []string) codec {
	escaped := make([]string, len(labels))
	for i, label := range labels {
		escaped[i] = strings.ReplaceAll(label, ",", `\,`)
	}
	x := newCodec(plugin.String, name, asText)
	x.schema.Params = map[string]string{"allowed": strings.Join(escaped, ",")}
	return x
}

func vectorCodec() codec {
	x := newCodec(plugin.List, "io.debezium.data.FloatVector", func(cell table.Cell) any {
		raw, list := []byte(cell.Text), make([]any, len(cell.Text)/4)
		for i := range list {
			list[i] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4*i:]))
		}
		return list
	})
	x.schema.Elem = &plugin.Schema{Kind: plugin.Float32}
	return x
}

// splitGeometry splits the server's format. wkb is little-endian, and srid is nil for 0.
func splitGeometry(cell table.Cell) (wkb []byte, srid any) {
	raw := []byte(cell.Text)
	if len(raw) < 4 {
		return nil, nil
	}
	return raw[4:], orNull(int32(binary.LittleEndian.Uint32(raw)))
}

func convertGeometry(cell table.Cell) (any, error) {
	wkb, srid := splitGeometry(cell)
	if wkb == nil { // a NOT NULL column that was added to existing rows is empty
		return nil, nil
	}
	return plugin.Struct{wkb, srid, nil}, nil
}

func convertPoint(cell table.Cell) (any, error) {
	const header = 5
	wkb, srid := splitGeometry(cell)
	if len(wkb) != header+16 {
		return nil, errGeometry
	}
	x, y := binary.LittleEndian.Uint64(wkb[header:]), binary.LittleEndian.Uint64(wkb[header+8:])
	return plugin.Struct{math.Float64frombits(x), math.Float64frombits(y), wkb, srid}, nil
}
