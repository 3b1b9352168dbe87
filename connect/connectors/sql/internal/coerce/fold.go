package coerce

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// Folds reports whether a column takes texts that differ in case for equal.
func (c *Column) Folds() bool {
	return c.rule.class == texts && strings.HasSuffix(c.Collation, "_ci") || strings.HasSuffix(c.Declared, "citext")
}

// Fold returns one spelling for the texts that a column with [Column.Folds] takes for equal. If it is not sure, it keeps them apart.
func (c *Column) Fold(text string) string {
	if c.Collation != "" && !strings.Contains(c.Collation, "_nopad_") && !strings.Contains(c.Collation, "_0900_") {
		text = strings.TrimRight(text, " ")
	}
	_, rules, _ := strings.Cut(c.Collation, "_")
	switch {
	case strings.HasPrefix(rules, "tr_"), strings.Contains(rules, "turkish"): // I is not the capital of i
		return text
	case strings.HasPrefix(c.Collation, "utf8") && slices.Contains([]string{"general_ci", "unicode_ci", "unicode_520_ci", "0900_ai_ci", "uca1400_ai_ci"}, rules):
		return strings.Map(foldEuropean, text)
	}
	return strings.Map(foldASCII, text)
}

func foldASCII(r rune) rune {
	if r > unicode.MaxASCII {
		return r
	}
	return unicode.ToLower(r)
}

// foldEuropean folds the case of the basic Latin, Greek and Cyrillic letters, and removes Latin accents.
func foldEuropean(r rune) rune {
	switch {
	case r > unicode.MaxASCII && r < 0x180:
		if base := rune(norm.NFD.String(string(r))[0]); base <= unicode.MaxASCII {
			r = base
		}
	case r > unicode.MaxASCII && (r < 'Α' || r > 'Ω') && (r < 'Ѐ' || r > 'Я'):
		return r
	}
	return unicode.ToLower(r)
}

// HasOneSpelling reports whether PostgreSQL takes a parameter for equal to no other one for which this holds. That is not so for 1.0 and
// 1.00, or with a collation that is not deterministic, which the caller must rule out.
func (c *Column) HasOneSpelling(param any) bool {
	text, _ := param.(string)
	switch c.rule.class {
	case integers, booleans, binaries:
		return true
	case decimals:
		return c.base == "numeric" && plainInteger.MatchString(text)
	case texts:
		return c.base == "text" || c.base == "character varying" || c.base == "character" && !strings.HasSuffix(text, " ")
	case dates, timestamps: // any other form is left to the server
		t, _, ok := parseTimestamp(text)
		return ok && t.Year() > 0
	default:
		return c.base == "uuid" && len(text) == uuidLength && strings.Trim(text, "0123456789abcdef-") == "" &&
			string([]byte{text[8], text[13], text[18], text[23]}) == "----"
	}
}

const uuidLength = 36

var plainInteger = regexp.MustCompile(`^(0|-?[1-9]\d*)$`)
