package function

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The classes of characters are those of the GNU C library, which PostgreSQL asks. They follow Unicode's derived properties and not its
// categories, so ª is in lower case, and a vowel sign is a letter.

// members returns the inside of a class with the characters of a table.
func members(table *unicode.RangeTable) string {
	var class []byte
	add := func(first, last, stride rune) {
		for ; stride > 1 && first < last; first += stride {
			class = utf8.AppendRune(class, first)
		}
		class = fmt.Appendf(class, "%c-%c", first, last)
	}
	for _, r := range table.R16 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	for _, r := range table.R32 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	return string(class)
}

// isAlphanumeric reports whether a character is in [:alnum:].
func isAlphanumeric(r rune) bool {
	return unicode.IsLetter(r) || unicode.In(r, unicode.Nd, unicode.Nl, unicode.Other_Alphabetic)
}

// classes returns the inside of each class by its name. The digits of scripts other than Latin count as letters.
func classes(ignoresCase bool) map[string]string {
	const space = `\t-\r \x{1680}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{2028}\x{2029}\x{205f}\x{3000}`
	letter := `\pL\p{Nl}` + members(unicode.Other_Alphabetic) + members(&unicode.RangeTable{R16: unicode.Nd.R16[1:], R32: unicode.Nd.R32})
	upper, lower := `\p{Lu}\p{Lt}`+members(unicode.Other_Uppercase), `\p{Ll}ǅǈǋǲ`+members(unicode.Other_Lowercase)
	if ignoresCase { // also the letters that have no case
		upper, lower = letter, letter
	}
	return map[string]string{
		`\w`: letter + `0-9_`, `\s`: space, "[:alpha:]": letter, "[:alnum:]": letter + "0-9", "[:upper:]": upper, "[:lower:]": lower, "[:space:]": space,
		"[:digit:]": "0-9", "[:xdigit:]": "[:xdigit:]",
	}
}

// foldsOtherwise reports whether a pattern may meet a third form of a letter. Go takes all for equal, and PostgreSQL only upper and lower case.
func foldsOtherwise(text, source string) bool {
	return strings.ContainsFunc(text, func(r rune) bool {
		if r <= unicode.MaxASCII {
			return false
		}
		upper, lower, other := unicode.ToUpper(r), unicode.ToLower(r), unicode.SimpleFold(r)
		isPaired := (r == upper || r == lower) && unicode.ToLower(upper) == lower && unicode.ToUpper(lower) == upper
		isDuplicate := upper == lower && other < r // such as the ligature ﬆ of ﬅ
		return (!isPaired || isDuplicate) && strings.ContainsAny(source, "["+string([]rune{r, upper, lower, other, unicode.ToLower(upper), unicode.ToUpper(lower)}))
	})
}

// The pieces of a bracket expression.
const (
	classItem  = `\[:\w+:\]|\\[dDsSwW]`
	singleItem = `\\[^dDsSwW]|[^\\\]-]`
	rangeEnd   = `(?:-(?:` + singleItem + `|-))?`
)

var (
	posixPart   = regexp.MustCompile(`(?s)\[:\w+:\]|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|\(\?[^:][a-z]*|\{\d[\d,]*\}?|(?:[$^]|\\A)(?:[*+?]|\{\d)|\\.|.`)
	bracketPart = regexp.MustCompile(`(?s)\\.|\[:\w+:\]|\[[.=:]`)
	// validBracket has a hyphen only at its ends, and in a range between two characters.
	validBracket = regexp.MustCompile(`^\[\^?(?:[\]-]` + rangeEnd + `)?(?:` + classItem + `|(?:` + singleItem + `)` + rangeEnd + `)*-?\]$`)
	bound        = regexp.MustCompile(`^\{(\d+)(?:,(\d*))?\}$`)
	// foreignPart matches what has another meaning in Go, or none in PostgreSQL.
	foreignPart = regexp.MustCompile(`(?s)^(\\[0-9BCE-Zbcegh-mo-qsuw-z]|\[:\w+:\]|\[[.=:]|\(\?.+|([$^]|\\A).+)$`)
)

// posix translates a regular expression of PostgreSQL.
func posix(source string, ignoresCase bool) (expression string, err error) {
	named := classes(ignoresCase)
	refuseIf := func(isForeign bool, part string) {
		if isForeign && err == nil {
			err = fmt.Errorf("%.40s is not supported in a pattern of PostgreSQL; REGEXP and regexp_extract have the syntax of Go", part)
		}
	}
	inBracket := func(part string) string {
		refuseIf(named[part] == "" && foreignPart.MatchString(part), part)
		return cmp.Or(named[part], part)
	}
	expression = posixPart.ReplaceAllStringFunc(source, func(part string) string {
		switch {
		case part == `\w` || part == `\s`:
			return "[" + named[part] + "]"
		case part == `\W` || part == `\S`:
			return "[^" + named[strings.ToLower(part)] + "]"
		case foreignPart.MatchString(part):
			refuseIf(true, part)
		case part[0] == '[':
			refuseIf(!validBracket.MatchString(part), part)
			return "[" + bracketPart.ReplaceAllStringFunc(part[1:], inBracket)
		case part[0] == '{' && part != "{":
			plain, ok := plainBound(part)
			refuseIf(!ok, part)
			return plain
		}
		return part
	})
	return expression, err
}

// plainBound removes the leading zeros from a bound such as {02}, which Go would take for text. It reports whether the bound is valid.
func plainBound(part string) (plain string, ok bool) {
	if !bound.MatchString(part) {
		return "", false
	}
	counts := strings.Split(strings.Trim(part, "{}"), ",")
	for i, digits := range counts {
		if digits == "" {
			continue
		}
		count, err := strconv.ParseUint(digits, 10, 8) // PostgreSQL repeats at most 255 times
		if err != nil {
			return "", false
		}
		counts[i] = strconv.FormatUint(count, 10)
	}
	return "{" + strings.Join(counts, ",") + "}", true
}

func posixWith(flags string) dialect {
	return dialect{"~" + flags + ":", func(source string) (string, error) {
		expression, err := posix(source, flags == "i")
		return "(?s" + flags + ")" + expression, err
	}}
}

var similarPart = regexp.MustCompile(`(?s)\\.?|\[\^?\]?|.`)

// similarTo returns the regular expression for a pattern of SIMILAR TO. In that, \" divides the pattern into at most three, each with its
// own alternatives. Wildcards are plain characters within brackets, of which PostgreSQL counts every opening one.
func (c *Catalog) similarTo(source string) string {
	outside := map[string]string{"%": ".*", "_": ".", ".": `\.`, "^": `\^`, "$": `\$`, "(": "(?:"}
	separators, depth := []string{"){1,1}?(", "){1,1}(?:"}, 0
	return "^(?:" + similarPart.ReplaceAllStringFunc(source, func(part string) string {
		switch {
		case part == `\`: // at the end
			return ""
		case part[0] == '[':
			if depth == 0 || !strings.HasSuffix(part, "]") { // only a first ] is a plain character
				depth++
			}
		case depth > 0:
			if part == "]" {
				depth--
			}
		case part != `\"`:
			return cmp.Or(outside[part], part)
		case len(separators) == 0:
			c.fail(`a pattern of SIMILAR TO can have \" only twice; write " for a quote`)
		default:
			part, separators = separators[0], separators[1:]
		}
		return part
	}) + ")$"
}
