package protodata

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// maxScale bounds the power of ten that a record can make a reader compute.
const maxScale = 20_000

// logicalName returns the name and kind of the logical type that a message stands for, or "". A reference may replace
// a built-in file, so the fields are checked as well.
func logicalName(m protoreflect.MessageDescriptor) (string, data.Kind) {
	const i32 = protoreflect.Int32Kind
	has := func(kinds ...protoreflect.Kind) bool {
		for i, kind := range kinds {
			if f := m.Fields().ByNumber(protoreflect.FieldNumber(i + 1)); f == nil || f.Kind() != kind || f.IsList() {
				return false
			}
		}
		return true
	}
	switch name := m.FullName(); {
	case name == decimalType && has(protoreflect.BytesKind, protoreflect.Uint32Kind, i32):
		return data.DecimalName, data.Bytes
	case name == dateType && has(i32, i32, i32):
		return data.DateName, data.Int32
	case name == timeType && has(i32, i32, i32, i32):
		return data.TimeName, data.Int32
	case name == timestampType && has(protoreflect.Int64Kind, i32):
		return data.TimestampName, data.Int64
	}
	return "", 0
}

func logicalSetter(s *data.Schema, described protoreflect.MessageDescriptor) setter {
	field := described.Fields().ByNumber
	name, _ := logicalName(described)
	precision, _ := strconv.ParseUint(s.Params[precisionParam], 10, 32) // 0 means unlimited
	setAll := func(m protoreflect.Message, first protoreflect.FieldNumber, numbers ...int) {
		for i, n := range numbers {
			m.Set(field(first+protoreflect.FieldNumber(i)), protoreflect.ValueOfInt32(int32(n)))
		}
	}
	return func(m protoreflect.Message, v any) error {
		d, isDecimal := v.(data.Decimal)
		t, isTime := v.(time.Time)
		switch t = t.UTC(); {
		case isDecimal && name == data.DecimalName:
			m.Set(field(1), protoreflect.ValueOfBytes(retype.TwosComplement(cmp.Or(d.Unscaled, new(big.Int)))))
			m.Set(field(2), protoreflect.ValueOfUint32(uint32(precision)))
			setAll(m, 3, d.Scale)
		case isTime && name == data.DateName:
			setAll(m, 1, t.Year(), int(t.Month()), t.Day())
		case isTime && name == data.TimeName:
			setAll(m, 1, timeHours(t), t.Minute(), t.Second(), t.Nanosecond())
		case isTime && name == data.TimestampName:
			m.Set(field(1), protoreflect.ValueOfInt64(t.Unix()))
			setAll(m, 2, t.Nanosecond())
		default:
			return misfit(s, v)
		}
		return nil
	}
}

// timeHours returns the hour of a time of day, which in SQL may be 24.
func timeHours(t time.Time) int {
	if t.Unix() == 24*60*60 {
		return 24
	}
	return t.Hour()
}

func logicalGetter(s *data.Schema, described protoreflect.MessageDescriptor) getter {
	field := described.Fields().ByNumber
	scale, err := strconv.Atoi(s.Params[data.ScaleParam])
	hasScale := err == nil && scale >= -maxScale && scale <= maxScale
	return func(m protoreflect.Message) (any, error) {
		number := func(n protoreflect.FieldNumber) int { return int(m.Get(field(n)).Int()) }
		switch s.Name {
		case data.DecimalName:
			return readDecimal(m.Get(field(1)).Bytes(), number(3), scale, hasScale)
		case data.DateName:
			t := time.Date(number(1), time.Month(number(2)), number(3), 0, 0, 0, 0, time.UTC)
			if int(t.Month()) != number(2) || t.Day() != number(3) {
				return nil, fmt.Errorf("%d-%d-%d is not a whole date: write one, or leave the field unset", number(1), number(2), number(3))
			}
			return t, nil
		case data.TimeName:
			return time.Date(1970, time.January, 1, number(1), number(2), number(3), number(4), time.UTC), nil
		}
		return time.Unix(m.Get(field(1)).Int(), int64(number(2))).UTC(), nil
	}
}

func readDecimal(b []byte, scale, declared int, isDeclared bool) (any, error) {
	if scale < -maxScale || scale > maxScale {
		return nil, fmt.Errorf("a decimal has the scale %d, and the limit is %d: check the producer", scale, maxScale)
	}
	if len(b) == 0 {
		b = []byte{0}
	}
	d := retype.DecimalOf(b, scale)
	if !isDeclared || scale == declared {
		return d, nil
	}
	d, exact := d.Rescale(declared)
	if !exact {
		return nil, fmt.Errorf("a decimal has the scale %d, and its schema allows %d: round it in the producer", scale, declared)
	}
	return d, nil
}
