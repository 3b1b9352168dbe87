package ddl

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// IsAccepted reports whether a user's patterns waive one of the differences that are left. A pattern may begin with the kind.
//
// A name alone must not waive what the user has not seen. All obstacles are listed together, but a failure shows only later. So if that
// shares its name with another object, as a column's NOT NULL does with its default, it takes its kind too.
func (c Choice) IsAccepted(d Difference, patterns []string) bool {
	isNamesake := func(other Difference) bool { return other.Name == d.Name && other.Kind != d.Kind }
	needsKind := d.Obstacle == "" && (slices.ContainsFunc(c.Blocked, isNamesake) || slices.ContainsFunc(c.Held, isNamesake) || slices.ContainsFunc(c.Due, isNamesake))
	return slices.ContainsFunc(patterns, func(text string) bool {
		pattern, hasKind := strings.CutPrefix(text, d.Kind+" ")
		return hasKind && MatchesName(pattern, d.Name) || (!needsKind || strings.HasSuffix(text, "*")) && MatchesName(text, d.Name)
	})
}

// MatchesName reports whether a pattern as for tables matches a name, which may be qualified.
func MatchesName(pattern, name string) bool {
	schema, rest, qualified := strings.Cut(name, ".")
	if !qualified {
		schema, rest = "", name
	}
	selection := sqldb.Selection{Tables: []string{pattern}}
	return selection.Includes(sqldb.Name{Schema: schema, Table: rest})
}
