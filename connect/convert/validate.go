package convert

import (
	"slices"
	"strings"
)

func foldEqual(value, word string) bool { return strings.EqualFold(strings.TrimSpace(value), word) }

// oneOfFold is a validator that rejects a value unless it equals one of words, ignoring case.
func oneOfFold(value string, words ...string) string {
	if slices.ContainsFunc(words, func(word string) bool { return foldEqual(value, word) }) {
		return ""
	}
	return "want one of " + strings.Join(words, ", ")
}
