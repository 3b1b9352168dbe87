package rowcodec

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/schema/data"
)

const (
	day           = 24 * time.Hour
	secondsPerDay = 24 * 60 * 60
	unitNames     = "date, seconds, millis, micros or nanos"
	debeziumTime  = "io.debezium.time."

	// logicalTypeParam holds an Avro logical type that Connect has no name for.
	logicalTypeParam = "io.confluent.connect.avro.logicalType"

	// PostgreSQL's infinity and -infinity in milliseconds, as Debezium sends them in numeric forms.
	latestMillis   = 9223372036825200000
	earliestMillis = -9223372036832400000
	// The same in days.
	latestDay   = 2146033979
	earliestDay = -2147472691
)

var errNoUnit = errors.New(`the record does not say what the number counts; give the unit in a tag such as row:",millis" (` + unitNames + ")")

// unitOf returns the unit of a time that is a number. The schema takes precedence over the tag.
func unitOf(s *data.Schema, t tag) time.Duration {
	if s == nil {
		return t.unit
	}
	logical := s.Params[logicalTypeParam]
	for _, name := range []string{s.Name, logical[strings.LastIndex(logical, "-")+1:]} {
		switch name {
		case data.DateName, debeziumTime + "Date":
			return day
		case data.TimeName, data.TimestampName, debeziumTime + "Time", debeziumTime + "Timestamp", "millis":
			return time.Millisecond
		case debeziumTime + "MicroTime", debeziumTime + "MicroTimestamp", debeziumTime + "MicroDuration", "micros":
			return time.Microsecond
		case debeziumTime + "NanoTime", debeziumTime + "NanoTimestamp", debeziumTime + "NanoDuration", "nanos":
			return time.Nanosecond
		}
	}
	return t.unit
}

// infinity returns the time that stands for infinity or -infinity, in whichever form it was sent.
func infinity(positive bool) time.Time {
	if positive {
		return time.UnixMilli(latestMillis).UTC()
	}
	return time.UnixMilli(earliestMillis).UTC()
}

func isInfinite(t time.Time) bool {
	seconds := t.Unix()
	return seconds >= latestMillis/1000 || seconds <= earliestMillis/1000 ||
		seconds == latestDay*secondsPerDay || seconds == earliestDay*secondsPerDay
}

// canonical replaces the dates that stand for an infinity with that infinity.
func canonical(t time.Time) time.Time {
	if isInfinite(t) {
		return infinity(t.Unix() > 0)
	}
	return t
}

// infiniteUnits returns the number that stands for an infinite time.
func infiniteUnits(positive bool, unit time.Duration) int64 {
	switch {
	case unit == day && positive:
		return latestDay
	case unit == day:
		return earliestDay
	case unit == time.Second:
		return infinity(positive).Unix()
	}
	return infinity(positive).UnixMilli() // in the finer units too, as Debezium does
}

// fromUnits returns the time that is n units after the epoch.
func fromUnits(n int64, unit time.Duration) (time.Time, error) {
	switch {
	case unit == 0:
		return time.Time{}, errNoUnit
	case n >= latestMillis, n <= earliestMillis, unit >= time.Second && n == infiniteUnits(n > 0, unit):
		return infinity(n > 0), nil
	case unit == time.Millisecond:
		return time.UnixMilli(n).UTC(), nil
	case unit == time.Microsecond:
		return time.UnixMicro(n).UTC(), nil
	case unit == time.Nanosecond:
		return time.Unix(0, n).UTC(), nil
	}
	seconds := int64(unit / time.Second)
	if limit := latestMillis / 1000 / seconds; n > limit || n < -limit {
		return time.Time{}, fmt.Errorf("%d is out of range for a time; check the unit in the row tag", n)
	}
	return time.Unix(n*seconds, 0).UTC(), nil
}

// toUnits returns the whole units from the epoch to t.
func toUnits(t time.Time, unit time.Duration) (int64, error) {
	if isInfinite(t) {
		return infiniteUnits(t.Unix() > 0, unit), nil
	}
	if unit >= time.Second {
		return t.Truncate(unit).Unix() / int64(unit/time.Second), nil
	}
	perSecond := int64(time.Second / unit)
	n := t.Unix()*perSecond + int64(t.Nanosecond())/int64(unit)
	if back, _ := fromUnits(n, unit); back.Unix() != t.Unix() {
		return 0, fmt.Errorf("the year %d is out of range for the unit in the row tag; use a larger unit", t.Year())
	}
	return n, nil
}

// formatTime is the inverse of parseTime.
func formatTime(t time.Time) string {
	switch {
	case !isInfinite(t):
		return t.UTC().Format(time.RFC3339Nano)
	case t.Unix() > 0:
		return "infinity"
	}
	return "-infinity"
}

// parseTime reads a timestamp, a date or a time of day as ISO 8601 and SQL write them. Without a zone it is in UTC.
func parseTime(text string, unit time.Duration) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t.UTC(), nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return fromUnits(n, unit)
	}
	switch strings.ToLower(text) {
	case "infinity", "-infinity":
		return infinity(text[0] != '-'), nil
	}
	if t, ok := parseCalendar(text); ok {
		return canonical(t), nil
	}
	return time.Time{}, fmt.Errorf("%.40q is not a date or a time; read it into a string", text)
}

func parseCalendar(text string) (time.Time, bool) {
	if len(text) < len("15:04") {
		return time.Time{}, false
	}
	if text[2] == ':' {
		if rest, ok := strings.CutPrefix(text, "24:00:00"); ok {
			text = "1970-01-02T00:00:00" + rest
		} else {
			text = "1970-01-01T" + text
		}
	}
	// Package time parses only years of four digits, so a leap year stands in for the real one.
	end := 1 + strings.IndexByte(text[1:], '-')
	year, err := strconv.Atoi(text[:end])
	if err != nil || year < -1e9 || year > 1e9 {
		return time.Time{}, false
	}
	text = "2000" + strings.Replace(text[end:], " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "", "T15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z07", "Z0700", "Z07:00:00"} {
			if t, err := time.Parse("2006-01-02"+clock+zone, text); err == nil {
				_, offset := t.Zone()
				moved := time.Date(year, t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
				return moved.Add(-time.Duration(offset) * time.Second), moved.Day() == t.Day()
			}
		}
	}
	return time.Time{}, false
}
