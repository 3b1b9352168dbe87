package debezium

import (
	"fmt"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Filters are the include and exclude lists of a configuration.
type Filters struct {
	Schemas, Tables, Columns Filter
	Snapshots                Filter // tables to snapshot

	includeList string // table.include.list
}

// isSinkTable reports whether the JDBC sink keeps its own state in a table. A sink that got its changes would update it, without end.
func isSinkTable(table string) bool { return table == "weir_offsets" || table == "weir_positions" }

// IncludesTable reports whether the filters include a table.
func (f *Filters) IncludesTable(schema, table string) bool {
	return (!isSinkTable(table) || strings.Contains(f.includeList, table)) && f.Schemas.Includes(schema) && f.Tables.Includes(schema+"."+table)
}

// Unmatched returns the expressions in table.include.list that match none of the tables.
func (f *Filters) Unmatched(tables []string) []string { return f.Tables.include.unmatched(tables) }

// NewFilters reads the lists.
func NewFilters(c plugin.Config) (f Filters, err error) {
	f.includeList = c.String("table.include.list")
	for name, to := range map[string]*Filter{"schema": &f.Schemas, "table": &f.Tables, "column": &f.Columns} {
		if *to, err = NewFilter(c, name); err != nil {
			return f, err
		}
	}
	if f.Snapshots.include, err = newNameList(c.String(SnapshotListKey)); err != nil {
		return f, fmt.Errorf("%s: %w", SnapshotListKey, err)
	}
	return f, nil
}

// Filter is a pair of an include list and an exclude list.
type Filter struct{ include, exclude nameList }

// NewFilter parses kind.include.list and kind.exclude.list.
func NewFilter(c plugin.Config, kind string) (x Filter, err error) {
	if x.include, err = newNameList(c.String(kind + ".include.list")); err != nil {
		return x, fmt.Errorf("%s.include.list: %w", kind, err)
	}
	if x.exclude, err = newNameList(c.String(kind + ".exclude.list")); err != nil {
		return x, fmt.Errorf("%s.exclude.list: %w", kind, err)
	}
	return x, nil
}

// NewIncludeFilter parses an include list that has no exclude list.
func NewIncludeFilter(list string) (Filter, error) {
	include, err := newNameList(list)
	return Filter{include: include}, err
}

// Includes reports whether a name passes the filter.
func (f *Filter) Includes(name string) bool {
	return (f.include.isEmpty() || f.include.matches(name)) && !f.Excludes(name)
}

// Excludes reports whether the exclude list has a name.
func (f *Filter) Excludes(name string) bool { return f.exclude.matches(name) }

// Unmatched returns the expressions in the exclude list that match none of the names.
func (f *Filter) Unmatched(names []string) []string { return f.exclude.unmatched(names) }

// nameList is a list of expressions. Those that match only one name are looked up, since a list may have one for each of thousands of
// tables, and every table is checked against it each second.
type nameList struct {
	exact    map[string]string // the expressions by their names
	patterns []*regexp.Regexp
}

func newNameList(list string) (nameList, error) {
	l := nameList{exact: map[string]string{}}
	for _, item := range splitList(list) {
		if r, err := syntax.Parse("(?i:"+item+")", syntax.Perl); err == nil && r.Op == syntax.OpLiteral && r.Flags&syntax.FoldCase == 0 {
			l.exact[string(r.Rune)] = item
			continue
		}
		r, err := compileAnchored(item)
		if err != nil {
			return nameList{}, err
		}
		l.patterns = append(l.patterns, r)
	}
	return l, nil
}

func (l *nameList) isEmpty() bool { return len(l.exact)+len(l.patterns) == 0 }

func (l *nameList) matches(name string) bool {
	return l.exact[name] != "" || matchAny(l.patterns, name)
}

func matchAny(list []*regexp.Regexp, name string) bool {
	return slices.ContainsFunc(list, func(r *regexp.Regexp) bool { return r.MatchString(name) })
}

func (l *nameList) unmatched(names []string) []string {
	exact := maps.Clone(l.exact)
	for _, name := range names {
		delete(exact, name)
	}
	found := slices.Sorted(maps.Values(exact))
	for _, r := range l.patterns {
		if !slices.ContainsFunc(names, r.MatchString) {
			found = append(found, strings.TrimSuffix(strings.TrimPrefix(r.String(), "^(?i:"), ")$"))
		}
	}
	return found
}

// compileAnchored compiles a case-insensitive expression that must match the whole name.
func compileAnchored(expression string) (*regexp.Regexp, error) {
	return regexp.Compile("^(?i:" + expression + ")$")
}

// splitList splits a comma-separated list of expressions. \, is a literal comma.
func splitList(list string) (all []string) {
	for item := range strings.SplitSeq(strings.ReplaceAll(list, `\,`, "\x00"), ",") {
		if item = strings.TrimSpace(strings.ReplaceAll(item, "\x00", ",")); item != "" {
			all = append(all, item)
		}
	}
	return all
}

// expressions compiles a list of expressions.
func expressions(list string) ([]*regexp.Regexp, error) {
	var all []*regexp.Regexp
	for _, item := range splitList(list) {
		r, err := compileAnchored(item)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}
