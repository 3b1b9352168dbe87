package data

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Decimal is a fixed-point number with the value Unscaled / 10^Scale. The zero Decimal is 0.
//
// Methods never modify a Decimal, so copies may share Unscaled. Compare numbers with Cmp or Equal: == compares pointers.
type Decimal struct {
	Unscaled *big.Int
	Scale    int
}

// ParseDecimal parses a number such as "-12.50". The scale is the number of digits after the decimal point, so
// trailing zeros are preserved.
func ParseDecimal(text string) (Decimal, error) {
	if d, ok := parseShortDecimal(text); ok {
		return d, nil
	}
	return parseAnyDecimal(text)
}

// parseShortDecimal parses a plain number whose digits fit an int64, which is several times faster than math/big.
func parseShortDecimal(text string) (Decimal, bool) {
	digits, negative := strings.CutPrefix(text, "-")
	if digits == "" || digits == "." || len(digits) > 18 {
		return Decimal{}, false
	}
	n, point := int64(0), -1
	for i := range len(digits) {
		switch c := digits[i]; {
		case c-'0' <= 9:
			n = n*10 + int64(c-'0')
		case c == '.' && point < 0:
			point = i
		default:
			return Decimal{}, false
		}
	}
	if negative {
		n = -n
	}
	if point < 0 {
		return NewDecimal(n, 0), true
	}
	return NewDecimal(n, len(digits)-1-point), true
}

func parseAnyDecimal(text string) (Decimal, error) {
	number, exponent, scientific := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(number, ".")
	unscaled, ok := new(big.Int).SetString(whole+fraction, 10)
	if !ok || strings.ContainsAny(fraction, "+-_") || strings.Contains(whole, "_") {
		return Decimal{}, fmt.Errorf("%.40q is not a decimal number", text)
	}
	d := Decimal{Unscaled: unscaled, Scale: len(fraction)}
	if !scientific {
		return d, nil
	}
	shift, err := strconv.Atoi(exponent)
	if err != nil || shift < -maxDigits || shift > maxDigits {
		return Decimal{}, fmt.Errorf("%.40q is not a decimal number", text)
	}
	d.Scale -= shift
	if d.Scale < 0 {
		d, _ = d.Rescale(0)
	}
	return d, nil
}

// maxDigits bounds exponents, so that a short input cannot allocate a huge number.
const maxDigits = 10_000

// Rescale returns the number with the given scale. Excess digits are truncated; exact reports whether all of them
// were zero.
func (d Decimal) Rescale(scale int) (rescaled Decimal, exact bool) {
	by := powerOfTen(abs(scale - d.Scale))
	if scale >= d.Scale {
		return Decimal{Unscaled: by.Mul(by, d.unscaled()), Scale: scale}, true
	}
	rest := new(big.Int)
	quotient, _ := new(big.Int).QuoRem(d.unscaled(), by, rest)
	return Decimal{Unscaled: quotient, Scale: scale}, rest.Sign() == 0
}

// String formats the number without an exponent.
func (d Decimal) String() string {
	if d.Unscaled == nil {
		return "0"
	}
	if d.Scale <= 0 {
		plain, _ := d.Rescale(0)
		return plain.Unscaled.String()
	}
	digits, sign := new(big.Int).Abs(d.Unscaled).String(), ""
	if d.Unscaled.Sign() < 0 {
		sign = "-"
	}
	if missing := d.Scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	point := len(digits) - d.Scale
	return sign + digits[:point] + "." + digits[point:]
}

func abs(n int) int {
	if n < 0 {
		return -n
	}
	return n
}

// MarshalText returns the number as String does. In JSON it is a string, which no reader rounds.
func (d Decimal) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText parses the number as ParseDecimal does.
func (d *Decimal) UnmarshalText(text []byte) error {
	parsed, err := ParseDecimal(string(text))
	if err == nil {
		*d = parsed
	}
	return err
}

// UnmarshalJSON reads a JSON number, a string that holds one, or an object with the fields of Decimal.
func (d *Decimal) UnmarshalJSON(text []byte) error {
	switch {
	case string(text) == "null":
		return nil
	case len(text) > 0 && text[0] == '{':
		return unmarshalFields(d, text)
	case len(text) > 1 && text[0] == '"':
		text = text[1 : len(text)-1]
	}
	return d.UnmarshalText(text)
}

// maxScale bounds the scale of an object, for the same reason as maxDigits.
const maxScale = 1 << 17

// unmarshalFields refuses other objects, such as Debezium's {"scale":2,"value":"BOI="}, which would be read as zero.
func unmarshalFields(d *Decimal, text []byte) error {
	type fields Decimal
	var f fields
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&f); err != nil {
		return fmt.Errorf("%.40q is not a decimal number; read the records of connectors with rows.Serde: %w", text, err)
	}
	if f.Scale < -maxScale || f.Scale > maxScale {
		return fmt.Errorf("the scale %d of a decimal is beyond the limit of %d", f.Scale, maxScale)
	}
	*d = Decimal(f)
	return nil
}
