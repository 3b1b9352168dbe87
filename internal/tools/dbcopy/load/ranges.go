package load

import (
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// bound has the text of each column of a key.
type bound [][]byte

// between returns the condition for the keys from one bound up to before another. Either may be nil.
//
// Neighboring ranges use the same literal and opposite operators, so each key is in exactly one, even if the text of a bound is not exact.
func between(kind sqldb.Kind, key []*sqldb.Column, from, before bound) string {
	var terms []string
	if from != nil {
		terms = append(terms, compare(kind, key, from, ">", ">="))
	}
	if before != nil {
		terms = append(terms, compare(kind, key, before, "<", "<"))
	}
	if terms == nil {
		return "1 = 1"
	}
	return strings.Join(terms, " AND ")
}

// compare applies an operator to a key and a bound. strict is the operator without equality.
func compare(kind sqldb.Kind, key []*sqldb.Column, b bound, strict, operator string) string {
	names, values := make([]string, len(key)), make([]string, len(key))
	for i, c := range key {
		names[i], values[i] = kind.Quote(c.Name), kind.Literal(c, b[i])
	}
	if kind == sqldb.PostgreSQL {
		return "(" + strings.Join(names, ", ") + ") " + operator + " (" + strings.Join(values, ", ") + ")"
	}
	// MySQL uses no index for a comparison of rows.
	last := len(key) - 1
	text := names[last] + " " + operator + " " + values[last]
	for i := last - 1; i >= 0; i-- {
		text = "(" + names[i] + " " + strict + " " + values[i] + " OR " + names[i] + " = " + values[i] + " AND " + text + ")"
	}
	return text
}
