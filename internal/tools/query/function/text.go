package function

import (
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// maxSteps bounds the product of a text's length and a pattern's, since nothing can stop a statement within a call.
const maxSteps = 1 << 28

var errTooLong = errors.New("the text and the pattern are too long for each other")

func length(text string) int64 { return int64(utf8.RuneCountInString(text)) }

// offsetOf returns how many bytes the first characters have.
func offsetOf(text string, characters int64) int {
	for i := range text {
		if characters <= 0 {
			return i
		}
		characters--
	}
	return len(text)
}

func left(text string, n int64) string {
	if n < 0 {
		n += length(text)
	}
	return text[:offsetOf(text, n)]
}

func right(text string, n int64) string {
	if n < 0 {
		return text[offsetOf(text, -max(n, -1<<62)):]
	}
	return text[offsetOf(text, length(text)-n):]
}

// span returns how much precedes a substring, and its length at most. It may begin before position 1.
func (c *Catalog) span(from, count int64) (skipped, kept int64) {
	if count < 0 {
		c.fail("the length of a substring is negative")
	}
	from, count = min(max(from, -1<<40), 1<<40), min(max(count, 0), 1<<41)
	return max(from-1, 0), max(count+min(from-1, 0), 0)
}

func (c *Catalog) substring(text string, from, count int64) string {
	skipped, kept := c.span(from, count)
	return left(text[offsetOf(text, skipped):], kept)
}

func (c *Catalog) addText() {
	t, n := c.text, c.int8
	add2(c, "||", t, t, t, func(a, b string) string { return a + b })
	add1(c, "lower", t, t, strings.ToLower)
	add1(c, "upper", t, t, strings.ToUpper)
	add1(c, "initcap", t, t, initials)
	add1(c, "length", t, c.int4, length)
	c.alias("length", "char_length", "character_length")
	add2(c, "left", t, n, t, left)
	add2(c, "right", t, n, t, right)
	add3(c, "substr", t, n, n, t, c.substring)
	add2(c, "substr", t, n, t, func(text string, from int64) string { return text[offsetOf(text, max(from, 1)-1):] })
	c.alias("substr", "substring")
	add3(c, "substring", t, t, t, t, func(_, _, _ string) string { // PostgreSQL prefers it for literals in quotes
		c.fail("substring with a pattern and an escape is not supported; write positions without quotes, or substring(x from REGEX)")
		return ""
	})
	add2(c, "strpos", t, t, c.int4, func(text, part string) int64 {
		before, _, found := strings.Cut(text, part)
		if !found {
			return 0
		}
		return length(before) + 1
	})
	c.alias("strpos", "position")
	add2(c, "starts_with", t, t, c.bool, strings.HasPrefix)
	add3(c, "split_part", t, t, n, t, c.splitPart)
	add1(c, "reverse", t, t, func(text string) string { runes := []rune(text); slices.Reverse(runes); return string(runes) })
	add1(c, "ascii", t, c.int4, func(text string) int64 { first, _ := utf8.DecodeRuneInString(text + "\x00"); return int64(first) })
	add1(c, "chr", n, t, func(code int64) string {
		if code <= 0 || code > unicode.MaxRune || !utf8.ValidRune(rune(code)) {
			c.fail("no character has the code %d", code)
		}
		return string(rune(code))
	})
	c.addEdits()
	for _, name := range []string{"concat", "concat_ws", "decimal"} {
		c.byName[name] = nil
	}
}

func (c *Catalog) addEdits() {
	t, n := c.text, c.int8
	add3(c, "replace", t, t, t, t, func(text, old, replacement string) string {
		if old == "" || !c.fits(float64(len(text)+strings.Count(text, old)*(len(replacement)-len(old)))) {
			return text
		}
		return strings.ReplaceAll(text, old, replacement)
	})
	add3(c, "translate", t, t, t, t, translate)
	add2(c, "repeat", t, n, t, c.repeat)
	for name, trim := range map[string]func(text, characters string) string{"btrim": strings.Trim, "ltrim": strings.TrimLeft, "rtrim": strings.TrimRight} {
		add1(c, name, t, t, func(text string) string { return trim(text, " ") })
		add2(c, name, t, t, t, func(text, characters string) string {
			if len(text)*len(characters) > maxSteps {
				c.check(errTooLong)
				return ""
			}
			return trim(text, characters)
		})
	}
	for name, isLeft := range map[string]bool{"lpad": true, "rpad": false} {
		pad := func(text string, width int64, fill string) string {
			text = left(text, max(width, 0))
			missing := max(width, 0) - length(text)
			if fill = left(c.repeat(fill, missing/max(length(fill), 1)+1), missing); isLeft {
				return fill + text
			}
			return text + fill
		}
		add3(c, name, t, n, t, t, pad)
		add2(c, name, t, n, t, func(text string, width int64) string { return pad(text, width, " ") })
	}
}

func (c *Catalog) repeat(text string, count int64) string {
	if count <= 0 || !c.fits(float64(count)*float64(len(text))) {
		return ""
	}
	return strings.Repeat(text, int(count))
}

func initials(text string) string {
	inWord := false
	return strings.Map(func(r rune) rune {
		if inWord {
			r = unicode.ToLower(r)
		} else {
			r = unicode.ToUpper(r)
		}
		inWord = isAlphanumeric(r)
		return r
	}, text)
}

func translate(text, from, to string) string {
	replacements, targets := map[rune]rune{}, []rune(to)
	for i, r := range slices.Backward([]rune(from)) {
		if replacements[r] = -1; i < len(targets) {
			replacements[r] = targets[i]
		}
	}
	return strings.Map(func(r rune) rune {
		if replacement, found := replacements[r]; found {
			return replacement
		}
		return r
	}, text)
}

func (c *Catalog) splitPart(text, separator string, n int64) string {
	if n == 0 {
		c.fail("split_part counts from 1, or from -1")
	}
	if separator == "" && (n == 1 || n == -1) {
		return text
	} else if separator == "" {
		return ""
	} else if n < 0 {
		n += int64(strings.Count(text, separator)) + 2
	}
	for part := range strings.SplitSeq(text, separator) {
		if n--; n == 0 {
			return part
		}
	}
	return ""
}

// genericText has the functions that take the text of any value.
func (c *Catalog) genericText(name string, types []value.Type) *Function {
	switch {
	case name == "concat" && len(types) > 0:
		f := c.scalar(name, value.Text, func(v []value.Value) value.Value { return c.join(types, v, "") }, types...)
		f.TakesNulls = true
		return f
	case name == "concat_ws" && len(types) > 1 && types[0] == value.Text:
		f := c.scalar(name, value.Text, func(v []value.Value) value.Value {
			c.isNull = v[0].IsNull()
			return c.join(types[1:], v[1:], v[0].Text)
		}, types...)
		f.TakesNulls = true
		return f
	case name == "decimal" && len(types) == 1:
		return c.scalar(name, value.Numeric, func(v []value.Value) value.Value {
			return c.must(value.Numeric.Parse(strings.Trim(c.format(types[0], v[0]), `"`)))
		}, types...)
	}
	return nil
}

func (c *Catalog) join(types []value.Type, values []value.Value, separator string) value.Value {
	var parts []string
	size := 0
	for i, v := range values {
		if v.IsNull() {
			continue
		}
		text := c.format(types[i], v)
		if types[i] == value.Bool {
			text = text[:1]
		}
		parts, size = append(parts, text), size+len(text)+len(separator)
	}
	if !c.fits(float64(size)) {
		return value.Value{}
	}
	return value.OfText(strings.Join(parts, separator))
}
