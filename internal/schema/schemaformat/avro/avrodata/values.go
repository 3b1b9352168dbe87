package avrodata

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// maxScale bounds the scale of a decimal, because rescaling takes more than linear time.
const maxScale = 20_000

func mismatch(s *data.Schema, v any) error {
	return fmt.Errorf("a value of the Go type %T does not match the schema type %s", v, s.Kind)
}

func as[T any](s *data.Schema, v any) (T, error) {
	value, ok := v.(T)
	if !ok {
		return value, mismatch(s, v)
	}
	return value, nil
}

func integerOf(s *data.Schema, v any) (int64, error) {
	switch v := v.(type) {
	case int64:
		return v, nil
	case int32:
		return int64(v), nil
	case int16:
		return int64(v), nil
	case int8:
		return int64(v), nil
	case time.Time:
		switch s.Name {
		case data.DateName:
			return v.Truncate(24*time.Hour).Unix() / secondsPerDay, nil
		case data.TimeName:
			if ms := v.UnixMilli(); ms < 0 || ms > secondsPerDay*1000 { // 24:00 is valid
				return 0, fmt.Errorf("time of day %v is outside of 1970-01-01", v)
			}
			return v.UnixMilli(), nil
		case data.TimestampName:
			return v.UnixMilli(), nil
		}
	}
	return 0, mismatch(s, v)
}

func floatOf(s *data.Schema, v any) (float64, error) {
	switch v := v.(type) {
	case float64:
		return v, nil
	case float32:
		return float64(v), nil
	}
	i, err := integerOf(s, v)
	return float64(i), err
}

func scaleOf(s *data.Schema) (int, error) {
	scale, err := intParam(s, data.ScaleParam)
	if scale < -maxScale || scale > maxScale {
		return 0, fmt.Errorf("the scale %d of a decimal is beyond the limit of %d", scale, maxScale)
	}
	return scale, err
}

// bytesOf returns bytes, or a decimal in at least the given number of bytes.
func bytesOf(s *data.Schema, v any, size int) ([]byte, error) {
	d, ok := v.(data.Decimal)
	if !ok || s.Name != data.DecimalName {
		return as[[]byte](s, v)
	}
	scale, err := scaleOf(s)
	if err != nil {
		return nil, err
	}
	if d.Unscaled == nil {
		d.Unscaled = new(big.Int)
	}
	if d.Scale == scale {
		return retype.PaddedTwosComplement(d.Unscaled, size), nil
	}
	scaled, exact := d.Rescale(scale)
	if !exact {
		return nil, fmt.Errorf("%.60s has more than the %d decimal places that its schema allows", d, scale)
	}
	return retype.PaddedTwosComplement(scaled.Unscaled, size), nil
}

func structOf(s *data.Schema, v any) (data.Struct, error) {
	values, err := as[data.Struct](s, v)
	if err == nil && len(values) != len(s.Fields) {
		return nil, fmt.Errorf("the struct has %d values, but its schema has %d fields", len(values), len(s.Fields))
	}
	return values, err
}

// entriesOf sorts string keys, so that equal record keys have equal bytes.
func entriesOf(s *data.Schema, v any) ([]data.Entry, error) {
	m, ok := v.(map[string]any)
	if !ok {
		return as[[]data.Entry](s, v)
	}
	entries := make([]data.Entry, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		entries = append(entries, data.Entry{Key: key, Value: m[key]})
	}
	return entries, nil
}

// mapOf returns entries as a Go map if all keys are strings.
func mapOf(entries []data.Entry) any {
	m := make(map[string]any, len(entries))
	for _, e := range entries {
		key, ok := e.Key.(string)
		if !ok {
			return entries
		}
		m[key] = e.Value
	}
	return m
}
