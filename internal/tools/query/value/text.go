package value

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const whitespace = " \t\n\r\v\f"

var (
	errSyntax  = errors.New("invalid syntax")
	uuidText   = regexp.MustCompile(`^([0-9a-f]{8})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{12})$`)
	zonedClock = regexp.MustCompile(`^(\d\d:\d\d:\d\d)(?:(\.\d{0,5}[1-9])0*|\.0+)?(?:Z|([+-]\d\d(?::\d\d){0,2}?)(?::00)*)$`)
)

// Parse reads a value as PostgreSQL does. It refuses the rarer spellings.
func (t Type) Parse(text string) (Value, error) {
	if t.IsText() || t == Unknown {
		return OfText(text), nil
	}
	v, err := t.parse(text, strings.Trim(text, whitespace))
	switch {
	case err == nil:
		return v, nil
	case errors.Is(err, strconv.ErrRange):
		return v, fmt.Errorf("%.40q is out of range for %s", text, t)
	case errors.Is(err, errSyntax) || errors.Is(err, strconv.ErrSyntax):
		return v, fmt.Errorf("%.40q is not a valid %s%s", text, t, t.example())
	}
	return v, err
}

func (t Type) example() string {
	switch {
	case t.IsInstant():
		return "; write one such as '2026-05-17', '2026-05-17 10:05' or '2026-05-17T10:05:00+02:00', or use strptime or to_time"
	case t == Interval:
		return "; write one such as '1 day 2 hours' or '01:30:00'"
	}
	return ""
}

func (t Type) parse(text, trimmed string) (Value, error) {
	switch t {
	case Bool:
		return parseBool(strings.ToLower(trimmed))
	case Int2, Int4, Int8:
		n, err := strconv.ParseInt(trimmed, 10, t.Bits())
		return OfInt(n), err
	case Numeric:
		return parseNumeric(trimmed)
	case Float4, Float8:
		return parseFloat(trimmed, t.Bits())
	case Date, Timestamp, TimestampTZ:
		return parseInstant(t, trimmed)
	case Time:
		return parseClock(trimmed)
	case TimeTZ:
		return parseZonedClock(trimmed)
	case Interval:
		span, err := parseSpan(text)
		return OfSpan(span), err
	case UUID:
		if parts := uuidText.FindStringSubmatch(strings.ToLower(text)); parts != nil {
			return OfText(strings.Join(parts[1:], "-")), nil
		}
		return Value{}, errSyntax
	case Bytes:
		return parseBytes(text)
	default:
		return parseJSON(t, text)
	}
}

// Bits returns the size of an integer or a float.
func (t Type) Bits() int {
	switch t {
	case Int2:
		return 16
	case Int4, Float4:
		return 32
	default:
		return 64
	}
}

// parseZonedClock drops the zeros that PostgreSQL does not show.
func parseZonedClock(text string) (Value, error) {
	parts := zonedClock.FindStringSubmatch(text)
	if parts == nil {
		return Value{}, errSyntax
	}
	return OfText(parts[1] + parts[2] + cmp.Or(parts[3], "+00")), nil
}

func parseBool(word string) (Value, error) {
	begins := func(whole string) bool { return word != "" && strings.HasPrefix(whole, word) }
	switch {
	case begins("true"), begins("yes"), word == "on", word == "1":
		return OfBool(true), nil
	case begins("false"), begins("no"), word == "of", word == "off", word == "0":
		return OfBool(false), nil
	}
	return Value{}, errSyntax
}

func parseFloat(text string, bits int) (Value, error) {
	f, err := strconv.ParseFloat(text, bits)
	if strings.ContainsAny(text, "_xX") {
		return Value{}, errSyntax
	}
	if f == 0 && err == nil {
		if mantissa, _, _ := strings.Cut(strings.ToLower(text), "e"); strings.ContainsAny(mantissa, "123456789") {
			return Value{}, strconv.ErrRange
		}
	}
	return OfFloat(f), err
}

func parseBytes(text string) (Value, error) {
	if digits, isHex := strings.CutPrefix(text, `\x`); isHex {
		if data, err := hex.DecodeString(digits); err == nil {
			return OfBytes(string(data)), nil
		}
	}
	if strings.Contains(text, `\`) {
		return Value{}, errSyntax
	}
	return OfBytes(text), nil
}

// Format returns a value that is not null as PostgreSQL casts it to text.
func (t Type) Format(v Value) (string, error) {
	switch t {
	case Bool:
		return strconv.FormatBool(v.Int != 0), nil
	case Int2, Int4, Int8:
		return strconv.FormatInt(v.Int, 10), nil
	case Numeric:
		return formatNumeric(v.Text), nil
	case Float4, Float8:
		return formatFloat(v.AsFloat(), t.Bits()), nil
	case Date:
		return FormatInstant(v, time.DateOnly), nil
	case Timestamp:
		return FormatInstant(v, time.DateTime+".999999"), nil
	case TimestampTZ:
		return FormatInstant(v, time.DateTime+".999999-07"), nil
	case Time:
		return formatClock(uint64(v.Int)), nil
	case Interval:
		return v.AsSpan().String(), nil
	case Bytes:
		return `\x` + hex.EncodeToString([]byte(v.Text)), nil
	case JSONB:
		text, err := AppendJSONB(nil, []byte(v.Text))
		return string(text), err
	case Mixed, Encoded, Collection:
		return JSONText(JSON, []byte(v.Text))
	default:
		return v.Text, nil
	}
}

func formatFloat(f float64, bits int) string {
	if math.IsInf(f, 0) {
		return strings.TrimPrefix(strconv.FormatFloat(f, 'f', 0, bits), "+") + "inity"
	}
	scientific, plainDigits := strconv.FormatFloat(f, 'e', -1, bits), 15
	if bits == 32 {
		plainDigits = 6
	}
	_, suffix, _ := strings.Cut(scientific, "e")
	if exponent, _ := strconv.Atoi(suffix); exponent < -4 || exponent >= plainDigits {
		return scientific
	}
	return strconv.FormatFloat(f, 'f', -1, bits)
}
