package value

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/query/cell"
)

// The units of times, in microseconds.
const (
	Second = int64(time.Second / time.Microsecond)
	Minute = 60 * Second
	Hour   = 60 * Minute
	Day    = 24 * Hour
)

// ErrTimeRange is the error for a date or a timestamp that has no form.
var ErrTimeRange = errors.New("a date or a timestamp is outside of the years 1 to 290,000")

// OfTime returns the form of a date or a timestamp.
func OfTime(t time.Time) (Value, error) {
	const first, last = -62_135_596_800, 9_089_000_000_000
	if t.Unix() < first || t.Unix() > last {
		return Value{}, ErrTimeRange
	}
	return OfInt(t.UnixMicro()), nil
}

// IsInfinite reports whether a date or a timestamp is.
func (v Value) IsInfinite() bool { return v.Int == math.MaxInt64 || v.Int == math.MinInt64 }

// AsTime returns the finite date or timestamp of a form, in UTC.
func (v Value) AsTime() time.Time { return time.UnixMicro(v.Int).UTC() }

// FormatInstant formats a date or a timestamp, which may be infinite.
func FormatInstant(v Value, layout string) string {
	switch v.Int {
	case math.MaxInt64:
		return cell.Infinity
	case math.MinInt64:
		return cell.NegativeInfinity
	}
	return v.AsTime().Format(layout)
}

// parseLocal reads a time that may end with the name of its zone.
func parseLocal(text string) (local time.Time, offset time.Duration, ok bool) {
	local, offset, _, ok = cell.ParseISO([]byte(text))
	if clock, name, hasName := strings.CutLast(text, " "); !ok && hasName {
		zone, err := LoadZone(name)
		local, _, hasOffset, ok := cell.ParseISO([]byte(clock))
		return local, local.Sub(InstantOf(local, zone)), ok && !hasOffset && err == nil
	}
	return local, offset, ok
}

// inMicros rounds as PostgreSQL does, which reads the fraction of a second as a float.
func inMicros(t time.Time) time.Time {
	nanos := time.Duration(t.Nanosecond())
	return t.Add(time.Duration(math.RoundToEven(float64(nanos)/1e9*1e6))*time.Microsecond - nanos)
}

// parseInstant ignores an offset unless the type has a zone, as PostgreSQL does.
func parseInstant(typ Type, text string) (Value, error) {
	local, offset, ok := parseLocal(text)
	switch {
	case ok && typ == Date:
		return OfTime(local.Truncate(24 * time.Hour))
	case ok && typ == Timestamp:
		return OfTime(inMicros(local))
	case ok:
		return OfTime(inMicros(local.Add(-offset)))
	case strings.EqualFold(text, cell.Infinity):
		return OfInt(math.MaxInt64), nil
	case strings.EqualFold(text, cell.NegativeInfinity):
		return OfInt(math.MinInt64), nil
	case strings.EqualFold(text, "epoch"):
		return OfInt(0), nil
	}
	return Value{}, errSyntax
}

func parseClock(text string) (Value, error) {
	if text == "24:00:00" {
		return OfInt(Day), nil
	}
	local, _, _, ok := cell.ParseISO([]byte("1970-01-01T" + text))
	if !ok {
		return Value{}, errSyntax
	}
	return OfInt(inMicros(local).UnixMicro()), nil
}

func formatClock(micros uint64) string {
	seconds, fraction := micros/uint64(Second), micros%uint64(Second)
	text := fmt.Sprintf("%02d:%02d:%02d", seconds/3600, seconds/60%60, seconds%60)
	if fraction == 0 {
		return text
	}
	return text + strings.TrimRight(fmt.Sprintf(".%06d", fraction), "0")
}
