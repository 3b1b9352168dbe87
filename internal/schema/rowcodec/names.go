package rowcodec

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// SnakeCase turns CustomerID into customer_id, and ItemIDs into item_ids.
func SnakeCase(name string) string {
	var out []rune
	runes := []rune(name)
	for i, r := range runes {
		if i > 0 && unicode.IsUpper(r) && runes[i-1] != '_' {
			startsWord := i+1 < len(runes) && unicode.IsLower(runes[i+1]) && string(runes[i+1:]) != "s"
			if !unicode.IsUpper(runes[i-1]) || startsWord {
				out = append(out, '_')
			}
		}
		out = append(out, unicode.ToLower(r))
	}
	return string(out)
}

// Fold returns a name without case and underscores.
func Fold(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "") }

// MatchColumn returns the index of the column that a field reads, or -1 if there is none. Case and underscores are ignored, unless
// the field's name differs from those in alike only in that way, as id does from _id. Any third spelling could then mean either.
func MatchColumn(columns []string, name string, alike []string) (int, error) {
	if i := slices.Index(columns, name); i >= 0 {
		return i, nil
	}
	found, want := -1, Fold(name)
	for i, column := range columns {
		switch {
		case Fold(column) != want || slices.Contains(alike, column):
		case len(alike) > 0:
			return -1, fmt.Errorf("and another both match the column %s; give its exact name in a row tag", column)
		case found >= 0:
			return -1, fmt.Errorf("matches the columns %s and %s; name one in a row tag", columns[found], column)
		default:
			found = i
		}
	}
	return found, nil
}
