package retype

import (
	"encoding/binary"
	"fmt"
	"math/big"
	"math/bits"
	"strconv"
	"strings"

	"github.com/weirstream/weir/schema/data"
)

const (
	variableName   = "io.debezium.data.VariableScaleDecimal"
	precisionParam = "connect.decimal.precision"
	// maxDigits bounds scales and precisions, because a power of ten takes more than linear time.
	maxDigits = 20_000
)

// IsDecimal reports whether a schema is Connect's Decimal or Debezium's VariableScaleDecimal.
func IsDecimal(s *data.Schema) bool {
	return s.Kind == data.Bytes && s.Name == data.DecimalName || s.Kind == data.Object && s.Name == variableName
}

func planDecimal(from, to *data.Schema) (*data.Schema, Func, error) {
	var write func(data.Decimal) any
	switch {
	case from.Kind == data.Object && to.Kind == data.Object:
		return from, nil, nil
	case IsDecimal(to) && !IsDecimal(from) && from.Kind > data.Float64 && from.Kind != data.String:
		return nil, nil, refusal(from, to)
	case to.Kind == data.String:
		write = func(d data.Decimal) any {
			if isUnavailable(d) {
				return Unavailable
			}
			return d.String()
		}
	case !IsDecimal(to) && to.Kind == data.Bytes: // nothing would tell the scale
		return nil, nil, refusal(from, to)
	case !IsDecimal(to):
		return from, nil, nil
	case to.Kind == data.Bytes:
		convert, err := toFixed(from, to)
		return to, convert, err
	default:
		to = &data.Schema{Kind: data.Object, Name: variableName, Fields: []data.Field{
			{Name: "scale", Schema: &data.Schema{Kind: data.Int32}}, {Name: "value", Schema: &data.Schema{Kind: data.Bytes}},
		}}
		write = func(d data.Decimal) any { return data.Struct{int32(d.Scale), TwosComplement(d.Unscaled)} }
	}
	return to, func(v any) (any, error) {
		d, err := readDecimal(from, v)
		if err != nil {
			return nil, err
		}
		return write(d), nil
	}, nil
}

// toFixed converts to Connect's Decimal. If the target has no scale, each value keeps its own.
func toFixed(from, to *data.Schema) (Func, error) {
	scale, err := strconv.Atoi(to.Params[data.ScaleParam])
	hasScale := err == nil
	if err := checkScale(scale); err != nil {
		return nil, err
	}
	var limit *big.Int
	precision, err := strconv.ParseInt(to.Params[precisionParam], 10, 64)
	// A source answers for the precision that it declares itself. Its placeholder for unchanged values may exceed it.
	declared := from.Params[precisionParam] == to.Params[precisionParam] && from.Params[data.ScaleParam] == to.Params[data.ScaleParam]
	if err == nil && !declared && precision > 0 && precision <= maxDigits {
		limit = new(big.Int).Exp(big.NewInt(10), big.NewInt(precision), nil)
	}
	return func(v any) (any, error) {
		d, err := readDecimal(from, v)
		if err != nil {
			return nil, err
		}
		if isUnavailable(d) {
			return data.Decimal{Unscaled: d.Unscaled, Scale: scale}, nil
		}
		_, unchanged := v.(data.Decimal)
		if hasScale && d.Scale != scale {
			scaled, exact := d.Rescale(scale)
			if !exact {
				return nil, fmt.Errorf("%.60s has more than the %d decimal places that its schema allows", d, scale)
			}
			d, unchanged = scaled, false
		}
		switch {
		case limit != nil && d.Unscaled.CmpAbs(limit) >= 0:
			return nil, fmt.Errorf("%.60s has more than the %d digits that its schema allows", d, precision)
		case unchanged:
			return v, nil // spares an allocation
		}
		return d, nil
	}, nil
}

// isUnavailable reports whether a decimal stands for a value that did not change. Rescaled, it would look like data.
func isUnavailable(d data.Decimal) bool {
	return d.Unscaled.Sign() > 0 && d.Unscaled.BitLen()/8+1 == len(Unavailable) &&
		string(d.Unscaled.Bytes()) == Unavailable
}

func checkScale(scale int) error {
	if scale < -maxDigits || scale > maxDigits {
		return fmt.Errorf("the scale %d of a decimal is beyond the limit of %d", scale, maxDigits)
	}
	return nil
}

// readDecimal returns a number of any type as a decimal whose Unscaled is not nil.
func readDecimal(s *data.Schema, v any) (data.Decimal, error) {
	switch v := v.(type) {
	case data.Decimal:
		if v.Unscaled == nil {
			v.Unscaled = new(big.Int)
		}
		return v, checkScale(v.Scale)
	case string:
		if v == Unavailable {
			return DecimalOf([]byte(v), 0), nil
		}
		return data.ParseDecimal(v)
	case float32, float64:
		return data.ParseDecimal(fmt.Sprint(v)) // the fewest digits that identify it
	case data.Struct:
		if i, j := s.Index("scale"), s.Index("value"); i >= 0 && j >= 0 && len(v) == len(s.Fields) {
			scale, isScale := v[i].(int32)
			if unscaled, ok := v[j].([]byte); ok && isScale {
				return DecimalOf(unscaled, int(scale)), checkScale(int(scale))
			}
		}
	}
	if n, ok := integerOf(v); ok {
		return data.NewDecimal(n, 0), nil
	}
	return data.Decimal{}, mismatch(s, v)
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

// SmallUnscaled reads a number of one to eight bytes in big-endian two's complement.
func SmallUnscaled(raw []byte) (n int64, ok bool) {
	if len(raw) == 0 || len(raw) > 8 {
		return 0, false
	}
	n = int64(int8(raw[0]))
	for _, b := range raw[1:] {
		n = n<<8 | int64(b)
	}
	return n, true
}

// AppendSmallUnscaled appends the result of [TwosComplement] for n.
func AppendSmallUnscaled(dst []byte, n int64) []byte {
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], uint64(n))
	return append(dst, raw[7-bits.Len64(uint64(n^n>>63))/8:]...)
}

// ParseUnscaled returns the digits of a plain number that fits an int64 and has exactly scale digits after its point. That is how
// a database writes most values of a column with a scale.
func ParseUnscaled(text string, scale int) (n int64, ok bool) {
	digits, negative := strings.CutPrefix(text, "-")
	point := len(digits) - 1 - scale
	if scale == 0 {
		point = len(digits)
	}
	if len(digits) > 18 || point < 1 || scale < 0 || scale > 0 && digits[point] != '.' {
		return 0, false
	}
	for i := range len(digits) {
		if digit := digits[i] - '0'; digit <= 9 {
			n = n*10 + int64(digit)
		} else if i != point {
			return 0, false
		}
	}
	if negative {
		n = -n
	}
	return n, true
}

// DecimalOf returns the decimal whose unscaled value is raw, in big-endian two's complement. No bytes are zero.
func DecimalOf(raw []byte, scale int) data.Decimal {
	if len(raw) == 0 {
		return data.Decimal{Unscaled: new(big.Int), Scale: scale}
	}
	if n, ok := SmallUnscaled(raw); ok {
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
