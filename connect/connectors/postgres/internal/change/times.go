package change

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

const (
	second = int64(1_000_000) // in microseconds, the server's unit
	day    = 24 * 60 * 60 * second

	// The values for infinity and -infinity, in microseconds.
	latest   = int64(math.MaxInt64)
	earliest = int64(math.MinInt64)

	// The same in milliseconds, as the Java driver has them.
	latestMillis   = 9223372036825200000
	earliestMillis = -9223372036832400000
)

// sinceEpoch returns a Unix time with perMicro units per microsecond. The ends of the range represent infinity.
func sinceEpoch(at time.Time, perMicro int64) (int64, error) {
	first, last := earliest/perMicro, latest/perMicro
	switch {
	case at.UnixMilli() == latestMillis:
		return last * perMicro, nil
	case at.UnixMilli() == earliestMillis:
		return first * perMicro, nil
	case !at.After(time.UnixMicro(first)) || !at.Before(time.UnixMicro(last)):
		return 0, fmt.Errorf("the year %d is out of range for a timestamp of this precision; set time.precision.mode=isostring", at.Year())
	}
	return at.UnixMicro() * perMicro, nil
}

// time returns the codec for a date or time type.
func (f *Format) time(name string, modifier int32) (codec, bool) {
	digits := fractionDigits(modifier)
	switch name {
	case "date":
		return f.date(), true
	case "time":
		return f.clock(digits), true
	case "timestamp":
		return f.timestamp(digits), true
	case "timestamptz":
		x := f.text("io.debezium.time.ZonedTimestamp")
		x.zero, x.read = "1970-01-01T00:00:00Z", func(text string) (any, error) { return zoned(text, int(digits)) }
		return x, true
	case "timetz":
		x := f.text(ZonedTimeName)
		x.zero, x.read = "00:00:00Z", zonedClock
		return x, true
	case "interval":
		return f.interval(), true
	}
	return codec{}, false
}

// fractionDigits returns the number of digits after the seconds in a type with a modifier.
func fractionDigits(modifier int32) int32 {
	if modifier < 0 {
		return 6
	}
	return modifier
}

func (f *Format) date() codec {
	switch f.Times {
	case "connect":
		return codec{schema: named(plugin.Int32, plugin.DateName), zero: time.Unix(0, 0).UTC(), read: func(text string) (any, error) {
			days, err := parseDate(text)
			return time.Unix(days*86400, 0).UTC(), err
		}}
	case "isostring":
		return codec{schema: named(plugin.String, "io.debezium.time.IsoDate"), zero: "1970-01-01Z", read: func(text string) (any, error) {
			days, err := parseDate(text)
			return isoDate(time.Unix(days*86400, 0).UTC()) + "Z", err
		}}
	}
	return codec{schema: named(plugin.Int32, "io.debezium.time.Date"), zero: int32(0), read: func(text string) (any, error) {
		days, err := parseDate(text)
		return int32(days), err
	}}
}

// clock returns the codec for a time of day.
func (f *Format) clock(digits int32) codec {
	long := func(name string, unit func(micros int64) int64) codec {
		return codec{schema: named(plugin.Int64, name), zero: int64(0), read: func(text string) (any, error) {
			micros, err := parseClock(text)
			return unit(micros), err
		}}
	}
	switch {
	case f.Times == "connect":
		return codec{schema: named(plugin.Int32, plugin.TimeName), zero: time.Unix(0, 0).UTC(), read: func(text string) (any, error) {
			micros, err := parseClock(text)
			return time.UnixMilli(micros / 1000).UTC(), err
		}}
	case f.Times == "isostring":
		return codec{schema: named(plugin.String, "io.debezium.time.IsoTime"), zero: "00:00:00Z", read: func(text string) (any, error) {
			micros, err := parseClock(text)
			return isoClock(micros) + "Z", err
		}}
	case f.Times == "nanoseconds":
		return long("io.debezium.time.NanoTime", func(micros int64) int64 { return micros * 1000 })
	case f.Times == "adaptive" && digits <= 3:
		return codec{schema: named(plugin.Int32, "io.debezium.time.Time"), zero: int32(0), read: func(text string) (any, error) {
			micros, err := parseClock(text)
			return int32(micros / 1000), err
		}}
	}
	return long("io.debezium.time.MicroTime", func(micros int64) int64 { return micros })
}

