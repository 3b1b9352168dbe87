package connectjson

import (
	"fmt"
	"math/big"
	"strconv"
	"time"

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
	return TwosComplement(scaled.Unscaled), nil
}

// TwosComplement encodes a number as Java's BigInteger does: big-endian, in the fewest bytes.
func TwosComplement(n *big.Int) []byte { return PaddedTwosComplement(n, 0) }

// PaddedTwosComplement is TwosComplement in at least size bytes.
func PaddedTwosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	raw := PaddedTwosComplement(new(big.Int).Not(n), size) // -n-1: its inverted bits are n
	for i := range raw {
		raw[i] = ^raw[i]
	}
	return raw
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
	return DecimalOf(raw, scale), nil
}

// DecimalOf returns the decimal whose unscaled value is raw, in big-endian two's complement. No bytes are zero.
func DecimalOf(raw []byte, scale int) data.Decimal {
	if len(raw) == 0 {
		return data.Decimal{Unscaled: new(big.Int), Scale: scale}
	}
	if len(raw) <= 8 {
		n := int64(int8(raw[0]))
		for _, b := range raw[1:] {
			n = n<<8 | int64(b)
		}
		return data.NewDecimal(n, scale)
	}
	n := new(big.Int).SetBytes(raw)
	if raw[0]&0x80 != 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(raw)*8)))
	}
	return data.Decimal{Unscaled: n, Scale: scale}
}

// Unavailable is what Debezium sends by default for a long value that did not change. A decimal has it as its bytes.
const Unavailable = "__debezium_unavailable_value"
