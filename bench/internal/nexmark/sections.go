package main

import (
	"regexp"
	"strings"
)

// section is a part of a file of SQL. It starts with a comment line after an empty one, whose first word is its name.
type section struct {
	words []string // the others in that line
	sql   string
}

// sections splits a file. It expands byBand(count(...)) to a list of the total and the count of each price band.
func sections(text string) map[string]section {
	text = regexp.MustCompile(`byBand\((count\(.*?\))\)`).ReplaceAllString(text,
		"ARRAY[$1, $1 FILTER (WHERE band = 1), $1 FILTER (WHERE band = 2), $1 FILTER (WHERE band = 3)]")
	all := map[string]section{}
	for _, part := range strings.Split(text, "\n\n-- ")[1:] {
		title, sql, _ := strings.Cut(part, "\n")
		words := strings.Fields(title)
		all[words[0]] = section{words[1:], sql}
	}
	return all
}

// baseQuery returns the query of which name is a form.
func baseQuery(name string) string { return strings.TrimSuffix(name, "-plain") }
