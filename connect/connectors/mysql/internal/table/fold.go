package table

import (
	"regexp"
	"strings"
)

// IsPlain reports whether a string has only printable ASCII, and no trailing space. The common collations agree on such strings, except
// for their case.
func IsPlain(text string) bool {
	return !strings.HasSuffix(text, " ") && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

var commonCollation = regexp.MustCompile(`^(?:utf8|utf8mb3|utf8mb4|ascii|latin1)_(?:((?:general|unicode|unicode_520|0900_ai|uca1400_ai)_ci)|(?:0900_)?bin)$`)

// Fold returns a function whose results are equal exactly if the collation takes two strings for equal. It is false for a string that
// is not plain. Fold returns nil for the collation of a language, which may have other rules.
func (c Collation) Fold() func(text string) (string, bool) {
	switch found := commonCollation.FindStringSubmatch(c.Name); {
	case found != nil && found[1] == "":
		return func(text string) (string, bool) { return text, IsPlain(text) }
	case found != nil, c.Name == "latin1_swedish_ci":
		return func(text string) (string, bool) { return strings.ToLower(text), IsPlain(text) }
	}
	return nil
}
