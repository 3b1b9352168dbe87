package avrodata

import (
	"encoding/binary"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/schema/data"
)

// direct writes the usual values of a field that needs no conversion, without the nested calls of its writeFunc. The zero value writes none.
type direct struct {
	kind     directKind
	nullable bool
	branch   byte // the encoded index of the type that is not null
	scale    int  // of a decimal
}

type directKind int8

const (
	directString directKind = iota + 1
	directLong
	directInt
	directDouble
	directTimestamp
	directDecimal
)

func directOf(s *data.Schema, n *avro.Node) (d direct) {
	if other := n.Nullable(); other != nil {
		if d.nullable = true; other == n.Branches[1] {
			d.branch = 2
		}
		n = other
	}
	meaning := meaningOf(n)
	if scale, ok := sameDecimal(s, meaning); ok && n.Kind == avro.Bytes {
		d.kind, d.scale = directDecimal, scale
		return d
	}
	if planned, convert, err := retype.Plan(s, meaning); planned != s || convert != nil || err != nil || isUnion(s) {
		return direct{}
	}
	type kinds struct {
		from data.Kind
		to   avro.Kind
	}
	d.kind = map[kinds]directKind{
		{data.String, avro.String}: directString, {data.Int64, avro.Long}: directLong, {data.Int32, avro.Int}: directInt,
		{data.Float64, avro.Double}: directDouble,
	}[kinds{s.Kind, n.Kind}]
	if d.kind == directLong && s.Name == data.TimestampName {
		d.kind = directTimestamp
	}
	return d
}

// sameDecimal reports whether two schemas are of decimals with one scale, and a value of the first needs no check of its precision.
func sameDecimal(from, to *data.Schema) (scale int, ok bool) {
	isFixed := func(s *data.Schema) bool { return s.Kind == data.Bytes && s.Name == data.DecimalName }
	scale, err := scaleOf(to)
	precision := to.Params[precisionParam]
	return scale, err == nil && isFixed(from) && isFixed(to) && from.Params[data.ScaleParam] == to.Params[data.ScaleParam] &&
		(precision == "" || precision == from.Params[precisionParam])
}

// append returns nil for a value that it does not write.
func (d *direct) append(dst []byte, v any) []byte {
	switch d.kind {
	case directString:
		if x, ok := v.(string); ok {
			return avro.AppendBytes(d.begin(dst), x)
		}
	case directLong:
		if x, ok := v.(int64); ok {
			return binary.AppendVarint(d.begin(dst), x)
		}
	case directInt:
		if x, ok := v.(int32); ok {
			return binary.AppendVarint(d.begin(dst), int64(x))
		}
	case directDouble:
		if x, ok := v.(float64); ok {
			return avro.AppendFloat(d.begin(dst), avro.Double, x)
		}
	case directTimestamp:
		if x, ok := v.(time.Time); ok {
			return binary.AppendVarint(d.begin(dst), x.UnixMilli())
		}
	case directDecimal:
		return d.appendDecimal(dst, v)
	}
	return nil
}

func (d *direct) appendDecimal(dst []byte, v any) []byte {
	x, _ := v.(data.Decimal)
	if x.Unscaled == nil || !x.Unscaled.IsInt64() || x.Scale != d.scale {
		return nil
	}
	var raw [8]byte
	return avro.AppendBytes(d.begin(dst), retype.AppendSmallUnscaled(raw[:0], x.Unscaled.Int64()))
}

func (d *direct) begin(dst []byte) []byte {
	if d.nullable {
		return append(dst, d.branch)
	}
	return dst
}
