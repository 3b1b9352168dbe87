package convert

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// Temporal returns the integer representation of a time for the schema's logical type. Without a suitable logical
// type, it returns milliseconds since the epoch.
func Temporal(s *plugin.Schema, t time.Time) int64 {
	n, err := temporal(s, t)
	if err != nil {
		return t.UnixMilli()
	}
	return n
}

// temporal returns the integer representation of a time: days, milliseconds of the day, or milliseconds since the
// epoch.
func temporal(s *plugin.Schema, t time.Time) (int64, error) {
	if s == nil {
		return t.UnixMilli(), nil
	}
	const day = 24 * 60 * 60
	switch s.Name {
	case plugin.DateName:
		seconds := t.Unix()
		return (seconds - ((seconds%day)+day)%day) / day, nil
	case plugin.TimeName:
		ms := t.UnixMilli()
		if ms < 0 || ms > day*1000 { // 24:00 is valid
			return 0, fmt.Errorf("time of day %v is outside of 1970-01-01", t)
		}
		return ms, nil
	case plugin.TimestampName:
		return t.UnixMilli(), nil
	}
	return 0, fmt.Errorf("a time does not match the schema type %v", s.Kind)
}

func fromTemporal(s *plugin.Schema, n int64) time.Time {
	if s.Name == plugin.DateName {
		return time.Unix(n*24*60*60, 0).UTC()
	}
	return time.UnixMilli(n).UTC()
}

// decimalBytes returns the unscaled value in big-endian two's complement.
func decimalBytes(s *plugin.Schema, d plugin.Decimal) ([]byte, error) {
	scale, err := strconv.Atoi(s.Params[plugin.ScaleParam])
	if err != nil {
		return nil, fmt.Errorf("schema %s has no scale", plugin.DecimalName)
	}
	scaled, exact := d.Rescale(scale)
	if !exact {
		return nil, fmt.Errorf("%v has more than the %d decimal places that its schema allows", d, scale)
	}
	n := scaled.Unscaled
	if n.Sign() >= 0 {
		return leadingZero(n.Bytes()), nil
	}
	raw := new(big.Int).Not(n).Bytes() // -n-1: its inverted bits are n
	raw = leadingZero(raw)
	for i := range raw {
		raw[i] = ^raw[i]
	}
	return raw, nil
}

// leadingZero prepends a zero byte if one is needed for the sign bit.
func leadingZero(raw []byte) []byte {
	if len(raw) == 0 || raw[0]&0x80 != 0 {
		return slices.Insert(raw, 0, 0)
	}
	return raw
}

func decimalOf(s *plugin.Schema, raw []byte) (plugin.Decimal, error) {
	scale, err := strconv.Atoi(s.Params[plugin.ScaleParam])
	if err != nil || len(raw) == 0 {
		return plugin.Decimal{}, fmt.Errorf("%d bytes with scale %q are not a decimal", len(raw), s.Params[plugin.ScaleParam])
	}
	n := new(big.Int).SetBytes(raw)
	if raw[0]&0x80 != 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(raw)*8)))
	}
	return plugin.Decimal{Unscaled: n, Scale: scale}, nil
}
