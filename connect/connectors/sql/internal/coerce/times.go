package coerce

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	dateLayout      = "2006-01-02"
	clockLayout     = "15:04:05.999999999"
	timestampLayout = dateLayout + " " + clockLayout
	day             = 24 * time.Hour
	debeziumTime    = "io.debezium.time."
)

// timeType returns whether a time.Time represents a date, a time or a timestamp.
func timeType(s *plugin.Schema) Type {
	if s == nil {
		return Timestamp
	}
	switch strings.TrimPrefix(s.Name, debeziumTime) {
	case plugin.DateName, "Date", "IsoDate":
		return Date
	case plugin.TimeName, "Time", "MicroTime", "NanoTime", "IsoTime", "ZonedTime":
		return Time
	}
	return Timestamp
}

// isInstant reports whether a time.Time is an instant. Otherwise it is a wall-clock time, represented in UTC.
func (v value) isInstant() bool {
	return v.Type == Timestamp && (v.schema == nil || !strings.HasPrefix(v.schema.Name, debeziumTime) ||
		v.schema.Name == debeziumTime+"ZonedTimestamp")
}

// timeText returns a time as the content of a text column.
func (c *Column) timeText(v value, t time.Time) string {
	switch {
	case v.Type == Date:
		return t.UTC().Format(dateLayout)
	case v.Type == Time:
		return t.UTC().Format(clockLayout)
	case !v.isInstant():
		return t.UTC().Format(timestampLayout)
	case c.database == PostgreSQL:
		return t.In(c.zone).Format(timestampLayout + "Z07:00")
	}
	return t.In(c.zone).Format(timestampLayout)
}

// toTimestamp converts for date and timestamp columns.
func toTimestamp(c *Column, v value) (any, bool, error) {
	t, _ := v.data.(time.Time)
	instant := v.isInstant()
	if text, ok := v.data.(string); ok {
		if t, instant, ok = parseTimestamp(text); !ok {
			return c.otherTimestamp(text)
		}
	} else if t = t.UTC(); instant {
		t = t.In(c.zone)
	}
	if c.rule.class == dates {
		text, err := c.formatTimestamp(t, dateLayout)
		hour, minute, second := t.Clock()
		return text, hour+minute+second+t.Nanosecond() > 0, err
	}
	layout := timestampLayout
	switch {
	case c.zoned && !instant:
		t = time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), c.zone).UTC()
	case c.zoned: // a MySQL session is in UTC
		t = t.UTC()
	case instant:
		t = t.In(c.zone)
	}
	if c.zoned && c.database == PostgreSQL {
		layout = timestampLayout + "Z"
	}
	fraction := time.Duration(t.Nanosecond())
	kept := t.Add(c.round(fraction) - fraction)
	if kept.Year() == 10000 && t.Year() == 9999 { // a common "end of time" stays in range
		kept = t.Add(-(fraction % c.tick))
	}
	text, err := c.formatTimestamp(kept, layout)
	return text, !kept.Equal(t), err
}

// round rounds a time to the column's precision, as the server would. It is done here so that a key still matches its
// row in an UPDATE or a DELETE.
func (c *Column) round(d time.Duration) time.Duration {
	if c.database == MariaDB {
		return d.Truncate(c.tick)
	}
	return d.Round(c.tick)
}

func (c *Column) formatTimestamp(t time.Time, layout string) (string, error) {
	switch year := t.Year(); {
	case year > 0 && year < 10000 && strings.HasPrefix(layout, timestampLayout): // package time is much faster at RFC 3339
		var buffer [40]byte
		text := t.AppendFormat(buffer[:0], time.RFC3339Nano)
		text[len(dateLayout)] = ' '
		return string(append(text[:bytes.LastIndexAny(text, "Z+-")], layout[len(timestampLayout):]...)), nil
	case year > 0 && (year < 10000 || c.database == PostgreSQL):
		return t.Format(layout), nil
	case c.database == PostgreSQL:
		return fmt.Sprintf("%04d%s BC", 1-year, t.Format(layout[len("2006"):])), nil
	}
	return "", outOfRange(t.Format(layout))
}

// zeroDate matches the dates of MySQL whose month or day is zero.
var zeroDate = regexp.MustCompile(`^\d{4}-(00-\d\d|\d\d-00)( \d\d:\d\d:\d\d(\.\d*)?)?$`)

// otherTimestamp leaves text that is not in ISO 8601 form to the server where that is safe.
// PostgreSQL reads many forms, but it ignores their time zone in a column that has none, and it
// reads words such as "now" as the current time.
func (c *Column) otherTimestamp(text string) (any, bool, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	var safe bool
	if c.database == PostgreSQL {
		_, clock, _ := strings.Cut(strings.TrimSuffix(strings.TrimSuffix(word, "am"), "pm"), ":")
		ignoresZone := c.rule.class == timestamps && !c.zoned && strings.Trim(clock, "0123456789:. ") != ""
		safe = strings.TrimLeft(word, "+-") == "infinity" || strings.ContainsAny(word, "0123456789") && !ignoresZone
	} else {
		safe = zeroDate.MatchString(word) // sql_mode decides
	}
	if !safe {
		return nil, false, fmt.Errorf("takes times such as 2026-01-31T10:11:12Z, not %.60q; "+
			"the transform TimestampConverter reads other formats", text)
	}
	return text, false, nil
}

