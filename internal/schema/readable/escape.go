package readable

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// maxMarks is how many combining marks a character may have. Scripts need up to three, and a longer stack covers other lines.
const maxMarks = 3

// Escape writes the characters that would change how neighboring text looks as JSON escapes, such as \u202e. The console's
// kit/text.js has the same rule.
func Escape(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return text
	}
	out := make([]byte, 0, len(text))
	marks, hasBase := 0, false
	for _, r := range text {
		isMark := unicode.In(r, unicode.Mn, unicode.Me)
		if isMark {
			marks++
		} else if !unicode.Is(unicode.Cf, r) { // an invisible character does not end a stack
			marks = 0
		}
		if isMark && (marks > maxMarks || !hasBase) || isLayoutControl(r) {
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		} else {
			out = utf8.AppendRune(out, r)
		}
		hasBase = r != '"'
	}
	return string(out)
}

// isLayoutControl reports whether r changes the direction or the shapes of the text after it, or breaks its line.
func isLayoutControl(r rune) bool {
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp) || r >= 0x206a && r <= 0x206f || r >= 0xfff9 && r <= 0xfffb
}

var signedNumber = regexp.MustCompile(`^[+-][\d.,]*\d([eE][+-]?\d+)?$`)

// DefuseFormulas puts an apostrophe before each character that could begin a formula in a spreadsheet. That is not only the first one:
// where the list separator is a semicolon or a tab, a spreadsheet splits our cells there, and at their line breaks. A cell that is
// only a number is no formula, even with a sign.
func DefuseFormulas(cell string) string {
	if signedNumber.MatchString(cell) {
		return cell
	}
	var out strings.Builder
	atStart := true
	for _, r := range cell {
		if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
			out.WriteByte('\'')
		}
		out.WriteRune(r)
		atStart = strings.ContainsRune(";\t\r\n", r) || atStart && (r == '"' || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r))
	}
	return out.String()
}
