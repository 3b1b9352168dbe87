package debezium

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Filters are the lists of a configuration that choose what is read.
type Filters struct {
	Schemas, Tables, Columns Choice
	Snapshots                Choice // tables whose rows are read
}

// NewFilters reads the lists.
func NewFilters(c plugin.Config) (f Filters, err error) {
	for name, to := range map[string]*Choice{"schema": &f.Schemas, "table": &f.Tables, "column": &f.Columns} {
		if *to, err = NewChoice(c, name); err != nil {
			return f, err
		}
	}
	if f.Snapshots.only, err = expressions(c.String("snapshot.include.collection.list")); err != nil {
		return f, fmt.Errorf("snapshot.include.collection.list: %w", err)
	}
	return f, nil
}

// Choice is what an include list and an exclude list choose.
type Choice struct{ only, not []*regexp.Regexp }

// NewChoice reads kind.include.list and kind.exclude.list.
func NewChoice(c plugin.Config, kind string) (x Choice, err error) {
	if x.only, err = expressions(c.String(kind + ".include.list")); err != nil {
		return x, fmt.Errorf("%s.include.list: %w", kind, err)
	}
	if x.not, err = expressions(c.String(kind + ".exclude.list")); err != nil {
		return x, fmt.Errorf("%s.exclude.list: %w", kind, err)
	}
	return x, nil
}

// Has reports whether the lists choose a name.
func (c *Choice) Has(name string) bool {
	return (len(c.only) == 0 || matchAny(c.only, name)) && !c.Excludes(name)
}

// Excludes reports whether the exclude list has a name.
func (c *Choice) Excludes(name string) bool { return matchAny(c.not, name) }

// Unmatched returns the expressions of the exclude list that match none of some names.
func (c *Choice) Unmatched(names []string) []string { return unmatched(c.not, names) }

func matchAny(list []*regexp.Regexp, name string) bool {
	return slices.ContainsFunc(list, func(r *regexp.Regexp) bool { return r.MatchString(name) })
}

func unmatched(list []*regexp.Regexp, names []string) (found []string) {
	for _, r := range list {
		if !slices.ContainsFunc(names, r.MatchString) {
			found = append(found, strings.TrimSuffix(strings.TrimPrefix(r.String(), "^(?i:"), ")$"))
		}
	}
	return found
}

// whole compiles an expression that matches whole names, whatever their case.
func whole(expression string) (*regexp.Regexp, error) {
	return regexp.Compile("^(?i:" + expression + ")$")
}

// items splits a list of expressions. \, is a comma of an expression.
func items(list string) (all []string) {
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
	for _, item := range items(list) {
		r, err := whole(item)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}
