package plugin

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Value is a value with its schema. Without a schema, Data has a JSON-like type: nil, bool, int64, float64, string,
// []byte, []any, map[string]any, or Decimal for numbers that would lose precision as an int64 or a float64. The zero
// Value is null; as a record's value it is a tombstone.
type Value struct {
	Schema *Schema
	Data   any
}

// IsNull reports whether the value is null.
func (v Value) IsNull() bool { return v.Data == nil }

// Field returns a struct field, or an entry of a map with string keys, and reports whether it exists. A field that
// exists may still be null.
func (v Value) Field(name string) (field Value, ok bool) {
	switch d := v.Data.(type) {
	case Struct:
		if i := v.Schema.Index(name); i >= 0 {
			return Value{Schema: v.Schema.Fields[i].Schema, Data: d[i]}, true
		}
	case map[string]any:
		if data, ok := d[name]; ok {
			if v.Schema == nil {
				return Value{Data: data}, true
			}
			return Value{Schema: v.Schema.Elem, Data: data}, true
		}
	}
	return Value{}, false
}

// Struct holds the field values of an Object, in schema order.
type Struct []any

// Entry is one entry of a map whose keys are not strings.
type Entry struct{ Key, Value any }

// Decimal is a fixed-point number with the value Unscaled / 10^Scale.
type Decimal struct {
	Unscaled *big.Int
	Scale    int
}

// ParseDecimal parses a number such as "-12.50". The scale is the number of digits after the decimal point, so
// trailing zeros are preserved.
func ParseDecimal(text string) (Decimal, error) {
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
	by := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(abs(scale-d.Scale))), nil)
	if scale >= d.Scale {
		return Decimal{Unscaled: by.Mul(by, d.Unscaled), Scale: scale}, true
	}
	rest := new(big.Int)
	quotient, _ := new(big.Int).QuoRem(d.Unscaled, by, rest)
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
