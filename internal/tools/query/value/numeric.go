package value

import (
	"errors"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// Decimal is a numeric. Its scale is the negative of its exponent, and PostgreSQL's results depend on it.
type Decimal = apd.Decimal

// MaxDigits bounds the digits of a numeric on each side of its point.
const MaxDigits = 10_000

// ErrOverflow is the error for a numeric with more digits.
var ErrOverflow = errors.New("a numeric has more than 10,000 digits before or after its point")

// The form of a numeric begins with one of these, and unless it is zero, with three characters for the place of its point.
const (
	negative   = '1'
	zero       = '2'
	positive   = '3'
	headLength = 4
	pointBias  = 1 << 17
)

// OfDecimal returns the form of a numeric: its sign, the place of its point, its digits without the zeros at either end, and a space for each
// digit of its scale. The bytes are in the order of the numbers, and the collation RTRIM ignores the spaces, so 1.5 equals 1.50.
func OfDecimal(d *Decimal) (Value, error) {
	digits := d.Coeff.Append(make([]byte, 0, 40), 10)
	return encode(d.Negative, digits, len(digits)+int(d.Exponent), max(-int(d.Exponent), 0))
}

// encode takes the number 0.DIGITS × 10^point.
func encode(isNegative bool, digits []byte, point, scale int) (Value, error) {
	for ; len(digits) > 0 && digits[0] == '0'; point-- {
		digits = digits[1:]
	}
	for len(digits) > 0 && digits[len(digits)-1] == '0' {
		digits = digits[:len(digits)-1]
	}
	if len(digits) > 0 && point > MaxDigits || scale > MaxDigits {
		return Value{}, ErrOverflow
	}
	form := make([]byte, 0, 64)
	switch {
	case len(digits) == 0:
		form = append(form, zero)
	case isNegative: // all is inverted, and a shorter number follows those that begin like it
		form = appendHead(form, negative, pointBias-point)
		for _, digit := range digits {
			form = append(form, '9'-digit+'0')
		}
		form = append(form, '~')
	default:
		form = append(appendHead(form, positive, pointBias+point), digits...)
	}
	for range scale {
		form = append(form, ' ')
	}
	return OfText(string(form)), nil
}

func appendHead(form []byte, sign byte, n int) []byte {
	return append(form, sign, '0'+byte(n>>12), '0'+byte(n>>6&63), '0'+byte(n&63))
}

// decode is the inverse of [encode]. The digits are appended to a buffer.
func decode(form string, digits []byte) (isNegative bool, _ []byte, point, scale int) {
	trimmed := strings.TrimRight(form, " ")
	if scale = len(form) - len(trimmed); form[0] == zero {
		return false, digits, 0, scale
	}
	point = int(form[1]-'0')<<12 | int(form[2]-'0')<<6 | int(form[3]-'0') - pointBias
	if form[0] == positive {
		return false, append(digits, trimmed[headLength:]...), point, scale
	}
	for _, digit := range []byte(trimmed[headLength : len(trimmed)-1]) {
		digits = append(digits, '9'-digit+'0')
	}
	return true, digits, -point, scale
}

// AsDecimal returns the numeric of a form.
func (v Value) AsDecimal() *Decimal {
	isNegative, digits, point, scale := decode(v.Text, make([]byte, 0, 40))
	for len(digits) < point+scale {
		digits = append(digits, '0')
	}
	d := &Decimal{Negative: isNegative, Exponent: int32(-scale)}
	if len(digits) > 19 {
		d.Coeff.SetString(string(digits), 10)
		return d
	}
	var n uint64
	for _, digit := range digits {
		n = 10*n + uint64(digit-'0')
	}
	d.Coeff.SetUint64(n)
	return d
}

func formatNumeric(form string) string {
	isNegative, digits, point, scale := decode(form, nil)
	all := strings.Repeat("0", max(1-point, 0)) + string(digits) + strings.Repeat("0", point+scale-len(digits))
	text := all[:len(all)-scale]
	if scale > 0 {
		text += "." + all[len(all)-scale:]
	}
	if isNegative {
		return "-" + text
	}
	return text
}

func parseNumeric(text string) (Value, error) {
	rest, isNegative := strings.CutPrefix(text, "-")
	if !isNegative {
		rest = strings.TrimPrefix(rest, "+")
	}
	digits, point, exponent := make([]byte, 0, 40), -1, int64(0)
	if i := strings.IndexAny(rest, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(rest[i+1:], 10, 32); err != nil {
			return Value{}, errSyntax
		}
		rest = rest[:i]
	}
	for _, c := range []byte(rest) {
		switch {
		case '0' <= c && c <= '9':
			digits = append(digits, c)
		case c == '.' && point < 0:
			point = len(digits)
		default:
			return Value{}, errSyntax
		}
	}
	if len(digits) == 0 {
		return Value{}, errSyntax
	} else if point < 0 {
		point = len(digits)
	}
	point += int(exponent)
	return encode(isNegative, digits, point, max(len(digits)-point, 0))
}
