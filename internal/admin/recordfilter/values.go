package recordfilter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/retype"
)

// longNumber is the text of a number with more digits than a float64 holds. Only comparisons get one.
type longNumber string

// parse returns valid JSON as the values that expr works with.
func parse(text []byte, exact bool, depth int) any {
	if depth > jsontext.MaxDepth {
		return nil
	}
	switch text[0] {
	case 'n':
		return nil
	case 't', 'f':
		return text[0] == 't'
	case '"':
		content, _ := readable.Unquote(text)
		return string(content)
	case '[':
		list := []any{}
		for element := range readable.Elements(text) {
			list = append(list, parse(element, exact, depth+1))
		}
		return list
	case '{':
		object := map[string]any{}
		for name, value := range readable.Members(text) {
			if _, repeated := object[string(name)]; !repeated {
				object[string(name)] = parse(value, exact, depth+1)
			}
		}
		return object
	}
	return parseNumber(string(text), exact)
}

// parseNumber returns nil if text is not a number.
func parseNumber(text string, exact bool) any {
	hasPoint, hasExponent := false, false
	for i := range len(text) {
		switch c := text[i]; {
		case c == '.':
			hasPoint = true
		case c == 'e' || c == 'E':
			hasExponent = true
		case c-'0' > 9 && c != '-' && c != '+': // ParseFloat also knows NaN and hexadecimal numbers
			return nil
		}
	}
	if !hasPoint && !hasExponent {
		if n, err := strconv.Atoi(text); err == nil {
			return n
		}
	}
	return parseFloat(text, exact && !hasExponent)
}

func parseFloat(text string, exact bool) any {
	const floatDigits, maxDigits = 15, 2000
	switch f, err := strconv.ParseFloat(text, 64); {
	case exact && len(text) > floatDigits && len(text) <= maxDigits && !errors.Is(err, strconv.ErrSyntax):
		return longNumber(strings.Clone(text))
	case err == nil:
		return f
	}
	return nil
}

// member returns a member of an object or an element of an array, or nil.
func member(of, name any) any {
	switch of := of.(type) {
	case map[string]any:
		if name, ok := name.(string); ok {
			return of[name]
		}
	case []any:
		if i, ok := name.(int); ok {
			v, _ := element(of, i)
			return v
		}
	}
	return nil
}

// comparison returns the function for an operator, or nil if that does not compare.
func comparison(operator string) func(a, b any) bool {
	ordered := func(results ...int) func(a, b any) bool {
		return func(a, b any) bool {
			order, ok := compare(a, b)
			return ok && slices.Contains(results, order)
		}
	}
	switch operator {
	case "==":
		return equal
	case "!=":
		return func(a, b any) bool { return !equal(a, b) }
	case "<":
		return ordered(-1)
	case "<=":
		return ordered(-1, 0)
	case ">":
		return ordered(1)
	case ">=":
		return ordered(1, 0)
	case "in":
		return isIn
	}
	return nil
}

func equal(a, b any) bool {
	if order, ok := compare(a, b); ok {
		return order == 0
	}
	listA, isListA := a.([]any)
	if listB, ok := b.([]any); ok && isListA {
		return slices.EqualFunc(listA, listB, equal)
	}
	objectA, isObjectA := a.(map[string]any)
	if objectB, ok := b.(map[string]any); ok && isObjectA {
		return maps.EqualFunc(objectA, objectB, equal)
	}
	return reflect.DeepEqual(a, b)
}

func isIn(a, b any) bool {
	switch b := b.(type) {
	case []any:
		return slices.ContainsFunc(b, func(element any) bool { return equal(a, element) })
	case []int: // a range
		return slices.ContainsFunc(b, func(element int) bool { return equal(a, element) })
	case map[string]any:
		name, isString := a.(string)
		_, has := b[name]
		return has && isString
	}
	return false
}

// compare orders two numbers, times or strings. Formats differ in which of those they write as strings, so a string that holds a number
// or a time is compared as one where the other operand is.
func compare(a, b any) (order int, ok bool) {
	textA, isTextA := a.(string)
	textB, isTextB := b.(string)
	if x, ok := timeOf(a, b); ok {
		if y, ok := timeOf(b, x); ok {
			return x.Compare(y), true
		}
	}
	switch {
	case isTextA && isTextB:
		return strings.Compare(textA, textB), true
	case isTextA:
		a = parseNumber(textA, true)
	case isTextB:
		b = parseNumber(textB, true)
	}
	return compareNumbers(a, b)
}

// timeOf returns a time, a string that begins with a date, or milliseconds since 1970 that are compared with either.
func timeOf(v, other any) (time.Time, bool) {
	switch v := v.(type) {
	case time.Time:
		return v, true
	case string:
		if len(v) >= len(time.DateOnly) && v[4] == '-' && v[7] == '-' {
			return retype.ParseTime(v)
		}
	case int:
		_, ok := other.(int)
		if !ok {
			_, ok = timeOf(other, 0)
			return time.UnixMilli(int64(v)), ok
		}
	}
	return time.Time{}, false
}

func compareNumbers(a, b any) (order int, ok bool) {
	if x, ok := a.(int); ok {
		if y, ok := b.(int); ok {
			return cmp.Compare(x, y), true
		}
	}
	x, isNumberA := floatOf(a)
	y, isNumberB := floatOf(b)
	if !isNumberA || !isNumberB || x != y {
		return cmp.Compare(x, y), isNumberA && isNumberB
	}
	if a == b {
		return 0, true
	}
	exactA, isFiniteA := new(big.Rat).SetString(fmt.Sprint(a))
	exactB, isFiniteB := new(big.Rat).SetString(fmt.Sprint(b))
	if !isFiniteA || !isFiniteB {
		return 0, true
	}
	return exactA.Cmp(exactB), true
}

func floatOf(v any) (float64, bool) {
	switch v := v.(type) {
	case int:
		return float64(v), true
	case time.Duration:
		return float64(v), true
	case float64:
		return v, !math.IsNaN(v)
	case longNumber:
		f, _ := strconv.ParseFloat(string(v), 64) // beyond the range it is infinite
		return f, true
	}
	return 0, false
}
