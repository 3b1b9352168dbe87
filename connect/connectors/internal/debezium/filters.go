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
	match := func(r *regexp.Regexp) bool { return r.MatchString(name) }
	return (len(c.only) == 0 || slices.ContainsFunc(c.only, match)) && !slices.ContainsFunc(c.not, match)
}

// expressions reads a list of expressions that fit whole names. \, is a comma of an expression.
func expressions(list string) ([]*regexp.Regexp, error) {
	var all []*regexp.Regexp
	for item := range strings.SplitSeq(strings.ReplaceAll(list, `\,`, "\x00"), ",") {
		if item = strings.TrimSpace(strings.ReplaceAll(item, "\x00", ",")); item == "" {
			continue
		}
		r, err := regexp.Compile("^(?i:" + item + ")$")
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}
