package connectjson

import (
	"fmt"
	"strconv"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// UntypedName is the name of a string schema whose text is the JSON of a value of any type. Unlike a JSON column, the
// text is not itself the value.
const UntypedName = "weir.Untyped"

// Temporal returns the integer representation of a time: days, milliseconds of the day, or milliseconds since the
// epoch.
func Temporal(s *data.Schema, t time.Time) (int64, error) {
	if s == nil {
		return t.UnixMilli(), nil
	}
	const day = 24 * 60 * 60
	switch s.Name {
	case data.DateName:
		seconds := t.Unix()
		return (seconds - ((seconds%day)+day)%day) / day, nil
	case data.TimeName:
		ms := t.UnixMilli()
		if ms < 0 || ms > day*1000 { // 24:00 is valid
			return 0, fmt.Errorf("time of day %v is outside of 1970-01-01", t)
		}
		return ms, nil
	case data.TimestampName:
		return t.UnixMilli(), nil
	}
	return 0, fmt.Errorf("a time does not match the schema type %v", s.Kind)
}

func fromTemporal(s *data.Schema, n int64) time.Time {
	if s.Name == data.DateName {
		return time.Unix(n*24*60*60, 0).UTC()
	}
	return time.UnixMilli(n).UTC()
}

// DecimalBytes returns the unscaled value in big-endian two's complement.
func DecimalBytes(s *data.Schema, d data.Decimal) ([]byte, error) {
	scale, err := strconv.Atoi(s.Params[data.ScaleParam])
	if err != nil {
		return nil, fmt.Errorf("schema %s has no scale", data.DecimalName)
	}
	scaled, exact := d.Rescale(scale)
	if !exact {
		return nil, fmt.Errorf("%v has more than the %d decimal places that its schema allows", d, scale)
	}
	return retype.TwosComplement(scaled.Unscaled), nil
}

// maxScale bounds the scale of a schema, so that a short record cannot expand into a huge number.
const maxScale = 1 << 17

func decimalOf(s *data.Schema, raw []byte) (data.Decimal, error) {
	scale, err := strconv.Atoi(s.Params[data.ScaleParam])
	if err != nil || len(raw) == 0 {
		return data.Decimal{}, fmt.Errorf("%d bytes with scale %q are not a decimal", len(raw), s.Params[data.ScaleParam])
	}
	if scale < -maxScale || scale > maxScale {
		return data.Decimal{}, fmt.Errorf("the scale %d of a decimal is beyond the limit of %d", scale, maxScale)
	}
	return retype.DecimalOf(raw, scale), nil
}
