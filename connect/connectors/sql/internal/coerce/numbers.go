package coerce

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// number is a finite number in decimal form: 0.digits times 10 to the power of point. digits
// neither begins nor ends with a zero, so that equal numbers are equal structs.
type number struct {
	negative bool
	digits   string
	point    int
}

// maxExponent is beyond what any column holds, and keeps a short text from becoming a huge one.
const maxExponent = 200_000

// parseNumber reads text such as -12.50 or 1e3.
func parseNumber(text string) (n number, ok bool) {
	text = strings.Trim(text, " \t\n\v\f\r")
	if text != "" && (text[0] == '-' || text[0] == '+') {
		n.negative, text = text[0] == '-', text[1:]
	}
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, err := strconv.ParseInt(text[i+1:], 10, 32) // the nearest if it is out of range
		if errors.Is(err, strconv.ErrSyntax) {
			return number{}, false
		}
		n.point, text = int(max(-maxExponent, min(exponent, maxExponent))), text[:i]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	all := whole + fraction
	if all == "" || strings.Trim(all, "0123456789") != "" {
		return number{}, false
	}
	significant := strings.TrimLeft(all, "0")
	if significant == "" {
		return number{}, true
	}
	n.point += len(significant) - len(fraction)
	n.digits = strings.TrimRight(significant, "0")
	return n, true
}

// scale is the count of digits that the number needs after the point. It is negative for
// multiples of ten.
func (n number) scale() int { return len(n.digits) - n.point }

// String returns the number without an exponent.
func (n number) String() string {
	sign := ""
	if n.negative {
		sign = "-"
	}
	switch {
	case n.digits == "":
		return "0"
	case n.scale() <= 0:
		return sign + n.digits + strings.Repeat("0", -n.scale())
	case n.point <= 0:
		return sign + "0." + strings.Repeat("0", -n.point) + n.digits
	}
	return sign + n.digits[:n.point] + "." + n.digits[n.point:]
}

// isFloat reports whether the number is the shortest decimal form of a float.
func (n number) isFloat(f float64, width int) bool {
	var buffer [32]byte
	shortest, ok := parseNumber(string(strconv.AppendFloat(buffer[:0], f, 'e', -1, width)))
	return ok && shortest == n
}

// integer returns an integer or a boolean as an int64.
func (v value) integer() (int64, bool) {
	switch x := v.data.(type) {
	case int64:
		return x, true
	case int32:
		return int64(x), true
	case int16:
		return int64(x), true
	case int8:
		return int64(x), true
	case bool:
		if x {
			return 1, true
		}
		return 0, true
	}
	return 0, false
}

// int64Param returns n as a parameter. It avoids an allocation if the value is already an int64.
func (v value) int64Param(n int64) any {
	if _, same := v.data.(int64); same {
		return v.data
	}
	return n
}

// numberText returns a number, a boolean or a string as text. A float has its shortest decimal form.
func (v value) numberText() string {
	switch x := v.data.(type) {
	case string:
		return x
	case float64:
		return FormatFloat(x, 64)
	case float32:
		return FormatFloat(float64(x), 32)
	case plugin.Decimal:
		return x.String()
	}
	n, _ := v.integer()
	return strconv.FormatInt(n, 10)
}

// FormatFloat returns the shortest decimal form of a float of 32 or 64 bits, as PostgreSQL reads it.
func FormatFloat(f float64, width int) string {
	var buffer [32]byte
	return string(appendFloat(buffer[:0], f, width))
}

func appendFloat(out []byte, f float64, width int) []byte {
	switch size := math.Abs(f); {
	case math.IsInf(f, 1):
		return append(out, "Infinity"...)
	case math.IsInf(f, -1):
		return append(out, "-Infinity"...)
	case size != 0 && (size < 1e-7 || size >= 1e21):
		return strconv.AppendFloat(out, f, 'e', -1, width)
	}
	return strconv.AppendFloat(out, f, 'f', -1, width)
}

// nonFinite reads the names of NaN and the infinities.
func nonFinite(text string) (float64, bool) {
	f, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return f, err == nil && (math.IsNaN(f) || math.IsInf(f, 0))
}

func notANumber(text string) error {
	return fmt.Errorf("takes finite numbers, not %.60q; a column of a text type accepts any value", text)
}

func outOfRange(text string) error {
	return fmt.Errorf("cannot hold %.60s, which is out of its range; give the column a wider type", text)
}

func wouldRound(text string) error {
	return fmt.Errorf("would round %.60s; give the column a type with more digits after the point", text)
}

func (c *Column) inRange(n int64) bool {
	return n >= c.min && (n < 0 || uint64(n) <= c.max) || n == 0 // YEAR also allows 0
}

func toInteger(c *Column, v value) (any, bool, error) {
	if n, ok := v.integer(); ok && c.inRange(n) {
		return v.int64Param(n), false, nil
	}
	text := v.numberText()
	n, ok := parseNumber(text)
	switch {
	case !ok:
		return c.integerFromText(v)
	case n.scale() > 0:
		return nil, false, wouldRound(text)
	}
	if small, err := strconv.ParseInt(n.String(), 10, 64); err == nil && c.inRange(small) {
		return small, false, nil
	}
	if large, err := strconv.ParseUint(n.String(), 10, 64); err == nil && large > math.MaxInt64 && large <= c.max {
		return large, false, nil
	}
	return nil, false, outOfRange(text)
}

