package verify

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

// timeReader reads the parts of a time. After one that is missing, ok is false.
type timeReader struct {
	rest []byte
	ok   bool
}

func (r *timeReader) skip(text string) bool {
	found := len(r.rest) >= len(text) && string(r.rest[:len(text)]) == text
	if found {
		r.rest = r.rest[len(text):]
	}
	return found
}

// number reads digits that follow a separator, which may be empty.
func (r *timeReader) number(separator string) (n int) {
	r.ok = r.skip(separator) && r.ok
	var digits []byte
	digits, r.rest = cutDigits(r.rest)
	r.ok = r.ok && len(digits) > 0 && len(digits) <= 12
	for _, c := range digits {
		n = 10*n + int(c-'0')
	}
	return n
}

// fraction reads the part of a second after the point, if there is one.
func (r *timeReader) fraction() (d time.Duration) {
	if !r.skip(".") {
		return 0
	}
	var digits []byte
	digits, r.rest = cutDigits(r.rest)
	r.ok = r.ok && len(digits) <= 9
	unit := time.Second
	for _, c := range digits {
		unit /= 10
		d += unit * time.Duration(c-'0')
	}
	return d
}

// clock reads hours and minutes, and optional seconds.
func (r *timeReader) clock() time.Duration {
	d := time.Duration(r.number(""))*time.Hour + time.Duration(r.number(":"))*time.Minute
	if r.skip(":") {
		d += time.Duration(r.number(""))*time.Second + r.fraction()
	}
	return d
}

// zone reads an optional offset from UTC.
func (r *timeReader) zone() (offset time.Duration) {
	negative := r.skip("-")
	if !negative && !r.skip("+") {
		r.skip("Z")
		return 0
	}
	for unit := time.Hour; unit == time.Hour || unit >= time.Second && r.skip(":"); unit /= 60 {
		offset += unit * time.Duration(r.number(""))
	}
	if negative {
		return -offset
	}
	return offset
}

// timestampForm writes a time in UTC, which is also the zone of a time without one. A date is its midnight.
func timestampForm(isDate bool) form {
	const dateLength, secondsLength = len("2006-01-02"), len("2006-01-02 15:04:05")
	return func(out, text []byte) []byte {
		if plain := bytes.TrimSuffix(text, []byte("+00")); !isDate && len(plain) >= secondsLength && plain[dateLength] == ' ' {
			if len(plain) == secondsLength {
				return append(out, plain...)
			}
			if fraction, rest := cutDigits(plain[secondsLength+1:]); plain[secondsLength] == '.' && len(rest) == 0 {
				return appendDecimal(out, false, plain[:secondsLength], bytes.TrimRight(fraction, "0"))
			}
		}
		at, ok := parseTimestamp(text)
		switch {
		case !ok:
			return append(out, text...)
		case isDate && at.Equal(at.Truncate(24*time.Hour)):
			return at.AppendFormat(out, time.DateOnly)
		}
		return at.AppendFormat(out, "2006-01-02 15:04:05.999999999")
	}
}

func parseTimestamp(text []byte) (time.Time, bool) {
	r := timeReader{text, true}
	negative := !r.skip("+") && r.skip("-")
	year, month, day := r.number(""), r.number("-"), r.number("-")
	var clock time.Duration
	if string(r.rest) != " BC" && (r.skip(" ") || r.skip("T")) {
		clock = r.clock()
	}
	if clock -= r.zone(); r.skip(" BC") {
		year = 1 - year
	} else if negative {
		year = -year
	}
	date := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	return date.Add(clock), r.ok && len(r.rest) == 0 && date.Day() == day && int(date.Month()) == month
}

// timeForm writes a time of day, and its offset unless that is 0. Without a date, another offset makes another value. MySQL's time may be
// negative, or beyond a day.
func timeForm(out, text []byte) []byte {
	r := timeReader{text, true}
	negative := r.skip("-")
	d := r.clock()
	offset := r.zone()
	if !r.ok || len(r.rest) > 0 {
		return append(out, text...)
	}
	if negative && d != 0 {
		out = append(out, '-')
	}
	out = strconv.AppendInt(append(out, "0"[:1-min(d/(10*time.Hour), 1)]...), int64(d/time.Hour), 10)
	out = time.Unix(0, int64(d%time.Hour)).UTC().AppendFormat(out, ":04:05.999999999")
	if offset == 0 {
		return out
	}
	return time.Time{}.In(time.FixedZone("", int(offset/time.Second))).AppendFormat(out, "-07:00:00")
}

// durationForm is [intervalForm], and also reads hours, minutes and seconds with colons.
func durationForm(out, text []byte) []byte {
	r, sign := timeReader{text, true}, ""
	if r.skip("-") {
		sign = "-"
	}
	if d := r.clock(); r.ok && len(r.rest) == 0 {
		text = fmt.Appendf(nil, "PT%s%d.%09dS", sign, int64(d/time.Second), int64(d%time.Second))
	}
	return intervalForm(out, text)
}

// intervalForm reads ISO 8601. Months, days and seconds stay apart, since they do not have the same length at every date.
func intervalForm(out, text []byte) []byte {
	var months, days, seconds int
	var fraction time.Duration
	r, inTime := timeReader{text, true}, false
	for r.ok = r.skip("P"); r.ok && len(r.rest) > 0; {
		inTime = r.skip("T") || inTime
		sign := 1
		if r.skip("-") {
			sign = -1
		}
		n := sign * r.number("")
		fraction += time.Duration(sign) * r.fraction()
		switch {
		case r.skip("Y"):
			months += 12 * n
		case !inTime && r.skip("M"):
			months += n
		case r.skip("D"):
			days += n
		case r.skip("H"):
			seconds += 3600 * n
		case r.skip("M"):
			seconds += 60 * n
		default:
			seconds, r.ok = seconds+n, r.skip("S") && r.ok
		}
	}
	if !r.ok {
		return append(out, text...)
	}
	if fraction < 0 {
		seconds, fraction = seconds-1, fraction+time.Second
	}
	return fmt.Appendf(out, "%d %d %d %d", months, days, seconds, fraction)
}
