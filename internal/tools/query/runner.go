package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/sqlite"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// runner answers a SELECT.
//
// It begins with the columns of the tables' samples. If the records then show that a column has a wider type, or that there are more columns,
// it translates and runs the statement again, on the same offsets.
type runner struct {
	Options
	text        string
	statement   *translate.Statement
	syntaxError error // its advice may need the catalog
	catalog     *table.Catalog
	now         time.Time

	tables     map[string]*table.Table // by their names as they were written
	opened     []*table.Table
	hasEnds    bool
	discovered map[*table.Table]bool // all its records were read; true if there are any
	warnings   []string
}

// maxRuns is never reached by a statement whose rows do not depend on chance.
const maxRuns = 8

var errRunAgain = errors.New("run again")

func (r *runner) say(format string, args ...any) {
	if r.Say != nil {
		r.Say(fmt.Sprintf(format, args...))
	}
}

func (r *runner) answer(ctx context.Context, catalog *table.Catalog) (*Result, error) {
	r.catalog, r.now, r.tables, r.discovered = catalog, catalog.Clock.Now(), map[string]*table.Table{}, map[*table.Table]bool{}
	if r.syntaxError != nil {
		return nil, r.explain(r.syntaxError)
	}
	for runs := 0; runs < maxRuns; {
		a, err := r.prepare(ctx)
		if mistake, ok := errors.AsType[*translate.Error](err); ok && mistake.Missing != "" {
			if found, err := r.findColumn(ctx, mistake); err != nil {
				return nil, err
			} else if found {
				continue
			}
		}
		if err != nil {
			return nil, r.explain(err)
		}
		if result, err := r.run(ctx, a); !errors.Is(err, errRunAgain) {
			return result, err
		}
		runs++
	}
	return nil, fmt.Errorf("the types of the columns have changed in each of %d runs; use weir export", maxRuns)
}

// attempt is a statement that is translated with the columns that are known so far.
type attempt struct {
	*translate.Plan
	sources map[*translate.Table]*table.Table
	misread error // the first value that its column's type does not hold, perhaps only yet
}

func (r *runner) prepare(ctx context.Context) (a *attempt, err error) {
	a = &attempt{sources: map[*translate.Table]*table.Table{}}
	described := map[*table.Table]*translate.Table{}
	functions := function.NewCatalog(r.now, sqlite.MaxValueBytes(r.Limits.Memory/sqliteShare), r.Limits.Memory/aggregateShare)
	a.Plan, err = r.statement.Translate(func(name []string) (*translate.Table, error) {
		t, err := r.open(ctx, name)
		if err == nil && described[t] == nil {
			described[t] = tableOf(t)
			a.sources[described[t]] = t
		}
		return described[t], err
	}, functions)
	return a, err
}

func tableOf(t *table.Table) *translate.Table {
	d := cmp.Or(t.Definition(), &table.Definition{})
	described := &translate.Table{Own: d.Columns, Key: d.Key}
	for i, names := range t.Names() {
		described.Columns = append(described.Columns, translate.Column{
			Names: names, Type: t.Type(i), IsRecord: i <= table.Timestamp, IsOnRequest: i < table.FirstField && !t.IsOfUse(i),
		})
		if labels, isEnum := d.Enums[i]; isEnum {
			described.Columns[i].Type, described.Columns[i].Labels = value.Enum, labels
		}
	}
	return described
}

func (r *runner) fixEnds(ctx context.Context) error {
	if r.hasEnds {
		return nil
	}
	r.hasEnds = true
	return r.catalog.FixEnds(ctx, r.opened, r.Ends)
}

var errEnoughRows = errors.New("enough rows")

func (r *runner) run(ctx context.Context, a *attempt) (*Result, error) {
	if err := r.fixEnds(ctx); err != nil {
		return nil, err
	}
	result, cells := &Result{rows: r.catalog.Disk.NewSpool()}, make([]cell.Cell, len(a.Columns))
	err := r.execute(ctx, a, func(row []value.Value) error {
		if result.Truncated = r.MaxRows > 0 && result.Count == r.MaxRows; result.Truncated {
			return errEnoughRows
		}
		for i, column := range a.Columns {
			if column.Type == value.Bool && !column.IsStored { // a condition is shown as 1 or 0
				column.Type = value.Int4
			}
			cells[i] = column.Type.Cell(row[i])
		}
		return result.add(cells)
	})
	if errors.Is(err, errEnoughRows) {
		err = nil
	}
	if ctx.Err() == nil && !errors.As(err, new(table.UndecodableError)) { // an error too may come from a type that was not known
		err = cmp.Or(r.checkColumns(a), a.misread, err)
	}
	if err != nil {
		result.Close()
		return nil, err
	}
	for _, column := range a.Columns {
		result.Columns = append(result.Columns, column.Heading)
	}
	result.Warnings = slices.Concat(r.warnings, r.columnWarnings(a), r.catalog.Warnings())
	return result, nil
}

// checkColumns returns [errRunAgain] or a refusal if a run has found what makes its result wrong.
func (r *runner) checkColumns(a *attempt) error {
	for _, before := range a.Tables {
		t := a.sources[before]
		if name := t.Rival(); name != "" {
			return fmt.Errorf("some records of %s have a field %s, so that name has two meanings; write _%[2]s for the record's, and _value ->> '%[2]s' for the field", t, name)
		}
		if why := r.change(before, t); why != "" {
			if t.IsLarge() {
				r.say("later records of %s have %s, so the query runs again", t, why)
			}
			return errRunAgain
		}
	}
	return nil
}

func isSame(a, b translate.Column) bool {
	return slices.Equal(a.Names, b.Names) && a.IsOnRequest == b.IsOnRequest
}

func hasSameType(a, b translate.Column) bool {
	return a.Type == b.Type && slices.Equal(a.Labels, b.Labels)
}

func (r *runner) change(before *translate.Table, t *table.Table) string {
	if t.TakeRevision() {
		return "another schema"
	}
	takesAll, now, dropped := before.TakesAll || r.statement.Mentions("natural"), tableOf(t), t.Dropped()
	for i, column := range now.Columns {
		switch isNew, name := i >= len(before.Columns), t.Columns()[i].Name; {
		case isNew && r.statement.Mentions(name), takesAll && (isNew || !isSame(column, before.Columns[i])):
			return "the column " + name
		case isNew, !before.Used[i]:
		case slices.Contains(dropped, i):
			return "no column " + name
		case !hasSameType(column, before.Columns[i]):
			return "another type in " + name
		}
	}
	if takesAll && !slices.Equal(before.Own, now.Own) {
		return "other columns"
	}
	return ""
}

// columnWarnings says where the columns fall short of the records.
func (r *runner) columnWarnings(a *attempt) (warnings []string) {
	for _, described := range a.Tables {
		t := a.sources[described]
		for i, c := range t.Columns()[:len(described.Columns)] {
			switch names := described.Columns[i].Names; {
			case i >= table.FirstField && names != nil && r.statement.Mentions(c.Name) && !r.statement.Mentions(names[0]) && strings.HasPrefix(names[0], c.Name):
				warnings = append(warnings, fmt.Sprintf("%s has fields whose names differ only in case; its field %s is the column %s", t, c.Name, names[0]))
			case slices.Contains([]int{table.WindowStart, table.WindowEnd, table.Operation}, i) && described.Used[i] && !described.TakesAll && c.Kinds == 0 && t.HasRecords():
				warnings = append(warnings, fmt.Sprintf("no record of %s has %s, so it is null", t, c.Name))
			}
		}
		warnings = append(warnings, t.Warnings(described.TakesAll)...)
	}
	return warnings
}
