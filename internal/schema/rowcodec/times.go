package rowcodec

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

const (
	day          = 24 * time.Hour
	unitNames    = "date, seconds, millis, micros or nanos"
	debeziumTime = "io.debezium.time."
)

var errNoUnit = errors.New(`the record does not say what the number counts; give the unit in a tag such as row:",millis" (` + unitNames + ")")

// unitOf returns the unit of a time that is a number. The schema takes precedence over the tag.
func unitOf(s *data.Schema, t tag) time.Duration {
	if s == nil {
		return t.unit
	}
	return cmp.Or(retype.Unit(s), t.unit)
}

// fromUnits returns the time that is n units after the epoch.
func fromUnits(n int64, unit time.Duration) (time.Time, error) {
	switch {
	case unit == 0:
		return time.Time{}, errNoUnit
	case retype.IsInfiniteUnits(n, unit):
		return retype.Infinity(n > 0), nil
	case unit == time.Millisecond:
		return time.UnixMilli(n).UTC(), nil
	case unit == time.Microsecond:
		return time.UnixMicro(n).UTC(), nil
	case unit == time.Nanosecond:
		return time.Unix(0, n).UTC(), nil
	}
	seconds := int64(unit / time.Second)
	if limit := retype.Infinity(true).Unix() / seconds; n > limit || n < -limit {
		return time.Time{}, fmt.Errorf("%d is out of range for a time; check the unit in the row tag", n)
	}
	return time.Unix(n*seconds, 0).UTC(), nil
}

// toUnits returns the whole units from the epoch to t.
func toUnits(t time.Time, unit time.Duration) (int64, error) {
	if retype.IsInfinite(t) {
		return retype.InfiniteUnits(t.Unix() > 0, unit), nil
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

// parseTime reads a time that is text, or a number of units in a string.
func parseTime(text string, unit time.Duration) (time.Time, error) {
	if t, ok := retype.ParseTime(text); ok {
		return t, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return fromUnits(n, unit)
	}
	return time.Time{}, fmt.Errorf("%.40q is not a date or a time; read it into a string", text)
}
