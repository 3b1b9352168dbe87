package query

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
)

// open returns the table with a name, which it samples the first time.
func (r *runner) open(ctx context.Context, parts []string) (*table.Table, error) {
	key := fmt.Sprintf("%q", parts)
	if r.tables[key] == nil {
		t, err := r.catalog.OpenParts(ctx, parts)
		if err != nil {
			return nil, err
		}
		r.tables[key], r.opened, r.hasEnds = t, append(r.opened, t), false
	}
	return r.tables[key], nil
}

// findColumn reads the tables, one at a time, until one has a field that its sample lacks. It reports whether to try the statement again.
func (r *runner) findColumn(ctx context.Context, mistake *translate.Error) (found bool, err error) {
	name := mistake.Missing
	lacksIt := func(t *table.Table) bool {
		i := slices.IndexFunc(t.Columns(), func(c table.Column) bool { return strings.EqualFold(c.Name, name) })
		return i < 0 || slices.Contains(t.Dropped(), i) // it may have been added again
	}
	for _, t := range r.opened {
		if _, isDone := r.discovered[t]; isDone || !lacksIt(t) {
			continue
		}
		if err := r.fixEnds(ctx); err != nil {
			return false, err
		}
		if t.IsLarge() {
			r.say("a sample of %s has no field %s, so all its records are searched; %s", t, name, r.columnHint(mistake))
		}
		if r.discovered[t], err = t.Discover(ctx, func(int, cell.Cell) {}); err != nil || !lacksIt(t) {
			return true, err
		}
	}
	for _, t := range r.opened { // a query that is right must also work before the first record
		if hasRecords, isDone := r.discovered[t]; isDone && !hasRecords && lacksIt(t) && config.DidYouMean(name, r.columnNames()) == "" {
			t.AddField(name)
			r.warnings = append(r.warnings, fmt.Sprintf("%s has no records, so it is unknown whether it has the column %s", t, name))
			return true, nil
		}
	}
	return false, nil
}

// explain adds to a refusal its place, and the advice that needs the catalog.
func (r *runner) explain(err error) error {
	mistake, ok := errors.AsType[*translate.Error](err)
	if !ok {
		return err
	}
	hint := ""
	switch {
	case strings.ContainsAny(tokenAt(r.text, mistake.Offset), "\u00a0\u202f") || mistake.IsSyntax && strings.ContainsAny(r.text, "\u00a0\u202f"):
		hint = "the statement has a no-break space; write a plain one"
	case mistake.IsSyntax:
		hint = r.quotingHint(mistake.Offset)
	case mistake.Missing != "" && strings.HasPrefix(tokenAt(r.text, mistake.Offset), `"`) && mistake.Qualifier == "":
		hint = r.columnHint(mistake) + " A string has single quotes."
	case mistake.Missing != "":
		hint = r.columnHint(mistake)
	}
	return fmt.Errorf("%s%s", strings.TrimSuffix(mistake.Text+"; "+hint, "; "), locate(r.text, mistake.Offset))
}

// tokenAt returns the token that begins at an offset, or "".
func tokenAt(text string, offset int) string {
	if offset < 0 {
		return ""
	}
	return tokenPattern.FindString(text[offset:])
}

func (r *runner) columnNames() (names []string) {
	for _, t := range r.opened {
		names = append(names, slices.Concat(t.Names()...)...)
	}
	return names
}

func (r *runner) columnHint(mistake *translate.Error) string {
	known := r.columnNames()
	if slices.Contains(known, mistake.Qualifier) {
		return fmt.Sprintf("write %s ->> '%s' for a field of an object.", mistake.Qualifier, mistake.Missing)
	}
	if hint := config.DidYouMean(mistake.Missing, known); hint != "" && !slices.Contains(known, mistake.Missing) {
		return hint
	}
	for _, t := range r.opened {
		if why := t.WhyNoFields(); why != "" {
			return why + "."
		} else if t.Definition() != nil && slices.Contains(slices.Concat(t.Names()[:table.FirstField]...), mistake.Missing) {
			return fmt.Sprintf("* has only the columns of a captured table, so a subquery of %s must select *, %s.", t, mistake.Missing)
		}
	}
	return "DESCRIBE lists the columns of a table."
}

var plainName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// quote quotes a name if it may need that.
func quote(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// quotingHint finds the longest name of a table that lacks its quotes at the place of a syntax error. Or that may be a reserved word.
func (r *runner) quotingHint(offset int) (hint string) {
	if word := tokenAt(r.text, offset); word == "`" || plainName.MatchString(word) {
		hint = "a name that is a reserved word needs double quotes"
	}
	names, longest := r.catalog.Topics(), ""
	for _, store := range r.catalog.Stores() {
		names = append(names, store.Schema, store.Table)
	}
	for _, name := range names {
		around := r.text[max(offset-len(name)+1, 0):min(max(offset, 0)+len(name), len(r.text))]
		if quote(name) != name && len(name) > len(longest) && strings.Contains(around, name) {
			longest, hint = name, "write "+quote(name)+" in double quotes"
		}
	}
	return hint
}
