package datafile

import (
	"strings"
	"unicode/utf8"
)

const minusSign = "\u2212"

// appendNumber appends a number with the given decimal mark as JSON, with all its digits. Codes that a number would change are
// none: 007, +4930123 and 12E3.
func appendNumber(dst []byte, text string, mark byte) ([]byte, bool) {
	text, isNegative := cutMinus(text)
	if isNegative {
		dst = append(dst, '-')
	}
	whole, rest := cutDigits(text)
	if whole == "" && (rest == "" || rest[0] != mark) || len(whole) > 1 && whole[0] == '0' {
		return dst, false
	}
	if dst = append(dst, whole...); whole == "" {
		dst = append(dst, '0')
	} else if len(whole) <= 3 && whole != "0" {
		dst, rest = appendGroups(dst, rest, mark)
	}
	hasFraction := rest != "" && rest[0] == mark
	if hasFraction {
		var fraction string
		if fraction, rest = cutDigits(rest[1:]); fraction == "" {
			return dst, false
		}
		dst = append(append(dst, '.'), fraction...)
	}
	return append(dst, rest...), rest == "" || isExponent(rest, hasFraction)
}

// cutMinus removes the sign of a negative number, also as typesetters and accountants write it.
func cutMinus(text string) (string, bool) {
	for _, sign := range [...][2]string{{"-", ""}, {minusSign, ""}, {"(", ")"}, {"", "-"}} {
		if rest, found := strings.CutPrefix(text, sign[0]); found && strings.HasSuffix(rest, sign[1]) {
			return rest[:len(rest)-len(sign[1])], true
		}
	}
	return text, false
}

// appendGroups appends the groups of three digits that text begins with, which all have the same character before them. A plain
// space counts only before a fraction, since phone numbers have it too.
func appendGroups(dst []byte, text string, mark byte) (_ []byte, rest string) {
	first, size := utf8.DecodeRuneInString(text)
	if first == rune(mark) || !strings.ContainsRune(".,'’\u00a0\u202f ", first) || first == ' ' && strings.IndexByte(text, mark) < 0 {
		return dst, text
	}
	for separator := text[:size]; strings.HasPrefix(text, separator); text = rest {
		var group string
		if group, rest = cutDigits(text[size:]); len(group) != 3 {
			break
		}
		dst = append(dst, group...)
	}
	return dst, text
}

// isExponent reports whether text is an exponent as programs write it, which has a sign or follows a fraction.
func isExponent(text string, hasFraction bool) bool {
	if len(text) < 2 || text[0] != 'e' && text[0] != 'E' {
		return false
	}
	hasSign := text[1] == '+' || text[1] == '-'
	if text = text[1:]; hasSign {
		text = text[1:]
	}
	digits, rest := cutDigits(text)
	return (hasSign || hasFraction) && digits != "" && len(digits) <= 3 && rest == ""
}

func cutDigits(text string) (digits, rest string) {
	n := 0
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return text[:n], text[n:]
}