// timestamp returns the codec for timestamp without time zone.
func (f *Format) timestamp(digits int32) codec {
	as := func(schema plugin.Schema, zero any, value func(time.Time) (any, error)) codec {
		return codec{schema: schema, zero: zero, read: func(text string) (any, error) {
			at, err := parseTimestamp(text)
			if err != nil {
				return nil, err
			}
			return value(at)
		}}
	}
	long := func(name string, value func(time.Time) (any, error)) codec {
		return as(named(plugin.Int64, name), int64(0), value)
	}
	switch {
	case f.Times == "connect":
		return as(named(plugin.Int64, plugin.TimestampName), time.Unix(0, 0).UTC(), func(at time.Time) (any, error) {
			return time.UnixMilli(at.UnixMilli()).UTC(), nil
		})
	case f.Times == "isostring":
		return as(named(plugin.String, "io.debezium.time.IsoTimestamp"), "1970-01-01T00:00:00Z", func(at time.Time) (any, error) {
			return isoDate(at) + at.Format("T15:04:05.999999Z"), nil
		})
	case f.Times == "nanoseconds":
		return long("io.debezium.time.NanoTimestamp", func(at time.Time) (any, error) { return sinceEpoch(at, 1000) })
	case f.Times != "microseconds" && digits <= 3:
		return long("io.debezium.time.Timestamp", func(at time.Time) (any, error) { return at.UnixMilli(), nil })
	}
	return long("io.debezium.time.MicroTimestamp", func(at time.Time) (any, error) { return sinceEpoch(at, 1) })
}

func floor(n, by int64) int64 {
	if n < 0 && n%by != 0 {
		return n/by - 1
	}
	return n / by
}

// parseDate returns the days since 1970.
func parseDate(text string) (int64, error) {
	switch text {
	case "infinity": // the Java driver's, in days
		return 2146033979, nil
	case "-infinity":
		return -2147472691, nil
	}
	rest, era := strings.CutSuffix(text, " BC")
	var n [3]int
	for i := range n {
		part, after, more := strings.Cut(rest, "-")
		var err error
		if n[i], err = strconv.Atoi(part); err != nil || more != (i < 2) {
			return 0, fmt.Errorf("%.40q is not a date", text)
		}
		rest = after
	}
	if era { // there is no year 0
		n[0] = 1 - n[0]
	}
	return floor(time.Date(n[0], time.Month(n[1]), n[2], 0, 0, 0, 0, time.UTC).Unix(), 86400), nil
}

// parseClock returns the microseconds since midnight.
func parseClock(text string) (int64, error) {
	bad := func() (int64, error) { return 0, fmt.Errorf("%.40q is not a time of day", text) }
	if len(text) < 8 || text[2] != ':' || text[5] != ':' || len(text) > 8 && text[8] != '.' || len(text) > 15 {
		return bad()
	}
	micros := int64(0)
	for _, part := range []struct {
		at   int
		unit int64
	}{{0, 3600 * second}, {3, 60 * second}, {6, second}} {
		a, b := text[part.at]-'0', text[part.at+1]-'0'
		if a > 9 || b > 9 {
			return bad()
		}
		micros += int64(a*10+b) * part.unit
	}
	unit := second
	for i := 9; i < len(text); i++ {
		d := text[i] - '0'
		if d > 9 {
			return bad()
		}
		unit /= 10
		micros += int64(d) * unit
	}
	return micros, nil
}

// parseTimestamp reads a time as UTC. The server's last years do not fit into an int64 of microseconds since 1970.
func parseTimestamp(text string) (time.Time, error) {
	switch text {
	case "infinity":
		return time.UnixMilli(latestMillis).UTC(), nil
	case "-infinity":
		return time.UnixMilli(earliestMillis).UTC(), nil
	}
	whole, era := strings.CutSuffix(text, " BC")
	date, clock, ok := strings.Cut(whole, " ")
	if !ok {
		clock = "00:00:00"
	}
	if era {
		date += " BC"
	}
	days, err := parseDate(date)
	if err != nil {
		return time.Time{}, err
	}
	micros, err := parseClock(clock)
	return time.Unix(days*86400, micros*1000).UTC(), err
}

// cutZone splits the UTC offset, in seconds, from a time.
func cutZone(text string) (rest string, offset int64, err error) {
	at := strings.LastIndexAny(text, "+-")
	if at < 0 {
		return text, 0, nil
	}
	for i, part := range strings.Split(text[at+1:], ":") {
		n, err := strconv.Atoi(part)
		if err != nil || i > 2 {
			return "", 0, fmt.Errorf("%.40q has no offset from UTC", text)
		}
		offset += int64(n) * []int64{3600, 60, 1}[i]
	}
	if text[at] == '-' {
		offset = -offset
	}
	return text[:at], offset, nil
}

// zoned converts a timestamptz to UTC.
func zoned(text string, digits int) (any, error) {
	if iso := zonedFromUTC(nil, text, digits); iso != nil {
		return iso, nil
	}
	return zonedFromAny(text, digits)
}

// zonedFromUTC rearranges the usual form of a timestamptz, which needs no arithmetic. It returns nil for other forms.
func zonedFromUTC(v *slab.Values, text string, digits int) any {
	const form, seconds = "0000-00-00 00:00:00.000000", len("0000-00-00 00:00:00")
	text, ok := strings.CutSuffix(text, "+00")
	if !ok || len(text) < seconds || len(text) > len(form) {
		return nil
	}
	var iso [len(form) + 1]byte
	copy(iso[:], form)
	for i := range len(text) {
		if text[i] != form[i] && (form[i] != '0' || text[i]-'0' > 9) {
			return nil
		}
		iso[i] = text[i]
	}
	end := seconds
	if digits > 0 {
		end += 1 + min(digits, 6)
	}
	iso[len("0000-00-00")], iso[end] = 'T', 'Z'
	return v.Text(iso[:end+1])
}

