package coerce

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A SQLite column can store any value. Its affinity only decides whether numeric-looking values are converted to a
// 64-bit integer or a float, which can lose digits.

var errNaN = errors.New("would store NaN as null")

// toUntyped converts for a column that stores a parameter as it is.
func toUntyped(c *Column, v value) (any, bool, error) {
	if n, ok := v.integer(); ok {
		return v.int64Param(n), false, nil
	}
	if v.Type != Float {
		return toText(c, v)
	}
	f, ok := v.data.(float64)
	if !ok {
		f, _ = strconv.ParseFloat(v.numberText(), 64) // the text of a float32
	}
	if math.IsNaN(f) {
		return nil, false, errNaN
	}
	return f, false, nil
}

// asNumber returns the number that SQLite would convert a value to.
func asNumber(v value) (n number, text string, ok bool) {
	if v.Type != Integer && v.Type != Float && v.Type != Decimal && v.Type != String {
		return number{}, "", false
	}
	text = v.numberText()
	n, ok = parseNumber(text)
	return n, strings.TrimSpace(text), ok
}

func toNumeric(c *Column, v value) (any, bool, error) {
	if v.Type == Integer {
		return toUntyped(c, v)
	}
	n, text, ok := asNumber(v)
	if !ok {
		return toUntyped(c, v)
	}
	if whole, err := strconv.ParseInt(n.String(), 10, 64); err == nil {
		return whole, false, nil
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && n.isFloat(f, 64) {
		return f, false, nil
	}
	return nil, false, fmt.Errorf("would round %.60s to a float; a column of type TEXT keeps every digit", text)
}

func toReal(c *Column, v value) (any, bool, error) {
	n, text, ok := asNumber(v)
	if !ok {
		return toUntyped(c, v)
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, false, outOfRange(text)
	}
	return f, !n.isFloat(f, 64), nil
}
