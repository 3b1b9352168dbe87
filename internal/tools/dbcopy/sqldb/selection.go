package sqldb

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Selection says which tables and columns are copied, and under which names. In its patterns, * stands for any text and ? for
// any character. A table's schema may be left out.
type Selection struct {
	Tables         []string `json:"tables,omitempty"` // all if it is empty
	ExcludeTables  []string `json:"exclude_tables,omitempty"`
	ExcludeColumns []string `json:"exclude_columns,omitempty"` // each as table.column
	TargetName     string   `json:"target_name,omitempty"`     // with ${schema} and ${table}
}

// Pattern returns the regular expression for a pattern, without anchors.
func Pattern(pattern string) string {
	return strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(pattern))
}

func matches(patterns []string, schema, rest string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		p := []rune(strings.ToValidUTF8(pattern, "?"))
		return glob(p, []rune(rest)) || glob(p, []rune(schema+"."+rest))
	})
}

// glob reports whether a pattern matches a name. It runs for each column of each table, for which compiling an expression is too slow.
func glob(pattern, name []rune) bool {
	p, n, star, resume := 0, 0, -1, 0 // after a mismatch, the last * takes one more character
	for n < len(name) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, resume, p = p, n, p+1
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == name[n]):
			p, n = p+1, n+1
		case star >= 0:
			resume++
			p, n = star+1, resume
		default:
			return false
		}
	}
	return strings.Trim(string(pattern[p:]), "*") == ""
}

// Includes reports whether a table is selected.
func (s *Selection) Includes(n Name) bool {
	return (len(s.Tables) == 0 || matches(s.Tables, n.Schema, n.Table)) && !matches(s.ExcludeTables, n.Schema, n.Table)
}

// NamesEachTable reports whether no table is selected that the user has not spelled out.
func (s *Selection) NamesEachTable() bool {
	return len(s.Tables) > 0 && !strings.ContainsAny(strings.Join(s.Tables, ""), "*?")
}

// Of returns the selected tables of a catalog.
func (s *Selection) Of(c *Catalog) []*Table {
	return slices.DeleteFunc(slices.Clone(c.Tables), func(t *Table) bool { return !s.Includes(t.Name) })
}

// Excludes reports whether a column is left out.
func (s *Selection) Excludes(t *Table, column string) bool {
	return matches(s.ExcludeColumns, t.Name.Schema, t.Name.Table+"."+column)
}

// Columns returns the selected columns of a table.
func (s *Selection) Columns(t *Table) []*Column {
	return slices.DeleteFunc(slices.Clone(t.Columns), func(c *Column) bool { return s.Excludes(t, c.Name) })
}

// Unmatched returns the patterns that match nothing, as a misspelled one would.
func (s *Selection) Unmatched(c *Catalog) (patterns []string) {
	for _, pattern := range slices.Concat(s.Tables, s.ExcludeTables) {
		if one := (Selection{Tables: []string{pattern}}); len(one.Of(c)) == 0 {
			patterns = append(patterns, pattern)
		}
	}
	for _, pattern := range s.ExcludeColumns {
		one := Selection{ExcludeColumns: []string{pattern}}
		if !slices.ContainsFunc(c.Tables, func(t *Table) bool { return len(one.Columns(t)) < len(t.Columns) }) {
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}

// ClonesPostgres reports whether a copy is between two PostgreSQL servers and keeps the names of the tables, so that the source's own
// statements suit the target.
func (s *Selection) ClonesPostgres(source, target Kind) bool {
	return source == PostgreSQL && target == PostgreSQL && s.Format(source, target, "") == "${schema}.${table}"
}

// Format returns the name of a table's copy, with ${schema} and ${table}. Only PostgreSQL has schemas, so elsewhere a table
// outside public has its schema as a prefix.
func (s *Selection) Format(source, target Kind, schema string) string {
	switch {
	case source == PostgreSQL && target == PostgreSQL:
		return cmp.Or(s.TargetName, "${schema}.${table}")
	case source == PostgreSQL && schema != "public":
		return cmp.Or(s.TargetName, "${schema}_${table}")
	}
	return cmp.Or(s.TargetName, "${table}")
}

// Match lets [Selection.Target] find the tables of a target of another kind whatever their case. The same CREATE TABLE USERS makes USERS
// in MySQL, but users in PostgreSQL. A table that has the exact name of one copy is never taken for another.
func (s *Selection) Match(source, target *Catalog) {
	target.spellings = map[Name]Name{}
	if source.Kind == target.Kind || target.FoldsCase {
		return
	}
	tables, isExact := s.Of(source), map[Name]bool{}
	for _, t := range source.Tables {
		isExact[s.formatted(source.Kind, target, t.Name)] = true
	}
	for _, t := range tables {
		wanted := s.formatted(source.Kind, target, t.Name)
		alike := slices.DeleteFunc(slices.Clone(target.Named(wanted.Table)), func(theirs *Table) bool {
			return isExact[theirs.Name] || !strings.EqualFold(theirs.Name.Schema, wanted.Schema)
		})
		if len(alike) > 0 && target.Find(wanted) == nil {
			target.spellings[wanted] = alike[len(alike)-1].Name // lower case is sorted last
		}
	}
}

// IsRespelled reports whether the copy of a table has another case than the format gives it.
func (s *Selection) IsRespelled(source Kind, target *Catalog, n Name) bool {
	return s.Target(source, target, n) != s.formatted(source, target, n)
}

// Target returns the name of a table's copy.
func (s *Selection) Target(source Kind, target *Catalog, n Name) Name {
	wanted := s.formatted(source, target, n)
	return cmp.Or(target.spellings[wanted], wanted)
}

func (s *Selection) formatted(source Kind, target *Catalog, n Name) Name {
	fill := func(format string) string { // a Replacer would cost too much for thousands of tables
		parts := strings.Split(format, "${table}")
		for i, part := range parts {
			parts[i] = strings.ReplaceAll(part, "${schema}", n.Schema)
		}
		return strings.Join(parts, n.Table)
	}
	format := s.Format(source, target.Kind, n.Schema)
	if schema, table, qualified := strings.Cut(format, "."); qualified && target.Kind == PostgreSQL {
		return Name{fill(schema), fill(table)}
	}
	return Name{target.Namespace, fill(format)}
}
