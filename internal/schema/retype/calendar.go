package retype

import (
	"strconv"
	"strings"
	"time"
)

const (
	secondsPerDay = 24 * 60 * 60

	// PostgreSQL's infinity and -infinity in milliseconds, as Debezium sends them in numeric forms.
	latestMillis   = 9223372036825200000
	earliestMillis = -9223372036832400000
	// The same in days.
	latestDay   = 2146033979
	earliestDay = -2147472691
)

// Infinity returns the time that stands for infinity or -infinity, in whichever form it was sent.
func Infinity(positive bool) time.Time {
	if positive {
		return time.UnixMilli(latestMillis).UTC()
	}
	return time.UnixMilli(earliestMillis).UTC()
}

// InfiniteDate is Infinity as a value of Connect's Date, which has a smaller range.
func InfiniteDate(positive bool) time.Time {
	return time.Unix(InfiniteUnits(positive, day)*secondsPerDay, 0).UTC()
}

// IsInfinite reports whether a timestamp or a date stands for an infinity.
func IsInfinite(t time.Time) bool {
	seconds := t.Unix()
	return seconds >= latestMillis/1000 || seconds <= earliestMillis/1000 ||
		seconds == latestDay*secondsPerDay || seconds == earliestDay*secondsPerDay
}

// Canonical replaces the dates that stand for an infinity with that infinity.
func Canonical(t time.Time) time.Time {
	if IsInfinite(t) {
		return Infinity(t.Unix() > 0)
	}
	return t
}

// InfiniteUnits returns the number that stands for an infinite time.
func InfiniteUnits(positive bool, unit time.Duration) int64 {
	switch {
	case unit == day && positive:
		return latestDay
	case unit == day:
		return earliestDay
	case unit == time.Second:
		return Infinity(positive).Unix()
	}
	return Infinity(positive).UnixMilli() // in the finer units too, as Debezium does
}

// IsInfiniteUnits reports whether a number stands for an infinite time.
func IsInfiniteUnits(n int64, unit time.Duration) bool {
	return n >= latestMillis || n <= earliestMillis || unit >= time.Second && n == InfiniteUnits(n > 0, unit)
}

// FormatTime is the inverse of ParseTime.
func FormatTime(t time.Time) string {
	switch {
	case !IsInfinite(t):
		return t.UTC().Format(time.RFC3339Nano)
	case t.Unix() > 0:
		return "infinity"
	}
	return "-infinity"
}

// ParseTime reads a timestamp, a date or a time of day as ISO 8601 and SQL write them. Without a zone it is in UTC.
func ParseTime(text string) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t.UTC(), true
	}
	if strings.EqualFold(strings.TrimPrefix(text, "-"), "infinity") {
		return Infinity(text[0] != '-'), true
	}
	t, ok := parseCalendar(text)
	return Canonical(t), ok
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
