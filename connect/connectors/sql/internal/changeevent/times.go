package changeevent

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
)

// The values that sources send for PostgreSQL's infinite dates and timestamps. The bounds are those of the Java driver in
// milliseconds; in finer units sources send the same numbers or ones beyond them.
const (
	infiniteDays, minusInfiniteDays = 2146033979, -2147472691
	infiniteTime, minusInfiniteTime = 9223372036825200000, -9223372036832400000

	secondsPerDay = 24 * 60 * 60
)

// IsTimeAsNumber reports whether a field holds a date, time or duration that Convert leaves as a number for this column.
func IsTimeAsNumber(s *plugin.Schema, column string) bool {
	if s == nil || s.Kind == plugin.String || !strings.HasPrefix(s.Name, timePrefix) {
		return false
	}
	return s.Name != timePrefix+"Year" && s.Name != durationName && !IsTemporal(column) && (!isDuration(s) || column != "interval")
}

// IsPlain reports whether Convert leaves a field's data as it is, because its schema adds nothing to a primitive type.
func IsPlain(s *plugin.Schema) bool {
	return s != nil && s.Name == "" && s.Kind < plugin.List && s.Params[retype.TimeParam] == ""
}

func isClock(column string) bool { return column == "time" || column == "time without time zone" }

func isDuration(s *plugin.Schema) bool {
	return s.Name == durationName || s.Name == timePrefix+"NanoDuration" || strings.HasPrefix(s.Params[retype.TimeParam], "duration-")
}

// isTime reports whether a field holds a date, a time or a duration.
func isTime(s *plugin.Schema) bool {
	return strings.HasPrefix(s.Name, timePrefix) || s.Name == plugin.DateName || s.Name == plugin.TimestampName ||
		s.Params[retype.TimeParam] != ""
}

// duration returns a duration as the text for an interval or a time column.
func duration(n int64, unit time.Duration, column string) (any, error) {
	switch {
	case unit == 0:
		return n, nil
	case isClock(column):
		v, err := timeOfDay(n, unit)
		if at, ok := v.(time.Time); ok { // under this schema it would count as a timestamp
			return at.Format("15:04:05.999999999"), nil
		}
		return v, err
	}
	micros := plugin.Decimal{Unscaled: new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(unit))), Scale: 3}
	return strings.TrimSuffix(micros.String(), ".000") + " microseconds", nil
}

// IsTemporal reports whether a kind of column holds dates or times.
func IsTemporal(column string) bool {
	return strings.HasPrefix(column, "date") && column != "daterange" || strings.HasPrefix(column, "time")
}

func (t Types) temporal(s *plugin.Schema, data any, column string) (any, error) {
	n, isNumber := Integer(data)
	switch {
	case isNumber && isDuration(s) && (column == "interval" || isClock(column)):
		return duration(n, retype.Unit(s), column)
	case !IsTemporal(column):
		return data, nil
	case isNumber && s.Params[retype.TimeParam] == "timestamp-seconds":
		return t.finite(time.Unix(min(max(n, minusInfiniteTime/1000), infiniteTime/1000), 0).UTC())
	case isNumber:
		return t.fromEpoch(strings.TrimPrefix(s.Name, timePrefix), n, data)
	}
	switch x := data.(type) {
	case time.Time:
		return t.finite(x)
	case string:
		return t.iso(strings.TrimPrefix(s.Name, timePrefix), x)
	}
	return data, nil
}

// fromEpoch converts the types that count days or fractions of a second.
func (t Types) fromEpoch(name string, n int64, data any) (any, error) {
	if strings.HasSuffix(name, "Timestamp") && (n >= infiniteTime || n <= minusInfiniteTime) {
		return t.infinity(n > 0)
	}
	switch counts, unit := retype.DebeziumUnit(timePrefix + name); {
	case name == "Date":
		if n != int64(int32(n)) {
			return nil, errors.New("the number is too large for days since 1970")
		}
		return t.finite(retype.FromEpoch(n, unit).UTC())
	case counts == "timestamp":
		return retype.FromEpoch(n, unit).UTC(), nil
	case counts == "time", name == "MicroDuration":
		return timeOfDay(n, unit)
	}
	return data, nil
}

// timeOfDay converts a time of day. PostgreSQL's 24:00:00, and MySQL's times beyond one day or below zero, are text.
func timeOfDay(n int64, unit time.Duration) (any, error) {
	if limit := int64(839 * time.Hour / unit); n <= -limit || n >= limit {
		return nil, errors.New("the time is beyond 838 hours")
	}
	d, sign := time.Duration(n)*unit, ""
	if d >= 0 && d < 24*time.Hour {
		return time.Unix(0, int64(d)).UTC(), nil
	}
	if d < 0 {
		d, sign = -d, "-"
	}
	return fmt.Sprintf("%s%02d%s", sign, int64(d/time.Hour), time.Unix(0, int64(d)).UTC().Format(":04:05.999999")), nil
}

// iso converts the types that are text in ISO 8601, where a year may have a sign and more than four digits.
func (t Types) iso(name, text string) (any, error) {
	switch {
	case text == "infinity", text == "-infinity":
		return t.infinity(text == "infinity")
	case name == "IsoTime":
		return strings.TrimSuffix(text, "Z"), nil
	case name == "ZonedTime" && t.Database != database.PostgreSQL:
		if at, err := time.Parse("15:04:05Z07:00", text); err == nil {
			return at.UTC().Format("15:04:05.999999"), nil
		}
		return strings.TrimSuffix(text, "Z"), nil
	case name != "IsoDate" && name != "IsoTimestamp" && name != "ZonedTimestamp":
		return text, nil
	}
	at, ok := parseISO(text)
	if !ok {
		return text, nil // the sink parses more formats, and reports invalid ones
	}
	return t.finite(at)
}

func parseISO(text string) (time.Time, bool) {
	if len(text) < len("2006-01-02") {
		return time.Time{}, false
	}
	end := strings.IndexByte(text[1:], '-') + 1
	year, err := strconv.ParseInt(text[:end], 10, 32)
	if err != nil {
		return time.Time{}, false
	}
	for _, layout := range [...]string{"-01-02T15:04:05Z07:00", "-01-02Z07:00", "-01-02T15:04Z07:00"} {
		// Without a year the parser assumes a leap year. If the real one has no such day, the date moves.
		if p, err := time.Parse(layout, text[end:]); err == nil {
			at := time.Date(int(year), p.Month(), p.Day(), p.Hour(), p.Minute(), p.Second(), p.Nanosecond(), time.UTC)
			_, offset := p.Zone()
			return at.Add(-time.Duration(offset) * time.Second), at.Day() == p.Day()
		}
	}
	return time.Time{}, false
}

// finite returns a time, or the infinity that it stands for.
func (t Types) finite(at time.Time) (any, error) {
	if seconds := at.Unix(); seconds >= infiniteDays*secondsPerDay || seconds <= minusInfiniteDays*secondsPerDay {
		return t.infinity(seconds > 0)
	}
	return at, nil
}

func (t Types) infinity(positive bool) (any, error) {
	switch {
	case t.Database.IsMySQL():
		return nil, &plugin.TaskError{
			Cause: errors.New("this database has no infinite dates"), Remedy: "leave the field out with field.exclude.list, or set errors.tolerance=all",
		}
	case positive:
		return "infinity", nil
	}
	return "-infinity", nil
}