// toTime converts for columns with a time of day, which in MySQL is any duration up to 838 hours.
func toTime(c *Column, v value) (any, bool, error) {
	var d time.Duration
	var zone string
	var err error
	if t, ok := v.data.(time.Time); ok {
		d = t.Sub(time.Unix(0, 0))
		if d.Abs() >= 839*time.Hour { // a time of day with some date
			d = t.Sub(t.Truncate(day))
		}
	} else if d, zone, err = c.parseTime(v.numberText()); err != nil {
		return nil, false, err
	}
	kept := c.round(d)
	if kept == day && d < day {
		kept = d.Truncate(c.tick)
	}
	sign, size := "", kept.Abs()
	if kept < 0 {
		sign = "-"
	}
	text := fmt.Sprintf("%s%02d%s", sign, size/time.Hour, time.Unix(0, int64(size)).UTC().Format(":04:05.999999"))
	if c.database == PostgreSQL && (kept < 0 || kept > day) {
		return nil, false, outOfRange(text)
	}
	if c.zoned {
		if zone == "" {
			zone = "Z"
		}
		text += zone
	}
	return text, kept != d, nil
}

func (c *Column) parseTime(text string) (d time.Duration, zone string, err error) {
	s := scanner{rest: strings.TrimSpace(text)}
	negative := s.skip("-")
	d = s.clock(3)
	zone = strings.TrimSpace(s.rest)
	offset, _ := s.offset()
	switch {
	case s.failed || s.rest != "":
		return 0, "", fmt.Errorf("takes times such as 10:11:12.5, not %.60q", text)
	case offset != 0 && !c.zoned:
		return 0, "", fmt.Errorf("would drop the time zone of %.60q", text)
	case negative:
		d = -d
	}
	return d, zone, nil
}

// parseTimestamp reads a date with an optional time and offset, as ISO 8601 and the databases
// write them. Without an offset the time is not an instant, and is returned as if it were in UTC.
func parseTimestamp(text string) (t time.Time, instant, ok bool) {
	text, bc := strings.CutSuffix(strings.TrimSpace(text), " BC")
	s := scanner{rest: text}
	s.skip("+")
	year := s.digits(4, 6)
	s.expect("-/")
	month := s.digits(1, 2)
	s.expect("-/")
	date := s.digits(1, 2)
	var clock time.Duration
	if s.skip("Tt ") {
		clock = s.clock(2)
	}
	offset, instant := s.offset()
	if bc {
		year = 1 - year
	}
	zone := time.UTC
	if offset != 0 {
		zone = time.FixedZone("", offset)
	}
	t = time.Date(year, time.Month(month), date, 0, 0, 0, 0, zone)
	return t.Add(clock), instant, !s.failed && s.rest == "" && int(t.Month()) == month && t.Day() == date && clock <= day
}

// scanner reads the parts of a time.
type scanner struct {
	rest   string
	failed bool
}

// skip consumes the next character if it is one of the given ones, and reports whether it did.
func (s *scanner) skip(oneOf string) bool {
	found := s.rest != "" && strings.IndexByte(oneOf, s.rest[0]) >= 0
	if found {
		s.rest = s.rest[1:]
	}
	return found
}

func (s *scanner) expect(oneOf string) { s.failed = !s.skip(oneOf) || s.failed }

func (s *scanner) countDigits() int { return len(s.rest) - len(strings.TrimLeft(s.rest, "0123456789")) }

func (s *scanner) digits(minDigits, maxDigits int) int {
	count := min(s.countDigits(), maxDigits)
	n, err := strconv.Atoi(s.rest[:count])
	s.rest, s.failed = s.rest[count:], s.failed || err != nil || count < minDigits
	return n
}

// clock reads hours and minutes, and optional seconds.
func (s *scanner) clock(hourDigits int) time.Duration {
	hour := s.digits(1, hourDigits)
	s.expect(":")
	minute, second, nanos := s.digits(2, 2), 0, 0
	if s.skip(":") {
		second = s.digits(2, 2)
		if s.skip(".,") {
			count := s.countDigits()
			nanos, _ = strconv.Atoi((s.rest[:count] + "000000000")[:9])
			s.rest = s.rest[count:]
		}
	}
	s.failed = s.failed || minute > 59 || second > 59
	return time.Duration((hour*60+minute)*60+second)*time.Second + time.Duration(nanos)
}

// offset reads an optional offset from UTC, in seconds.
func (s *scanner) offset() (seconds int, found bool) {
	s.skip(" ")
	if s.rest == "Z" || s.rest == "z" || s.rest == "UTC" {
		s.rest = ""
		return 0, true
	}
	negative := strings.HasPrefix(s.rest, "-")
	if !s.skip("+-") {
		return 0, false
	}
	for unit := 3600; unit > 0 && (unit == 3600 || s.rest != ""); unit /= 60 {
		s.skip(":")
		seconds += unit * s.digits(2, 2)
	}
	s.failed = s.failed || seconds > 18*3600
	if negative {
		seconds = -seconds
	}
	return seconds, true
}