// integerFromText converts text that is not a number. TINYINT(1) is the BOOLEAN of MySQL.
func (c *Column) integerFromText(v value) (any, bool, error) {
	if strings.HasPrefix(c.Declared, "tinyint(1)") {
		return toBoolean(c, v)
	}
	return nil, false, notANumber(v.numberText())
}

// The limits of DECIMAL in MySQL.
const (
	maxMySQLPrecision = sqltypes.MaxMySQLPrecision
	maxMySQLScale     = sqltypes.MaxMySQLScale
)

// toDecimal takes a short cut for a small decimal that fits a column with limits.
func toDecimal(c *Column, v value) (any, bool, error) {
	if d, ok := v.data.(plugin.Decimal); ok && c.scaled && c.database == PostgreSQL && d.Unscaled != nil && d.Unscaled.IsInt64() {
		var buffer [20]byte
		digits, negative := strings.CutPrefix(string(strconv.AppendInt(buffer[:0], d.Unscaled.Int64(), 10)), "-")
		n := number{negative, strings.TrimRight(digits, "0"), len(digits) - d.Scale}
		if n.scale() <= c.scale && n.point <= c.precision-c.scale {
			return n.String(), false, nil
		}
	}
	return toAnyDecimal(c, v)
}

func toAnyDecimal(c *Column, v value) (any, bool, error) {
	text := v.numberText()
	n, ok := parseNumber(text)
	switch {
	case !ok:
		return c.decimalFromText(text)
	case c.database.isMySQL() && (n.scale() > maxMySQLScale || max(n.point, 0)+max(n.scale(), 0) > maxMySQLPrecision):
		if n.scale() > c.scale || n.point > c.precision-c.scale { // MariaDB allows a few more digits after the point
			return nil, false, fmt.Errorf("has too few digits for %.60s; DOUBLE takes the nearest value, and LONGTEXT keeps all", text)
		}
	case n.digits != "" && c.scaled && n.scale() > c.scale:
		return nil, false, wouldRound(text)
	case n.digits != "" && c.scaled && n.point > c.precision-c.scale:
		return nil, false, outOfRange(text)
	case c.base == "numeric" && !c.scaled: // it keeps the zeros of 1.50
		return text, false, nil
	}
	return n.String(), false, nil
}

// decimalFromText converts text that is not a plain number: PostgreSQL has NaN and Infinity, and writes
// money as $1,234.50.
func (c *Column) decimalFromText(text string) (any, bool, error) {
	if f, ok := nonFinite(text); ok && c.base == "numeric" {
		return FormatFloat(f, 64), false, nil
	}
	if c.base != "money" || !strings.ContainsAny(text, "0123456789") {
		return nil, false, notANumber(text)
	}
	after := text[strings.LastIndexByte(text, '.')+1:]
	if len(after) < len(text) && len(after)-len(strings.TrimLeft(after, "0123456789")) > c.scale {
		return nil, false, wouldRound(text)
	}
	return text, false, nil
}

func toFloat(c *Column, v value) (any, bool, error) {
	if f, ok := v.data.(float64); ok && c.precision == 64 && !c.scaled && f-f == 0 {
		return v.data, false, nil
	}
	text := v.numberText()
	n, ok := parseNumber(text)
	if !ok {
		if f, ok := nonFinite(text); ok && c.database == PostgreSQL {
			return f, false, nil
		}
		return nil, false, notANumber(text)
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(text), c.precision)
	if err != nil {
		return nil, false, outOfRange(text)
	}
	return f, !n.isFloat(f, c.precision) || c.scaled && n.scale() > c.scale, nil
}

func toBoolean(_ *Column, v value) (any, bool, error) {
	if v.Type == Boolean {
		return v.data, false, nil
	}
	text := v.numberText()
	word := strings.ToLower(strings.TrimSpace(text))
	if n, ok := parseNumber(text); ok {
		word = n.String()
	}
	switch word {
	case "1", "t", "true", "y", "yes", "on":
		return true, false, nil
	case "0", "f", "false", "n", "no", "off":
		return false, false, nil
	}
	return nil, false, fmt.Errorf("takes true, false, 1 and 0, not %.60q", text)
}

// toBits converts for MySQL's BIT, which is an unsigned number. Bytes are big-endian.
func toBits(c *Column, v value) (any, bool, error) {
	raw, ok := v.data.([]byte)
	if !ok {
		return toInteger(c, v)
	}
	var n uint64
	for _, b := range raw {
		if n>>56 != 0 || n<<8|uint64(b) > c.max {
			return nil, false, outOfRange(fmt.Sprintf("%#.30x", raw))
		}
		n = n<<8 | uint64(b)
	}
	return n, false, nil
}

// toBitString converts for PostgreSQL's bit. The server also rejects a string of the wrong length, but does not name the column.
func toBitString(c *Column, v value) (any, bool, error) {
	text := v.numberText()
	if n := int64(len(text)); c.chars > 0 && strings.Trim(text, "01") == "" && (n > c.chars || c.padded && n < c.chars) {
		return nil, false, fmt.Errorf("holds %d bits, and the value has %d", c.chars, n)
	}
	return text, false, nil
}
