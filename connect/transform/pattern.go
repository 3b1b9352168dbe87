package transform

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// pattern is a parsed Java SimpleDateFormat pattern. Each part is a repeated pattern letter or literal text.
type pattern []part

type part struct {
	letter byte // 0 for literal text
	count  int
	text   string
}

// letters are the supported pattern letters. Names are in English, and times in UTC.
const letters = "yuMdHhkKmsSaEzZXD"

func parsePattern(text string) (pattern, error) {
	var p pattern
	for i := 0; i < len(text); {
		b := text[i]
		switch {
		case b == '\'':
			literal, n := quotedText(text[i:])
			if n == 0 {
				return nil, fmt.Errorf("pattern %.60q has an unterminated quote", text)
			}
			p = append(p, part{text: literal})
			i += n
		case b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z':
			if strings.IndexByte(letters, b) < 0 {
				return nil, fmt.Errorf("pattern %.60q: %c is not supported; use one of %s, or quoted text", text, b, letters)
			}
			n := 1
			for i+n < len(text) && text[i+n] == b {
				n++
			}
			p = append(p, part{letter: b, count: n})
			i += n
		default:
			p = append(p, part{text: string(b)})
			i++
		}
	}
	return p, nil
}

// quotedText parses a quoted literal, in which a doubled quote is an escape. n includes the quotes.
func quotedText(text string) (literal string, n int) {
	if strings.HasPrefix(text, "''") {
		return "'", 2
	}
	var out strings.Builder
	for i := 1; i < len(text); i++ {
		if text[i] != '\'' {
			out.WriteByte(text[i])
			continue
		}
		if i+1 < len(text) && text[i+1] == '\'' {
			out.WriteByte('\'')
			i++
			continue
		}
		return out.String(), i + 1
	}
	return "", 0
}

func (p pattern) format(t time.Time) string {
	var out strings.Builder
	for _, x := range p {
		if x.letter == 0 {
			out.WriteString(x.text)
			continue
		}
		if layout := x.layout(); layout != "" {
			out.WriteString(t.Format(layout))
			continue
		}
		n := map[byte]int{
			'y': t.Year(), 'u': int(t.Weekday()+6)%7 + 1, 'M': int(t.Month()), 'd': t.Day(), 'H': t.Hour(), 'h': (t.Hour()+11)%12 + 1,
			'k': (t.Hour()+23)%24 + 1, 'K': t.Hour() % 12, 'm': t.Minute(), 's': t.Second(), 'S': t.Nanosecond() / 1e6, 'D': t.YearDay(),
		}[x.letter]
		if x.letter == 'y' && x.count == 2 {
			n %= 100
		}
		fmt.Fprintf(&out, "%0*d", x.count, n)
	}
	return out.String()
}

// layout returns the Go layout for a part that is a name or a zone, and "" for a number.
func (x part) layout() string {
	switch {
	case x.letter == 'M' && x.count >= 4:
		return "January"
	case x.letter == 'M' && x.count == 3:
		return "Jan"
	case x.letter == 'E' && x.count >= 4:
		return "Monday"
	case x.letter == 'E':
		return "Mon"
	case x.letter == 'a':
		return "PM"
	case x.letter == 'z':
		return "MST"
	case x.letter == 'Z':
		return "-0700"
	case x.letter == 'X':
		return [...]string{"Z07", "Z0700", "Z07:00"}[min(x.count, 3)-1]
	}
	return ""
}

// parsedTime accumulates the fields of a time during parsing.
type parsedTime struct {
	year, month, day, hour, minute, second, ms int

	zone                  *time.Location
	twelveHour, afternoon bool // for the 12-hour clock
}

func (p pattern) parse(text string) (time.Time, error) {
	c := parsedTime{year: 1970, month: 1, day: 1, zone: time.UTC}
	rest := text
	for i, x := range p {
		ok := false
		if x.letter == 0 {
			rest, ok = strings.CutPrefix(rest, x.text)
		} else if layout := x.layout(); layout != "" {
			rest, ok = c.word(x.letter, layout, rest)
		} else {
			joined := i+1 < len(p) && p[i+1].letter != 0 && p[i+1].layout() == "" // adjacent numbers, without a separator
			rest, ok = c.number(x, rest, joined)
		}
		if !ok {
			return time.Time{}, fmt.Errorf("%.60q does not match the format", text)
		}
	}
	if c.twelveHour && c.afternoon {
		c.hour += 12
	}
	return time.Date(c.year, time.Month(c.month), c.day, c.hour, c.minute, c.second, c.ms*1e6, c.zone).UTC(), nil
}

// word parses the name or zone at the start of text.
func (pt *parsedTime) word(letter byte, layout, text string) (rest string, ok bool) {
	t, n := parsePrefix(layout, text)
	switch letter {
	case 'M':
		pt.month = int(t.Month())
	case 'a':
		pt.afternoon = t.Hour() >= 12
	case 'z', 'Z', 'X':
		pt.zone = t.Location()
	}
	return text[n:], n > 0
}

// number parses the digits at the start of text.
func (pt *parsedTime) number(x part, text string, joined bool) (rest string, ok bool) {
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	if joined {
		digits = min(digits, x.count)
	}
	n, err := strconv.Atoi(text[:digits])
	if err != nil {
		return text, false
	}
	if x.letter == 'y' && x.count <= 2 && digits == 2 { // Java's pivot in 2026; fixed, so that a replay gives the same result
		n += map[bool]int{true: 1900, false: 2000}[n > 46]
	}
	switch x.letter {
	case 'h', 'K':
		n, pt.twelveHour = n%12, true
	case 'k':
		n %= 24
	case 'D':
		pt.month = 1
	}
	if to := map[byte]*int{
		'y': &pt.year, 'M': &pt.month, 'd': &pt.day, 'D': &pt.day, 'H': &pt.hour, 'k': &pt.hour, 'h': &pt.hour, 'K': &pt.hour,
		'm': &pt.minute, 's': &pt.second, 'S': &pt.ms,
	}[x.letter]; to != nil {
		*to = n
	}
	return text[digits:], true
}

// parsePrefix parses the longest prefix of text that matches layout, and returns its length.
func parsePrefix(layout, text string) (time.Time, int) {
	for n := min(len(text), 9); n > 0; n-- {
		if t, err := time.Parse(layout, text[:n]); err == nil {
			return t, n
		}
	}
	return time.Time{}, 0
}
