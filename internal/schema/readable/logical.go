package readable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

const (
	uuidSize = 16
	day      = 24 * time.Hour
	// maxDigits bounds the scale and the bytes of a decimal, so that a short record cannot become a huge number.
	maxDigits = 1000
)

// appendLogical appends a value if its schema gives it a meaning beyond its type.
func appendLogical(dst []byte, s *data.Schema, v any) ([]byte, bool) {
	switch v := v.(type) {
	case time.Time:
		return appendTime(dst, s, v), true
	case int32:
		return appendCount(dst, s, int64(v))
	case int64:
		return appendCount(dst, s, v)
	case string:
		if isDocument := s.Name == "io.debezium.data.Json" || s.Name == connectjson.UntypedName; isDocument && isJSON([]byte(v)) {
			out := bytes.NewBuffer(dst)
			err := json.Compact(out, []byte(v))
			return out.Bytes(), err == nil
		}
	case []byte:
		return appendBytes(dst, s, v)
	}
	return dst, false
}

func appendBytes(dst []byte, s *data.Schema, b []byte) ([]byte, bool) {
	switch {
	case string(b) == retype.Unavailable:
		return AppendString(dst, retype.Unavailable), true
	case s.Name == data.DecimalName:
		if scale, err := strconv.Atoi(s.Params[data.ScaleParam]); err == nil {
			return appendDecimal(dst, b, scale)
		}
	case len(b) == uuidSize && (s.Params[retype.AvroParam] == "uuid" || s.Name == "io.debezium.data.Uuid"):
		return append(appendUUID(append(dst, '"'), b), '"'), true
	}
	return dst, false
}

func appendDecimal(dst, unscaled []byte, scale int) ([]byte, bool) {
	if len(unscaled) == 0 || len(unscaled) > maxDigits || scale < -maxDigits || scale > maxDigits {
		return dst, false
	}
	return append(dst, retype.DecimalOf(unscaled, scale).String()...), true
}

func appendUUID(dst, b []byte) []byte {
	return fmt.Appendf(dst, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// appendCount appends a number of days or fractions of a second, if the schema says that it is one.
func appendCount(dst []byte, s *data.Schema, n int64) ([]byte, bool) {
	if s.Name == "" && len(s.Params) == 0 {
		return dst, false
	}
	switch counts, unit := retype.TimeType(s); {
	case unit == 0:
		return dst, false
	case counts == "timestamp" && retype.IsInfiniteUnits(n, unit):
		return appendTime(dst, s, retype.Infinity(n > 0)), true
	case counts == "timestamp":
		return appendTime(dst, s, retype.FromEpoch(n, unit)), unit < time.Second || max(n, -n) < 1<<40
	case max(n, -n) >= int64(math.MaxInt64/unit) || n == math.MinInt64:
		return dst, false
	case counts == "time" && n >= 0 && time.Duration(n)*unit <= day:
		return appendTime(dst, s, retype.FromEpoch(n, unit)), true
	default: // a duration; MySQL's times of day can be one too
		return AppendString(dst, (time.Duration(n) * unit).String()), true
	}
}

// appendTime appends a date, a time of day or a timestamp, as ISO 8601 writes them. One without a time zone has no Z.
func appendTime(dst []byte, s *data.Schema, t time.Time) []byte {
	counts, unit := retype.TimeType(s)
	if unit == 0 || t.Nanosecond()%int(min(unit, time.Second)) != 0 { // Protobuf's times are finer than their Connect type
		unit = time.Nanosecond
	}
	layout := timestampLayout(unit)
	switch t = t.UTC(); {
	case retype.IsInfinite(t):
		return AppendString(dst, retype.FormatTime(t))
	case counts == "time" && t.Unix() == int64(day/time.Second):
		return append(dst, `"24:00:00"`...)
	case counts == "time":
		layout = layout[len(time.DateOnly)+1:]
	case unit == day:
		layout = time.DateOnly
	case !isLocal(s):
		layout += "Z"
	}
	return append(t.AppendFormat(append(dst, '"'), layout), '"')
}

// timestampLayout has a fixed number of digits, so that times line up in a column.
func timestampLayout(unit time.Duration) string {
	const layout = "2006-01-02T15:04:05.000000000"
	switch {
	case unit >= time.Second:
		return layout[:len(layout)-10]
	case unit >= time.Millisecond:
		return layout[:len(layout)-6]
	case unit >= time.Microsecond:
		return layout[:len(layout)-3]
	}
	return layout
}

// isLocal reports whether a timestamp is what a clock showed, in an unknown time zone.
func isLocal(s *data.Schema) bool {
	_, unit := retype.DebeziumUnit(s.Name)
	return unit != 0 || strings.HasPrefix(s.Params[retype.AvroParam], "local-")
}
