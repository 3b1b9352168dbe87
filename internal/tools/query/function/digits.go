package function

import (
	"regexp"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// numberFormat matches the usual formats of numbers. Its groups are FM, a text before the number, the digits before the point, those after it,
// and a text after the number.
var numberFormat = regexp.MustCompile(`^(FM|fm|)(\$?)([09](?:[09,G]*[09])?)(?:[.D]([09]+))?([ %]*)$`)

func (c *Catalog) formatNumber(d decimal, format string) string {
	parts := numberFormat.FindStringSubmatch(format)
	if parts == nil || len(format) > maxScale {
		c.fail("%.40q is not supported as the format of a number; write one such as '990.00' or 'FM$9,999.99%%'", format)
		return ""
	}
	isBare, before, wholeFormat, fractionFormat, after := parts[1] != "", parts[2], parts[3], parts[4], parts[5]
	d = rescale(d, int64(len(fractionFormat)), halfUp)
	whole, fraction, _ := strings.Cut(new(value.Decimal).Abs(d).Text('f'), ".")
	places := strings.Count(wholeFormat, "9") + strings.Count(wholeFormat, "0")
	if len(whole) > places {
		whole, fraction = strings.Repeat("#", places), strings.Repeat("#", len(fraction))
	} else if isBare {
		fraction = fraction[:max(len(strings.TrimRight(fraction, "0")), strings.LastIndex(fractionFormat, "0")+1)]
	}
	if whole == "0" && fraction != "" {
		whole = ""
	}
	number := placeDigits(whole, wholeFormat)
	if d.Sign() < 0 {
		number = "-" + number
	}
	if !isBare {
		number = strings.Repeat(" ", 1+len(wholeFormat)-len(number)) + number
	}
	if fractionFormat != "" {
		number += "." + fraction
	}
	return before + number + after
}

// placeDigits fills a format from its right, until neither a digit nor a 0 of the format is left.
func placeDigits(digits, format string) string {
	placed, i := []byte(format), len(format)
	for i > 0 && (digits != "" || strings.Contains(format[:i], "0")) {
		switch i--; {
		case format[i] == ',' || format[i] == 'G':
			placed[i] = ','
		case digits == "":
			placed[i] = '0'
		default:
			placed[i], digits = digits[len(digits)-1], digits[:len(digits)-1]
		}
	}
	return string(placed[i:])
}
