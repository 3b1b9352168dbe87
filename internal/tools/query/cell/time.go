package cell

import (
	"bytes"
	"time"
)

// The texts of infinite times, which PostgreSQL has.
const (
	Infinity         = "infinity"
	NegativeInfinity = "-infinity"
)

const dateLength = len(time.DateOnly)

// farSeconds is beyond any time that a record can have.
const farSeconds = 1 << 56

// LooksLikeTime reports whether text begins like a date. It is cheap, and spares most text [ParseTime].
func LooksLikeTime(text []byte) bool {
	return len(text) >= dateLength && text[4] == '-' && text[7] == '-' && text[0] <= '9'
}

// ParseTime reads a date or a timestamp as ISO 8601 and SQL write them. Without an offset it is in UTC.
func ParseTime(text []byte) (t time.Time, hasOffset, ok bool) {
	if local, offset, hasOffset, ok := ParseISO(text); ok {
		return local.Add(-offset), hasOffset, true
	}
	switch string(text) {
	case Infinity:
		return time.Unix(farSeconds, 0).UTC(), true, true
	case NegativeInfinity:
		return time.Unix(-farSeconds, 0).UTC(), true, true
	}
	return t, false, false
}

// timeScanner reads the parts of a timestamp. After a mistake, failed stays set.
type timeScanner struct {
	rest   []byte
	failed bool
}

func (s *timeScanner) skip(c byte) bool {
	found := len(s.rest) > 0 && s.rest[0] == c
	if found {
		s.rest = s.rest[1:]
	}
	return found
}

func (s *timeScanner) hasDigit() bool { return len(s.rest) > 0 && s.rest[0]-'0' <= 9 }

// number reads a fixed number of digits, whose value must be at most limit.
func (s *timeScanner) number(digits, limit int) (n int) {
	for ; digits > 0 && s.hasDigit(); digits-- {
		n, s.rest = 10*n+int(s.rest[0]-'0'), s.rest[1:]
	}
	s.failed = s.failed || digits > 0 || n > limit
	return n
}

// short reads a number of one or two digits.
func (s *timeScanner) short(limit int) int {
	if len(s.rest) > 1 && s.rest[1]-'0' <= 9 {
		return s.number(2, limit)
	}
	return s.number(1, limit)
}

// clock reads HH:MM[:SS[.FRACTION]].
func (s *timeScanner) clock() time.Duration {
	d := time.Duration(s.short(23)) * time.Hour
	s.failed = !s.skip(':') || s.failed
	if d += time.Duration(s.number(2, 59)) * time.Minute; !s.skip(':') {
		return d
	}
	if d += time.Duration(s.number(2, 59)) * time.Second; s.skip('.') {
		s.failed = s.failed || !s.hasDigit()
		for unit := time.Second / 10; unit > 0 && s.hasDigit(); unit /= 10 {
			d += time.Duration(s.number(1, 9)) * unit
		}
	}
	return d
}

// offset reads Z, UTC or ±HH[[:]MM], which may follow a space.
func (s *timeScanner) offset() (d time.Duration, found bool) {
	if s.skip(' '); string(s.rest) == "UTC" {
		s.rest = nil
		return 0, true
	}
	isWest := s.skip('-')
	if !isWest && !s.skip('+') {
		return 0, s.skip('Z')
	}
	if d = time.Duration(s.number(2, 23)) * time.Hour; s.skip(':') || s.hasDigit() {
		d += time.Duration(s.number(2, 59)) * time.Minute
	}
	if isWest {
		d = -d
	}
	return d, true
}

// ParseISO returns a finite date or timestamp as it is written, and its offset.
func ParseISO(text []byte) (t time.Time, offset time.Duration, hasOffset, ok bool) {
	const maxYearDigits = 9
	s, yearDigits := timeScanner{rest: text}, bytes.IndexByte(text, '-')
	if yearDigits < 4 || yearDigits > maxYearDigits {
		return t, 0, false, false
	}
	year := s.number(yearDigits, 1e9)
	s.skip('-')
	month := s.short(12)
	s.failed = !s.skip('-') || s.failed
	day := s.short(31)
	if t = time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC); month == 0 || t.Day() != day {
		return t, 0, false, false
	}
	if s.skip('T') || s.skip(' ') {
		t = t.Add(s.clock())
		offset, hasOffset = s.offset()
	}
	return t, offset, hasOffset, !s.failed && len(s.rest) == 0
}