func zonedFromAny(text string, digits int) (any, error) {
	if strings.HasSuffix(text, "infinity") {
		return text, nil
	}
	whole, era := strings.CutSuffix(text, " BC")
	date, clock, ok := strings.Cut(whole, " ")
	offset := int64(0)
	if ok {
		var err error
		if clock, offset, err = cutZone(clock); err != nil {
			return nil, err
		}
		date += " " + clock
	}
	if era {
		date += " BC"
	}
	at, err := parseTimestamp(date)
	if err != nil {
		return nil, err
	}
	at = at.Add(-time.Duration(offset) * time.Second)
	layout := "T15:04:05Z"
	if digits > 0 {
		layout = "T15:04:05.000000"[:len("T15:04:05.")+min(digits, 6)] + "Z"
	}
	if year := at.Year(); year < 0 || year > 9999 {
		return isoDate(at) + at.Format(layout), nil
	}
	return at.Format("2006-01-02" + layout), nil
}

func zonedClock(text string) (any, error) {
	clock, offset, err := cutZone(text)
	if err != nil {
		return nil, err
	}
	micros, err := parseClock(clock)
	if micros != day || offset != 0 { // 24:00 in UTC stays
		micros -= offset * second
		micros -= floor(micros, day) * day
	}
	return isoClock(micros) + "Z", err
}

// isoDate writes a date as Java does.
func isoDate(t time.Time) string {
	switch year := t.Year(); {
	case year > 9999:
		return "+" + t.Format("2006-01-02")
	case year < 0:
		return fmt.Sprintf("-%04d-%s", -year, t.Format("01-02"))
	}
	return t.Format("2006-01-02")
}

func isoClock(micros int64) string {
	out := fmt.Sprintf("%02d:%02d:%02d", micros/(3600*second), micros/(60*second)%60, micros/second%60)
	if rest := micros % second; rest > 0 {
		out += "." + strings.TrimRight(fmt.Sprintf("%06d", rest), "0")
	}
	return out
}

// interval returns the codec for intervals. In microseconds, a month counts as 30.4375 days.
func (f *Format) interval() codec {
	if f.Intervals == "string" {
		x := f.text("io.debezium.time.Interval")
		x.zero, x.read = "P0Y0M0DT0H0M0S", func(text string) (any, error) {
			if text == "infinity" || text == "-infinity" { // from PostgreSQL 17 on
				return text, nil
			}
			s, err := parseSpan(text)
			if s.seconds = strings.TrimSuffix(s.seconds, "."); s.seconds == "" {
				s.seconds = "0"
			}
			return fmt.Sprintf("P%dY%dM%dDT%dH%dM%sS", s.whole['Y'], s.whole['m'], s.whole['D'], s.whole['H'], s.whole['M'], s.seconds), err
		}
		return x
	}
	return codec{schema: named(plugin.Int64, "io.debezium.time.MicroDuration"), zero: int64(0), read: func(text string) (any, error) {
		switch text {
		case "infinity":
			return int64(math.MaxInt64), nil
		case "-infinity":
			return int64(math.MinInt64), nil
		}
		s, err := parseSpan(text)
		if err != nil {
			return nil, err
		}
		return s.micros()
	}}
}

// micros returns the length of a span.
func (s span) micros() (int64, error) {
	fraction, err := time.ParseDuration(cmp.Or(s.seconds, "0") + "s")
	if err != nil {
		return 0, fmt.Errorf("seconds of an interval: %w", err)
	}
	const month = 2_629_800 // seconds
	seconds := (s.whole['Y']*12+s.whole['m'])*month + s.whole['D']*86400 + s.whole['H']*3600 + s.whole['M']*60
	if limit := latest/second - 60; seconds > limit || seconds < -limit {
		return 0, errors.New("the interval is too long for microseconds; set interval.handling.mode=string")
	}
	return seconds*second + fraction.Microseconds(), nil
}

// span is a parsed interval. The key m is for months, and M for minutes.
type span struct {
	whole   map[byte]int64
	seconds string
}

// parseSpan reads ISO 8601, such as P1Y2M3DT4H5M6.7S.
func parseSpan(text string) (span, error) {
	s := span{whole: map[byte]int64{}}
	rest, ok := strings.CutPrefix(text, "P")
	clock := false
	for ok && rest != "" {
		if rest[0] == 'T' {
			clock, rest = true, rest[1:]
			continue
		}
		at := strings.IndexAny(rest, "YMWDHS")
		if at < 0 {
			ok = false
			break
		}
		unit, number := rest[at], rest[:at]
		if rest = rest[at+1:]; unit == 'S' {
			s.seconds = number
			continue
		}
		n, err := strconv.ParseInt(number, 10, 64)
		if ok = err == nil; unit == 'M' && !clock {
			unit = 'm'
		}
		s.whole[unit] += n
	}
	if !ok {
		return s, fmt.Errorf("%.40q is not an interval", text)
	}
	return s, nil
}
