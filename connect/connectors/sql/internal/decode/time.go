package decode

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"strings"
	"time"
)

// ParseTime reads a time as databases and their clients write it; one without a zone is in UTC.
func ParseTime(text string) (time.Time, error) { return parseIn(text, time.UTC) }

func parseIn(text string, zone *time.Location) (t time.Time, err error) {
	if len(text) > 10 && text[10] == 'T' {
		text = text[:10] + " " + text[11:]
	}
	text, _, _ = strings.Cut(text, " m=") // the monotonic clock in the text of a Go time
	for _, layout := range [...]string{
		time.DateTime, time.DateOnly, time.DateTime + "Z07:00", time.DateTime + "Z07", time.DateTime + "Z0700", time.DateTime + " Z07:00",
		time.DateTime + " -0700 MST", "2006-01-02 15:04", "2006-01-02 15:04Z07:00", time.DateOnly + "Z07:00",
	} {
		if t, err = time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	return t, fmt.Errorf("%.60q is not a time that a record can hold", text)
}

// fromNumber reads a time that SQLite stores as a number. Its magnitude gives the unit: a Julian day of the years 0 to 9999, or
// seconds, milliseconds, microseconds or nanoseconds since 1970.
func fromNumber(data any) (time.Time, bool) {
	f, ok := data.(float64)
	n, whole := data.(int64)
	if whole {
		f = float64(n)
	} else if n = int64(f); !ok || math.Abs(f) >= math.MaxInt64 {
		return time.Time{}, false
	}
	switch size := math.Abs(f); {
	case f >= 1721059 && f <= 5373485:
		return time.UnixMilli(int64(math.Round((f - 2440587.5) * 86400000))), true
	case size < 1e11:
		return time.UnixMicro(int64(math.Round(f * 1e6))), true
	case size < 1e14:
		return time.UnixMilli(n), true
	case size < 1e17:
		return time.UnixMicro(n), true
	}
	return time.Unix(0, n), true
}

// InZone returns the instant that has t's wall-clock time in zone.
func InZone(t time.Time, zone *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone).UTC()
}

// readTime reads a date or a timestamp. If the column has no zone, a time.Time from the driver is a wall-clock time.
func (r Decoder) readTime(f *Field, data any) (any, error) {
	if t, ok := fromNumber(data); ok {
		return r.format(f, t.UTC())
	}
	zone := cmp.Or(f.local, time.UTC)
	if t, ok := data.(time.Time); ok {
		if _, offset := t.Zone(); zone != time.UTC && offset == 0 {
			t = InZone(t, zone)
		}
		return r.format(f, t.UTC())
	}
	text, isText := data.(string)
	if !isText {
		text = fmt.Sprint(data)
	}
	t, err := parseIn(text, zone)
	if err != nil {
		return nil, r.unreadable(text, err)
	}
	return r.format(f, t.UTC())
}

// unreadable returns the error for text that is not a time, nil if it stands for null.
func (r Decoder) unreadable(text string, err error) error {
	switch {
	case !strings.HasPrefix(text, "0000-") && !strings.Contains(text, "-00"):
		return err
	case r.zeroIsNull:
		return nil
	}
	return fmt.Errorf("%.60q is not a valid date; zeroDateTimeBehavior=CONVERT_TO_NULL in connection.url makes it null", text)
}

// format formats a timestamp according to timestamp.granularity.
func (r Decoder) format(f *Field, t time.Time) (any, error) {
	if !f.timestamp {
		return t, nil
	}
	var n int64
	var back time.Time
	switch r.times {
	case "micros_iso_datetime_string":
		return t.In(r.zone).Format("2006-01-02T15:04:05.000000"), nil
	case "nanos_iso_datetime_string":
		return t.In(r.zone).Format("2006-01-02T15:04:05.000000000"), nil
	case "micros_string":
		return epochString(t, time.Microsecond), nil
	case "nanos_string":
		return epochString(t, time.Nanosecond), nil
	case "micros_long":
		n = t.UnixMicro()
		back = time.UnixMicro(n)
	case "nanos_long":
		n = t.UnixNano()
		back = time.Unix(0, n)
	default:
		return t, nil
	}
	if back.Unix() != t.Unix() {
		return nil, fmt.Errorf("the year %d does not fit timestamp.granularity=%s; %s holds it",
			t.Year(), r.times, strings.Replace(r.times, "long", "string", 1))
	}
	return n, nil
}

// epochString returns the number of units since 1970 as a string, even if it overflows an int64.
func epochString(t time.Time, unit time.Duration) string {
	n := big.NewInt(t.Unix())
	n.Mul(n, big.NewInt(int64(time.Second/unit)))
	return n.Add(n, big.NewInt(int64(t.Nanosecond())/int64(unit))).String()
}

func timeOfDay(data any) (any, error) {
	if t, ok := data.(time.Time); ok {
		return time.UnixMilli(0).UTC().Add(t.Sub(t.Truncate(24 * time.Hour))), nil
	}
	text := fmt.Sprint(data)
	t, err := time.Parse("15:04:05.999999999", text)
	if err != nil {
		return nil, fmt.Errorf("%.60q is not a time of day", text)
	}
	return t.AddDate(1970, 0, 0), nil
}
